import Posix

/// Cache lookups. Only requests on routes with a cache run this code.
extension Worker where E: ~Copyable {
    /// Looks the request up in the cache. The request is then a hit, a miss that fills the cache, a pass, or suspended
    /// until another request's fill completes.
    @inline(never)
    mutating func askCache(
        _ rules: CacheRules, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer, _ trustedField: ClientAddressField?, _ trace: RequestTrace
    ) {
        let isPatient = request.pointee.cacheUse != .pass
        if request.pointee.timer == .cache { request.pointee.timer = .none }
        let method = head.traits.method
        guard method == .get || method == .head, head.traits.framing.isEmpty, !head.traits.wantsUpgrade,
            !request.pointee.isCall, let facts = request.pointee.knownFacts
        else { return }
        let client = clients[request.pointee.client]
        var isPersonal = request.pointee.consumer != nil
        if client.pointee.isSecure, !engine.subject(request.pointee.client).isEmpty {
            isPersonal = true
        }
        var headers = backendHeaders(head, request, bytes, trustedField, trace)
        var mayFill = method == .get
        for index in 0..<head.fieldCount {
            if rules.isPersonal(fields[index], headers, fields) { isPersonal = true }
            if Self.wantsPart(fields[index], of: bytes) { mayFill = false }
        }
        // Build the key in `responseBuffer`, because `headers` uses `headBuffer` and `linesBuffer`.
        let keyBuffer = UnsafeMutableRawBufferPointer(
            rebasing: answerBuffer[LocalResponseWriter.headRoom...].prefix(linesBuffer.count))
        var output = HeadWriter(keyBuffer)
        rules.writeKey(of: facts, to: &output)
        let keyEnd = output.end
        guard ForwardedURL.write(&headers, fields, facts, to: &output), let count = output.count else { return }
        let key = UnsafeRawBufferPointer(rebasing: keyBuffer[..<keyEnd])
        var question = CacheLookup(
            key: key, hash: options.cache.hash(key), path: head.normalPath(of: bytes, fields),
            host: facts.host,
            scope: rules.scope(of: request.pointee.target), coding: request.pointee.coding,
            isPersonal: isPersonal, mayFill: mayFill)
        question.forwardedURL = UnsafeRawBufferPointer(rebasing: keyBuffer[keyEnd..<count])
        if isDesk {
            guard suitsNode(head, bytes, in: question.scopeForNodes) else { return }
            question.isNodes = true
        } else if isPatient, let table = request.pointee.table {
            question.owners = table.pointee.owners
            question.listener = client.pointee.listenerName
            question.asksOtherNodes = rules.asksOtherNodes
        }
        var reply = options.cache.ask(question, &headers, fields, at: now)
        if case .ask(let filling, let stale, let node) = reply,
            ask(
                question.owners.nodes[node], for: filling, insteadOf: stale, rules, question.scopeForNodes, headers,
                request)
        {
            // The subrequest has overwritten the head buffer.
            headers = backendHeaders(head, request, bytes, trustedField, trace)
            // Look up again, so that this request waits for the peer fetch like any other, or gets the stale response.
            reply = options.cache.ask(question, &headers, fields, at: now)
        }
        if case .busy = reply, isPatient {
            question.waiter = beginPause(request)
            reply = options.cache.ask(question, &headers, fields, at: now)
            if case .wait = reply { return setTimer(.cache, request, CacheFill.patience) }
            request.pointee.wait = Request.WaitState()
        }
        take(reply, head, request, bytes)
    }

    private mutating func take(
        _ reply: CacheLookupResult, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) {
        let course = courses + Int(request.pointee.slot.index)
        switch reply {
        case .answer(let answer):
            course.initialize(
                to: CacheContext(answer: .passRetained(answer), part: answer.part(for: head, bytes, fields)))
            request.pointee.cacheUse = .hit
            counters.pointee.cacheHits.increase()
        case .fetch(let filling, let stale), .ask(let filling, let stale, _):
            course.initialize(to: CacheContext(filling: .passRetained(filling)))
            if let stale {
                course.pointee.answer = .passRetained(stale)
                course.pointee.part = stale.part(for: head, bytes, fields)
            }
            request.pointee.cacheUse = stale == nil ? .miss : .stale
            counters.pointee.cacheMisses.increase()
            // Drop the client's conditional fields, because the cache needs the full response whatever the client
            // already has.
            for index in 0..<head.fieldCount where Self.isCondition(fields[index], of: bytes) {
                fields.drop(index)
            }
        case .busy, .wait, .pass:
            request.pointee.cacheUse = .pass
            counters.pointee.cachePasses.increase()
        }
    }

    /// Whether the field (Range, If-Match or If-Unmodified-Since) can make the backend's response useless to other
    /// clients.
    private static func wantsPart(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 5: source.equals(field.name, "range")
        case 8: source.equals(field.name, "if-match")
        case 19: source.equals(field.name, "if-unmodified-since")
        case _: false
        }
    }

    private static func isCondition(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 13: source.equals(field.name, "if-none-match")
        case 17: source.equals(field.name, "if-modified-since")
        case _: false
        }
    }

    /// Resumes a request that has waited too long for another request's cache fill. It bypasses the cache instead.
    mutating func cacheTimeout(_ request: UnsafeMutablePointer<Request>) {
        let number = request.pointee.wait.pause
        if number == 0 { return }
        request.pointee.cacheUse = .pass
        proceed(SuspendedRequest(worker: index, request: request.pointee.slot, number: number), .limit(.unknown))
    }

    /// Writes the conditional header fields with which the backend revalidates the stale cached response.
    func writeValidators(_ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter) {
        guard let answer = courses[Int(request.pointee.slot.index)].answer?.takeUnretainedValue() else {
            return
        }
        if let tag = answer.value(of: "etag:") {
            output.write("If-None-Match: ")
            output.write(tag)
            output.write("\r\n")
        }
        if let moment = answer.value(of: "last-modified:") {
            output.write("If-Modified-Since: ")
            output.write(moment)
            output.write("\r\n")
        }
    }

    /// Writes the Cache-Status field (RFC 9211) of a backend's response, which states why the request was forwarded.
    func writeCacheStatus(_ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter) {
        switch request.pointee.cacheUse {
        case .hit: return
        case .none: output.write("Cache-Status: gwnode; fwd=method")
        case .pass: output.write("Cache-Status: gwnode; fwd=bypass")
        case .miss: output.write("Cache-Status: gwnode; fwd=uri-miss")
        case .stale: output.write("Cache-Status: gwnode; fwd=stale")
        }
        output.write(request.pointee.pipe?.pointee.keepsBody == true ? "; stored\r\n" : "\r\n")
    }

    /// Releases the cache state of a request that has ended, and abandons its cache fill if that is unfinished.
    mutating func endCourse(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.cacheUse.hasCourse else { return }
        let failure = request.pointee.exchange.failure
        let isBackends = failure != nil && failure != .clientGone && failure != .clientTooSlow
        // If only the client went away, the waiting requests take over the fill one at a time. If the backend failed,
        // they all go to the backend at once.
        endFilling(
            request, pause: isBackends ? .seconds(1) : .zero, isFailure: isBackends && (failure?.status ?? 0) >= 500)
        releaseAnswer(of: request)
        request.pointee.cacheUse = .none
    }

    mutating func releaseAnswer(of request: UnsafeMutablePointer<Request>) {
        let course = courses + Int(request.pointee.slot.index)
        course.pointee.answer?.release()
        course.pointee.answer = nil
    }
}
