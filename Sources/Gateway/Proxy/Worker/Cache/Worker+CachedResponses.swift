import Posix

/// Sending cached responses to clients, including revalidated and stale ones.
extension Worker where E: ~Copyable {
    /// The maximum number of body bytes that are sent together with the head of a cached response.
    private static var firstPart: Int { 96 << 10 }

    mutating func answerFromCache(_ request: UnsafeMutablePointer<Request>) {
        _ = request.pointee.exchange.handle(.stored)
        sendStored(request, because: "hit")
    }

    /// Sends the cached response that the request's `CacheContext` holds.
    ///
    /// - Parameter reason: The parameters of the Cache-Status field (RFC 9211).
    private mutating func sendStored(
        _ request: UnsafeMutablePointer<Request>, because reason: StaticString
    ) {
        let course = courses + Int(request.pointee.slot.index)
        guard let answer = course.pointee.answer?.takeUnretainedValue() else {
            return report(.clientLost, request)
        }
        request.pointee.cacheUse = .hit
        request.pointee.compression = answer.compression
        let method = request.pointee.exchange.request.method
        // Leave headroom before the cached head, into which it is rewritten for the client.
        let place = UnsafeMutableRawBufferPointer(rebasing: answerBuffer[LocalResponseWriter.headRoom...])
        guard var head = answer.writeHead(of: course.pointee.part, because: reason, at: now, fields, into: place) else {
            return report(.clientLost, request)
        }
        let source = UnsafeRawBufferPointer(rebasing: place[..<head.byteCount])
        let content = Self.content(of: answer, course.pointee.part)
        let hasBody = head.traits.mayHaveBody(answering: method)
        head.contentLength = head.traits.status == 304 ? nil : UInt64(content.count)
        head.traits.framing = hasBody ? .length(UInt64(content.count)) : .none
        let status = head.traits.status
        counters.pointee.countResponse(status: status)
        request.pointee.status = status
        request.pointee.logEntry?.pointee.status = status
        if hasBody { request.pointee.logEntry?.pointee.bytes += UInt64(content.count) }
        let client = clients[request.pointee.client]
        let reply = client.pointee.session.forward(
            head.traits.framing, to: request.pointee.exchange.request,
            isRequestRead: request.pointee.exchange.requestEnded)
        request.pointee.replyFraming = reply.framing
        guard let written = write(head, of: source, reply, request) else {
            return report(.clientLost, request)
        }
        // The engine coalesces short plaintext sends as it copies them, so the body need not be copied here. With TLS,
        // two sends would become two records.
        let isJoined = !client.pointee.isSecure && !isDesk && written.count + content.count <= SendBatch.longest
        let first = hasBody && !isJoined ? min(content.count, Self.firstPart) : 0
        if first > 0, let start = answer.body.bytes.baseAddress {
            // This may overwrite the source head, which is no longer needed.
            (written.baseAddress! + written.count).copyMemory(
                from: start + content.lowerBound, byteCount: first)
        }
        course.pointee.rest = hasBody ? content.lowerBound + first..<content.upperBound : 0..<0
        let message = UnsafeRawBufferPointer(start: written.baseAddress, count: written.count + first)
        sendOn(request, send(message, to: request))
    }

    private static func content(of answer: CachedResponse, _ part: CachedResponsePart) -> Range<Int> {
        switch part {
        case .whole: 0..<answer.body.bytes.count
        case .range(let range): range
        case .notModified, .none: 0..<0
        }
    }

    mutating func continueStored(_ request: UnsafeMutablePointer<Request>) { sendOn(request, .done) }

    private mutating func sendOn(_ request: UnsafeMutablePointer<Request>, _ outcome: SendOutcome) {
        let course = courses + Int(request.pointee.slot.index)
        var outcome = outcome
        while case .done = outcome, !course.pointee.rest.isEmpty,
            let answer = course.pointee.answer?.takeUnretainedValue()
        {
            let rest = course.pointee.rest
            let end = min(rest.lowerBound + ScratchBuffer.capacity, rest.upperBound)
            course.pointee.rest = end..<rest.upperBound
            outcome = send(
                UnsafeRawBufferPointer(rebasing: answer.body.bytes[rest.lowerBound..<end]), to: request)
        }
        if case .failed = outcome { return report(.clientLost, request) }
        if !course.pointee.rest.isEmpty {
            let client = clients[request.pointee.client]
            client.pointee.afterSend.insert(.receiveFromUpstream)
            return awaitSend(request.pointee.client, client)
        }
        request.pointee.isReplyEnded = true
        report(.responseEnd(isClean: course.pointee.isClean), request)
    }

    // MARK: - Stale responses

