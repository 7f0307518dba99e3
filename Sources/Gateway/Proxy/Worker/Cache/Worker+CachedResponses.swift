import HTTP
import Model
import Posix

/// Sending cached responses to clients, including revalidated and stale ones.
extension Worker where E: ~Copyable {
    mutating func respondFromCache(_ request: UnsafeMutablePointer<Request>) {
        _ = request.pointee.exchange.handle(.servedFromCache)
        sendCachedResponse(request, from: .hit)
    }

    /// Sends the cached response that the request's `CacheContext` holds.
    private mutating func sendCachedResponse(
        _ request: UnsafeMutablePointer<Request>, from origin: CachedResponseOrigin
    ) {
        let context = cache[request]
        guard let response = context.pointee.response?.takeUnretainedValue() else {
            return handleEvent(.clientLost, request)
        }
        request.pointee.cacheStatus = .hit
        request.pointee.response.compression = response.compression
        if context.pointee.part == .notModified, let coding = response.compression.coding {
            request.pointee.response.compression = .validates(coding)
        }
        let method = request.pointee.exchange.request.method
        // Leave headroom before the cached head, into which it is rewritten for the client.
        let buffer = UnsafeMutableRawBufferPointer(rebasing: scratch.response[LocalResponseWriter.headCapacity...])
        guard
            var head = response.writeHead(of: context.pointee.part, from: origin, at: now, fields, into: buffer)
        else {
            return handleEvent(.clientLost, request)
        }
        let source = UnsafeRawBufferPointer(rebasing: buffer[..<head.byteCount])
        let content = response.bodyRange(of: context.pointee.part)
        let hasBody = head.traits.mayHaveBody(requestMethod: method)
        head.contentLength = head.traits.status == 304 ? nil : UInt64(content.count)
        head.traits.framing = hasBody ? .length(UInt64(content.count)) : .none
        let status = head.traits.status
        counters.pointee.countResponse(status: status)
        request.pointee.response.status = status
        if hasBody { request.pointee.logEntry?.pointee.bodyBytes += UInt64(content.count) }
        let client = clients[request.pointee.client]
        let responseFraming = client.pointee.session.forward(head.traits.framing, in: &request.pointee.exchange)
        request.pointee.response.framing = responseFraming.framing
        guard let written = writeResponseHead(head, of: source, in: .scratch, responseFraming, request) else {
            return handleEvent(.clientLost, request)
        }
        // The I/O engine merges short plaintext sends as it copies them, so the cached body need not be copied behind
        // the head here. With TLS, two sends would become two records.
        let isCoalesced =
            !client.pointee.isSecure && !servesPeers && written.count + content.count <= SendBatch.maxSendBytes
        let first = hasBody && !isCoalesced ? min(content.count, WorkerCache.firstSendBodyBytes) : 0
        if first > 0, let start = response.body.bytes.baseAddress {
            // Copy the start of the cached body directly behind the client's response head. This may overwrite the
            // cached head from which that was written, which is no longer needed.
            (written.baseAddress! + written.count).copyMemory(
                from: start + content.lowerBound, byteCount: first)
        }
        context.pointee.unsentRange = hasBody ? content.lowerBound + first..<content.upperBound : 0..<0
        let message = UnsafeRawBufferPointer(start: written.baseAddress, count: written.count + first)
        sendCachedBody(request, send(message, to: request))
    }

    mutating func continueCachedResponse(_ request: UnsafeMutablePointer<Request>) { sendCachedBody(request, .done) }

    private mutating func sendCachedBody(_ request: UnsafeMutablePointer<Request>, _ outcome: SendOutcome) {
        let context = cache[request]
        var outcome = outcome
        while case .done = outcome, !context.pointee.unsentRange.isEmpty,
            let response = context.pointee.response?.takeUnretainedValue()
        {
            let rest = context.pointee.unsentRange
            let end = min(rest.lowerBound + ReceiveBufferLayout.capacity, rest.upperBound)
            context.pointee.unsentRange = end..<rest.upperBound
            outcome = send(
                UnsafeRawBufferPointer(rebasing: response.body.bytes[rest.lowerBound..<end]), to: request)
        }
        if case .failed = outcome { return handleEvent(.clientLost, request) }
        if !context.pointee.unsentRange.isEmpty {
            context.pointee.pinResponse()
            let client = clients[request.pointee.client]
            client.pointee.afterSend.insert(.resumeResponse)
            return armWriteTimer(request.pointee.client, client)
        }
        request.pointee.response.isEnded = true
        handleEvent(.responseEnd(isClean: context.pointee.isConnectionReusable), request)
    }

    // MARK: - Stale responses

    /// Handles the backend's response to a revalidation. Returns true if the client gets the cached response instead,
    /// after a 304 or under stale-if-error.
    mutating func handleRevalidation(
        response head: ResponseHead, _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        let context = cache[request]
        if head.traits.status >= 500, allowsStaleIfError(request) {
            cancelHedgeOnResponse(request)
            handleEvent(.respondedLocally(.backendRefused(head.traits.status)), request)
            return true
        }
        guard head.traits.status == 304, context.pointee.isRevalidating,
            let admission = cache.admission(of: request, at: now),
            let stale = context.pointee.response?.takeUnretainedValue()
        else { return false }
        cancelHedgeOnResponse(request)
        _ = request.pointee.exchange.handle(.response(head.traits))
        connection.pointee.body = BodyDecoder(.none, from: .backend)
        connection.pointee.awaitsHead = false
        connection.pointee.isBodiless = true
        connection.pointee.timer = .none
        releaseReplayBuffer(request)
        context.pointee.isConnectionReusable =
            head.byteCount == source.count && !connection.pointee.isSendBroken
            && engine.unsentBytes(slot) == 0
        let (response, outcome) = admission.freshen(stale, by: head, source, fields, using: scratch.response)
        cache.endFill(of: request, outcome, at: now)
        context.pointee.replaceResponse(by: response)
        counters.pointee.cacheRevalidations.increase()
        request.pointee.history.cache = .revalidated
        sendCachedResponse(request, from: .forwarded(status: 304))
        return true
    }

    /// Serves the stale cached response in place of a backend failure, if stale-if-error allows that (RFC 5861 section
    /// 4). Returns true if it did.
    mutating func serveStaleOnError(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard request.pointee.cacheStatus == .stale, request.pointee.exchange.localResponse.isBackendFailure,
            allowsStaleIfError(request)
        else { return false }
        cache.endFill(of: request, .backendFailed, at: now)
        scheduler.cancelWaiting(&request.pointee.attempts)
        request.pointee.timer = .none
        request.pointee.exchange.serveCachedInstead()
        request.pointee.history.cache = .stale
        counters.pointee.cacheHits.increase()
        sendCachedResponse(request, from: .forwarded(status: cache[request].pointee.backendStatus))
        return true
    }

    /// Another node's request never gets a stale response, because that node has its own.
    private func allowsStaleIfError(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard !servesPeers, let response = cache[request].pointee.response?.takeUnretainedValue(),
            let window = request.pointee.plan?.pointee.cache?.pointee.freshnessRules.staleIfError
        else { return false }
        return response.canServeOnError(default: window, at: now)
    }
}
