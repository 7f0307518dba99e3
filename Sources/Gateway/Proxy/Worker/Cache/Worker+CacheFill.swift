import Posix

/// Storing backend responses in the cache while they are forwarded.
extension Worker where E: ~Copyable {
    /// After an uncacheable response, requests for the same key go to the backend without waiting for each other for
    /// this long.
    static var pauseAfterPass: Nanoseconds { .seconds(10) }

    /// Starts storing the response if it is cacheable. For an unsafe method, invalidates the cached responses for the
    /// URL instead.
    ///
    /// - Parameter head: The head as the backend sent it, before any change for compression.
    @inline(never)
    mutating func beginFilling(
        by rules: CacheRules, _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ request: UnsafeMutablePointer<Request>
    ) {
        switch request.pointee.exchange.request.method {
        case .post, .put, .delete, .patch, .other: return forgetChanged(rules, head.traits.status, request)
        case .get, .head, .options, .connect, .trace: break
        }
        guard request.pointee.cacheUse == .miss || request.pointee.cacheUse == .stale,
            let filling = courses[Int(request.pointee.slot.index)].filling?.takeUnretainedValue()
        else { return }
        // Do not cache a response that is uncompressed only because no compressor was free. Later clients should get
        // the smaller one.
        let isMakeshift = request.pointee.compression == .varies && request.pointee.coding != nil
        let access = request.pointee.plan?.pointee.access?.pointee
        // Do not cache a response whose fields name the backend's address. A cache hit has no backend, so the address
        // could not be rewritten.
        let namesBackend =
            request.pointee.plan?.pointee.rewrite != nil
            && PathRewrite.namesBackend(
                request.pointee.backend?.pointee.address, in: fields, count: head.fieldCount, of: source)
        let isKept =
            !isMakeshift && !namesBackend && !rules.isChosenByOwnField(head, source, fields, access)
            && filling.take(
                head, source, fields, by: rules.settings(access), request.pointee.compression, at: seconds,
                keepsLength: request.pointee.pipe?.pointee.encoder == nil)
        guard isKept else {
            return endFilling(request, pause: Self.pauseAfterPass, isFailure: head.traits.status >= 500)
        }
        if request.pointee.pipe == nil { request.pointee.pipe = pipes.take(nil, level: 0, length: nil) }
        guard let pipe = request.pointee.pipe else { return endFilling(request, pause: .zero) }
        pipe.pointee.keepsBody = true
    }

    var seconds: Int64 { WallTime.now().millisecondsSince1970 / 1000 }

    /// Invalidates the cached responses for the request's URL if an unsafe request succeeded (RFC 9111 section 4.4).
    private mutating func forgetChanged(
        _ rules: CacheRules, _ status: UInt16, _ request: UnsafeMutablePointer<Request>
    ) {
        guard 200..<400 ~= status, let facts = request.pointee.knownFacts else { return }
        var output = HeadWriter(linesBuffer)
        rules.writeKey(of: facts, to: &output)
        if let count = output.count {
            options.cache.forget(UnsafeRawBufferPointer(rebasing: linesBuffer[..<count]), at: now)
        }
    }

    /// Appends body data, after any compression, to the request's cache fill. Stores the response once it is complete.
    mutating func keep(
        _ data: UnsafeRawBufferPointer, isComplete: Bool, _ request: UnsafeMutablePointer<Request>
    ) {
        guard let pipe = request.pointee.pipe, pipe.pointee.keepsBody,
            let limit = request.pointee.plan?.pointee.cache?.pointee.objectBytes,
            let filling = courses[Int(request.pointee.slot.index)].filling?.takeUnretainedValue()
        else { return }
        guard filling.take(data, limit: limit, in: options.cache) else {
            pipe.pointee.keepsBody = false
            return endFilling(request, pause: Self.pauseAfterPass)
        }
        guard isComplete, let answer = filling.finish(at: now) else { return }
        pipe.pointee.keepsBody = false
        endFilling(request, with: answer, pause: .zero)
    }

    /// Ends the request's cache fill, stores `response` if there is one, and resumes the requests that waited for it.
    ///
    /// - Parameter passDuration: How long later requests for this key skip the cache lock.
    mutating func endFilling(
        _ request: UnsafeMutablePointer<Request>, with answer: CachedResponse? = nil, pause: Nanoseconds,
        isFailure: Bool = false
    ) {
        let course = courses + Int(request.pointee.slot.index)
        guard let filling = course.pointee.filling?.takeRetainedValue() else { return }
        course.pointee.filling = nil
        tell(options.cache.end(filling, with: answer, pause: pause, isFailure: isFailure, at: now))
    }

    /// Resumes the requests that waited for a cache fill, whether or not it succeeded. If a worker's mailbox is full,
    /// the request resumes when its cache lock times out.
    func tell(_ waiters: [SuspendedRequest]) {
        for waiter in waiters { _ = peers[waiter.worker].mailbox.post(.proceed(waiter, .limit(.unknown))) }
    }
}
