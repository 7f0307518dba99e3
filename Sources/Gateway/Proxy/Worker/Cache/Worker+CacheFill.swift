import HTTP
import Posix

/// Storing backend responses in the cache while they are forwarded.
extension Worker where E: ~Copyable {
    /// After an uncacheable response, requests for the same URL go to the backend without waiting for each other for
    /// this long.
    static var hitForPassDuration: Nanoseconds { .seconds(10) }

    /// Starts storing the response if it is cacheable. For an unsafe method, invalidates the cached responses for the
    /// URL instead.
    ///
    /// - Parameter head: The head as the backend sent it, before any change for compression.
    @inline(never)
    mutating func startCacheFill(
        by rules: CompiledCachePolicy, _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ request: UnsafeMutablePointer<Request>
    ) {
        switch request.pointee.exchange.request.method {
        case .post, .put, .delete, .patch, .other:
            return invalidateAfterUnsafeRequest(rules, head.traits.status, request)
        case .get, .head, .options, .connect, .trace: break
        }
        guard request.pointee.cacheStatus == .miss || request.pointee.cacheStatus == .stale,
            let fill = cacheContexts[request].pointee.fill?.takeUnretainedValue()
        else { return }
        // Do not cache a response that is uncompressed only because no compressor was free. Later clients should get
        // the smaller one.
        let isCompressionSkipped =
            request.pointee.response.compression == .varies && request.pointee.response.coding != nil
        let access = request.pointee.plan?.pointee.access?.pointee
        // Do not cache a response whose fields name the backend's address. A cache hit has no backend, so the address
        // could not be rewritten.
        let namesBackend =
            request.pointee.plan?.pointee.rewrite != nil
            && ReverseRewrite.namesBackend(
                request.pointee.backend?.pointee.address.socketAddress, in: fields, count: head.fieldCount, of: source)
        let isCacheable =
            !isCompressionSkipped && !namesBackend && !rules.variesByClient(head, source, fields, access)
            && fill.acceptHead(
                head, source, fields, using: rules.storageSettings(access), request.pointee.response.compression,
                at: unixSeconds,
                keepsLength: request.pointee.response.filter?.pointee.encoder == nil)
        guard isCacheable else {
            return endCacheFill(request, passDuration: Self.hitForPassDuration, isFailure: head.traits.status >= 500)
        }
        if request.pointee.response.filter == nil {
            request.pointee.response.filter = bodyFilters.acquire(nil, level: 0, length: nil)
        }
        guard let filter = request.pointee.response.filter else { return endCacheFill(request, passDuration: .zero) }
        filter.pointee.fillsCache = true
    }

    var unixSeconds: Int64 { WallTime.now().millisecondsSince1970 / 1000 }

    /// Invalidates the cached responses for the request's URL if an unsafe request succeeded (RFC 9111 section 4.4).
    private mutating func invalidateAfterUnsafeRequest(
        _ rules: CompiledCachePolicy, _ status: UInt16, _ request: UnsafeMutablePointer<Request>
    ) {
        guard 200..<400 ~= status, let variables = request.pointee.variables else { return }
        var output = HeadWriter(scratch.lines)
        rules.writeKey(of: variables, to: &output)
        if let count = output.count {
            options.cache.invalidate(UnsafeRawBufferPointer(rebasing: scratch.lines[..<count]), at: now)
        }
    }

    /// Appends body data, after any compression, to the request's cache fill. Stores the response once it is complete.
    mutating func appendToCacheFill(
        _ data: UnsafeRawBufferPointer, isComplete: Bool, _ request: UnsafeMutablePointer<Request>
    ) {
        guard let filter = request.pointee.response.filter, filter.pointee.fillsCache,
            let limit = request.pointee.plan?.pointee.cache?.pointee.maxObjectBytes,
            let fill = cacheContexts[request].pointee.fill?.takeUnretainedValue()
        else { return }
        guard fill.appendBody(data, limit: limit, in: options.cache) else {
            filter.pointee.fillsCache = false
            return endCacheFill(request, passDuration: Self.hitForPassDuration)
        }
        guard isComplete, let response = fill.finish(at: now) else { return }
        filter.pointee.fillsCache = false
        endCacheFill(request, with: response, passDuration: .zero)
    }

    /// Ends the request's cache fill, stores `response` if there is one, and resumes the requests that waited for it.
    ///
    /// - Parameter passDuration: How long later requests for the URL go to the backend without waiting for each other,
    ///   if there is no response to store.
    mutating func endCacheFill(
        _ request: UnsafeMutablePointer<Request>, with response: CachedResponse? = nil, passDuration: Nanoseconds,
        isFailure: Bool = false
    ) {
        let context = cacheContexts[request]
        guard let fill = context.pointee.fill?.takeRetainedValue() else { return }
        context.pointee.fill = nil
        resumeCacheWaiters(
            options.cache.finish(fill, with: response, passDuration: passDuration, backendFailed: isFailure, at: now))
    }

    /// Resumes the requests that waited for a cache fill, whether or not it succeeded. If a worker's mailbox is full,
    /// its request resumes only after `CacheFill.lockTimeout`.
    func resumeCacheWaiters(_ waiters: [SuspendedRequestHandle]) {
        for waiter in waiters { _ = scheduler.allWorkers[waiter.worker].mailbox.post(.resume(waiter, .cacheFill)) }
    }
}
