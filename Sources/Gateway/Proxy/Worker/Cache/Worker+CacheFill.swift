import HTTP
import Posix

/// Storing backend responses in the cache while they are forwarded.
extension Worker where E: ~Copyable {
    /// Starts storing the response if it is cacheable. If the client has asked for only a part of it, the whole is
    /// fetched in the background.
    ///
    /// - Parameter head: The head as the backend sent it, before any change for compression.
    @inline(never)
    mutating func startCacheFill(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) {
        guard request.pointee.cacheStatus.hasContext, let admission = cacheAdmission(of: request) else { return }
        let (context, fill, status) = (cacheContexts[request], admission.fill, head.traits.status)
        do {
            guard status == 206 || status == 304 || request.pointee.exchange.request.method == .head else {
                try accept(head, source, by: admission, request)
                context.pointee.endsAtClose = head.traits.framing == .untilClose
                if request.pointee.response.filter == nil {
                    request.pointee.response.filter = bodyFilters.acquire(nil, level: 0, length: nil)
                }
                request.pointee.response.filter?.pointee.fillsCache = true
                return context.pointee.releaseResponse()
            }
            try admission.checkWhole(ofPartial: head, source, fields)
            context.pointee.refusal = .partial
            guard options.cache.moveToBackground(fill, at: now),
                startBackgroundFill(fill, revalidating: context.pointee.response?.takeUnretainedValue(), for: request)
            else { return endCacheFill(request, .abandoned) }
            context.pointee.fill.take()?.release()
        } catch {
            context.pointee.refusal = error
            endCacheFill(request, .refused(status: status))
        }
        context.pointee.releaseResponse()
    }

    /// Returns the admission for the fill of a client's request, or nil if it has none.
    func cacheAdmission(of request: UnsafeMutablePointer<Request>) -> CacheAdmission? {
        guard let fill = cacheContexts[request].pointee.fill, let plan = request.pointee.plan else { return nil }
        return CacheAdmission(
            fill.takeUnretainedValue(), plan, backend: request.pointee.backend?.pointee.address, at: now)
    }

    /// Admits a complete response that `request` has received, and reserves the memory for its body.
    func accept(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, by admission: CacheAdmission,
        _ request: UnsafeMutablePointer<Request>
    ) throws(CacheRefusal) {
        // The length of a body that the gateway is about to compress is unknown.
        let length = request.pointee.response.filter?.pointee.encoder == nil ? head.contentLength ?? 0 : 0
        let accepted = try admission.admit(head, source, fields, request.pointee.response.compression)
        try admission.fill.body.reserve(Int(length), limit: admission.rules.maxObjectBytes, in: options.cache, at: now)
        admission.fill.accepted = accepted
    }

    /// Appends body data, after any compression, to the request's cache fill. Stores the response once it is complete.
    mutating func appendToCacheFill(
        _ data: UnsafeRawBufferPointer, isComplete: Bool, _ request: UnsafeMutablePointer<Request>
    ) {
        guard request.pointee.response.filter?.pointee.fillsCache == true,
            let limit = request.pointee.plan?.pointee.cache?.pointee.maxObjectBytes,
            let fill = cacheContexts[request].pointee.fill?.takeUnretainedValue(),
            let outcome = append(data, isComplete: isComplete, to: fill, limit: limit)
        else { return }
        endCacheFill(request, outcome)
    }

    /// Returns the outcome of the fill if this data ends it.
    func append(_ data: UnsafeRawBufferPointer, isComplete: Bool, to fill: CacheFill, limit: Int) -> CacheFill.Outcome?
    {
        do {
            return try options.cache.append(data, isComplete: isComplete, to: fill, limit: limit, at: now)
                .map { .response($0) }
        } catch {
            // A fill that has lost its memory says nothing about the responses that have been stored meanwhile.
            return error == .memory ? .abandoned : .uncacheable(replacingWith: fill.accepted?.status)
        }
    }

    /// Keeps a chunked response out of the cache if the backend has closed the connection before its final empty line.
    /// The client that has asked for it gets it as complete.
    mutating func abandonCacheFillIfCutShort(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.response.filter?.pointee.fillsCache == true, !cacheContexts[request].pointee.endsAtClose
        else { return }
        endCacheFill(request, .uncacheable(replacingWith: nil))
    }

    mutating func endCacheFill(_ request: UnsafeMutablePointer<Request>, _ outcome: CacheFill.Outcome) {
        guard let fill = cacheContexts[request].pointee.fill.take()?.takeRetainedValue() else { return }
        finish(fill, outcome)
    }

    /// Ends a cache fill, and resumes the requests that waited for it. If a worker's mailbox is full, its request resumes
    /// only after `DataPlaneTimings.cacheLock`.
    func finish(_ fill: CacheFill, _ outcome: CacheFill.Outcome, skipPeersDuration: Nanoseconds = .zero) {
        for waiter in options.cache.finish(fill, outcome, skipPeersDuration: skipPeersDuration, at: now) {
            _ = scheduler.allWorkers[waiter.worker].mailbox.post(.resume(waiter, .cacheFill))
        }
    }
}