    /// Handles the backend's response to a revalidation. Returns true if the client gets the cached response instead,
    /// after a 304 or under stale-if-error.
    mutating func standsIn(
        for head: ResponseHead, _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>,
        _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard request.pointee.cacheUse == .stale, !head.traits.isInterim else { return false }
        if head.traits.status >= 500, isUsableAfterError(request) {
            firstAnswered(request)
            report(.answered(.backendRefused(head.traits.status)), request)
            return true
        }
        guard head.traits.status == 304 else { return false }
        firstAnswered(request)
        _ = request.pointee.exchange.handle(.response(head.traits))
        upstream.pointee.body = BodyDecoder(.none, from: .backend)
        upstream.pointee.awaitsHead = false
        upstream.pointee.isBodiless = true
        upstream.pointee.timer = .none
        dropKeptRequest(request)
        let course = courses + Int(request.pointee.slot.index)
        course.pointee.isClean =
            head.byteCount == source.count && !upstream.pointee.isSendBroken
            && engine.unsentBytes(slot) == 0
        refresh(request, by: head, source)
        counters.pointee.cacheRefreshes.increase()
        sendStored(request, because: "fwd=stale; fwd-status=304")
        return true
    }

    /// Updates the stale cached response with the header fields of a 304, and renews its freshness (RFC 9111 section
    /// 4.3.4).
    private mutating func refresh(
        _ request: UnsafeMutablePointer<Request>, by head: ResponseHead,
        _ source: UnsafeRawBufferPointer
    ) {
        let course = courses + Int(request.pointee.slot.index)
        guard let rules = request.pointee.plan?.pointee.cache?.pointee,
            let filling = course.pointee.filling?.takeUnretainedValue(),
            let answer = course.pointee.answer?.takeUnretainedValue()
        else { return }
        // Merge both heads into one. A field in the 304 replaces the stored field of the same name.
        var output = HeadWriter(
            UnsafeMutableRawBufferPointer(rebasing: answerBuffer[LocalResponseWriter.headRoom...]))
        output.write("HTTP/1.1 ")
        for line in HeadLines(answer.head)
        where !CachedHead.isReplaced(line, of: answer.head, head, source, fields) {
            output.write(line, of: answer.head)
            output.write("\r\n")
        }
        let news = CachedHead.copy(head, source, fields)
        news.withUnsafeBytes { news in
            let start = (news.firstIndex(of: .lineFeed) ?? -1) + 1
            output.write(start..<news.count, of: news)
        }
        output.write("\r\n")
        guard let count = output.count, count <= LocalResponseWriter.headRoom / 2 else { return }
        let merged = UnsafeRawBufferPointer(
            rebasing: answerBuffer[LocalResponseWriter.headRoom..<LocalResponseWriter.headRoom + count])
        var progress = ParseProgress()
        guard
            case .complete(let all) = ResponseParser.parse(
                merged, to: .get, fields: fields, progress: &progress), !all.isMended
        else {
            return
        }
        let lifetime = CacheFreshness.of(
            all, merged, fields, isPersonal: filling.isPersonal, standard: rules.standardLifetime,
            now: seconds)
        let refreshed = CachedResponse(
            head: CachedHead.copy(all, merged, fields), status: answer.status, body: answer.body,
            lifetime: lifetime ?? CacheFreshness(), at: now, scope: answer.scope,
            forwardedURL: answer.forwardedURL, coding: answer.coding,
            selecting: answer.selecting, compression: answer.compression)
        endFilling(request, with: lifetime == nil ? nil : refreshed, pause: Self.pauseAfterPass)
        releaseAnswer(of: request)
        course.pointee.answer = .passRetained(refreshed)
    }

    /// Serves the stale cached response in place of a backend failure, if stale-if-error allows that (RFC 5861 section
    /// 4). Returns true if it did.
    mutating func answersInstead(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard request.pointee.cacheUse == .stale, request.pointee.exchange.answer.isBackendsFault,
            isUsableAfterError(request)
        else { return false }
        endFilling(request, pause: .seconds(1), isFailure: true)
        giveUpWaiting(request)
        request.pointee.timer = .none
        request.pointee.exchange.standIn()
        counters.pointee.cacheHits.increase()
        sendStored(request, because: "hit")
        return true
    }

    private func isUsableAfterError(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard let answer = courses[Int(request.pointee.slot.index)].answer?.takeUnretainedValue() else {
            return false
        }
        return answer.rest(at: now) + answer.lifetime.ifError > 0
    }
}

extension LocalResponse {
    /// Whether this local response reports that no usable response could be obtained from a backend.
    fileprivate var isBackendsFault: Bool {
        switch self {
        case .noBackend, .overloaded, .waitedTooLong, .backendUnreachable, .backendLost, .backendFaulty,
            .backendRefused, .connectTimeout, .responseTimeout, .totalTimeout:
            true
        case _: false
        }
    }
}
