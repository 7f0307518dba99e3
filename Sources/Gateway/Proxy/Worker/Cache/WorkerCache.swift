import HTTP
import Posix

enum CacheLookupStatus: UInt8 {
    /// The cache is not involved, and the request has no `CacheContext`.
    case none
    case hit
    /// The cache has no response, and may store the one from the backend.
    case miss
    /// The cache has a stale response, which the backend's response may confirm or replace.
    case stale
    /// The request bypasses the cache, and its response is not stored.
    case pass
    /// The request may change a resource, whose cached responses are then invalidated.
    case unsafe

    /// Whether a request with this status has an initialized `CacheContext`.
    var hasContext: Bool { self != .none }
}

/// The per-request state of the cache.
struct CacheContext {
    fileprivate(set) var response: Unmanaged<CachedResponse>?
    fileprivate var fill: Unmanaged<CacheFill>?
    fileprivate(set) var part = CachedResponseSelection.full
    /// The range of the cached body that has yet to be sent to the client.
    var unsentRange = 0..<0
    fileprivate var invalidation: CacheInvalidation?
    /// The status of the backend's final response, or 0 before there is one.
    fileprivate(set) var backendStatus: UInt16 = 0
    fileprivate var refusal: CacheRefusal?
    /// Whether the backend gets the validators of the stale response instead of the client's.
    fileprivate(set) var isRevalidating = false
    /// Whether the backend's response is complete when it closes the connection.
    fileprivate var endsAtClose = false
    /// Whether the backend connection that revalidated the response can be reused afterwards.
    var isConnectionReusable = false
    /// Whether the request has pinned the body of `response`.
    fileprivate var isPinned = false

    mutating func pinResponse() {
        if !isPinned { response?.takeUnretainedValue().body.pin() }
        isPinned = true
    }

    mutating func replaceResponse(by newResponse: CachedResponse) {
        releaseResponse()
        response = .passRetained(newResponse)
    }

    fileprivate mutating func releaseResponse() {
        guard let response = response.take() else { return }
        if isPinned { response.takeUnretainedValue().body.unpin() }
        isPinned = false
        response.release()
    }

    /// Frees what the context holds when its worker stops.
    mutating func release() {
        releaseResponse()
        fill?.release()
        invalidation?.deallocate()
    }
}

/// The part that one worker's requests play in the node's `ResponseCache`: their hits, fills and invalidations.
struct WorkerCache: ~Copyable {
    enum FillDecision {
        case skip
        /// The body is to be passed to `appendToFill`.
        case store
        /// The response is only a part of one that is worth storing. A subrequest is to fetch the whole.
        case fetchInBackground(CacheFill, revalidating: CachedResponse?)
    }

    /// The maximum number of body bytes that are sent together with the head of a cached response.
    static var firstSendBodyBytes: Int { 96 << 10 }

    /// An entry is initialized only while its request's `cacheStatus.hasContext` is true, so requests that the cache
    /// does not handle touch no memory here.
    private let contexts: UnsafeMutablePointer<CacheContext>
    private let store: ResponseCache
    private let counters: UnsafeMutablePointer<WorkerCounters>
    /// The handles of all workers, because a request that waits for a fill may belong to any of them.
    private let allWorkers: [WorkerHandle]

    init(_ store: ResponseCache, worker: WorkerHandle, allWorkers: [WorkerHandle], capacity: Int) {
        contexts = .allocate(capacity: capacity)
        self.store = store
        counters = worker.counters
        self.allWorkers = allWorkers
    }

    deinit { contexts.deallocate() }

    subscript(request: UnsafeMutablePointer<Request>) -> UnsafeMutablePointer<CacheContext> {
        contexts + Int(request.pointee.slot.index)
    }

    // MARK: - The course of a request

    func startPass(_ request: UnsafeMutablePointer<Request>, because refusal: CacheRefusal) {
        self[request].initialize(to: CacheContext(refusal: refusal))
        request.pointee.cacheStatus = .pass
        counters.pointee.cachePasses.increase()
    }

    func startHit(
        _ response: CachedResponse, _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable,
        _ request: UnsafeMutablePointer<Request>
    ) throws(CacheRefusal) {
        let part = response.part(for: parsed.head, parsed.bytes, fields)
        if response.bodyRange(of: part).count > Self.firstSendBodyBytes, parsed.head.traits.method == .get,
            !response.body.canPin
        {
            throw .memory
        }
        self[request].initialize(to: CacheContext(response: .passRetained(response), part: part))
        request.pointee.cacheStatus = .hit
        counters.pointee.cacheHits.increase()
    }

    func startMiss(
        _ fill: CacheFill, _ stale: CachedResponse?, _ traits: CacheRequestTraits, _ parsed: ParsedRequest,
        _ fields: borrowing HeaderFieldTable,
        _ request: UnsafeMutablePointer<Request>
    ) {
        let context = self[request]
        context.initialize(to: CacheContext(fill: .passRetained(fill)))
        request.pointee.cacheStatus = stale == nil ? .miss : .stale
        if fill.isUnshared, stale == nil {
            counters.pointee.cachePasses.increase()
        } else {
            counters.pointee.cacheMisses.increase()
        }
        guard let stale else { return }
        context.pointee.response = .passRetained(stale)
        context.pointee.part = stale.part(for: parsed.head, parsed.bytes, fields)
        // A client that has another version keeps its own conditions, which only the backend can evaluate.
        guard stale.hasValidators, !traits.isRevalidation || context.pointee.part == .notModified else { return }
        context.pointee.isRevalidating = true
        for index in 0..<parsed.head.fieldCount
        where ConditionalField(fields[index].name, of: parsed.bytes)?.revalidates == true {
            fields.drop(index)
        }
    }

    @inline(never)
    func startInvalidation(
        by request: UnsafeMutablePointer<Request>, _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable,
        scratch: UnsafeMutableRawBufferPointer, _ buffers: inout BufferPool
    ) {
        guard request.pointee.cacheStatus == .none, !request.pointee.isGRPC,
            let invalidation = CacheInvalidation(of: parsed, fields, scratch: scratch, &buffers)
        else { return }
        self[request].initialize(to: CacheContext(invalidation: invalidation))
        request.pointee.cacheStatus = .unsafe
    }

    /// Writes the conditional fields that the backend gets instead of the client's: the validators of a stale response,
    /// and the backend's own tags for those of compressed bodies.
    func writeConditions(
        _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable, _ request: UnsafeMutablePointer<Request>,
        _ plan: UnsafePointer<RoutePlan>,
        to output: inout HeadWriter
    ) {
        if request.pointee.cacheStatus == .stale, self[request].pointee.isRevalidating {
            self[request].pointee.response?.takeUnretainedValue().writeValidators(to: &output)
        }
        guard plan.pointee.compression != nil else { return }
        let coding = request.pointee.response.coding
        if EntityTag.restoreBackendTags(in: parsed.head, of: parsed.bytes, fields, coding: coding, into: &output),
            let coding
        {
            request.pointee.response.compression = .validates(coding)
        }
    }

    /// Notes the backend's final response, and invalidates what an unsafe request has changed.
    func noteResponse(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ request: UnsafeMutablePointer<Request>, at now: Instant
    ) {
        self[request].pointee.backendStatus = head.traits.status
        self[request].pointee.invalidation?.forEachLocation(changedBy: head, source, fields, on: request.pointee.plan) {
            store.invalidate($0, at: now)
        }
    }

    /// Writes the Cache-Status field (RFC 9211) of a backend's response, which states why the request was forwarded and
    /// whether the response is stored.
    func writeStatus(of request: UnsafeMutablePointer<Request>, to output: inout HeadWriter) {
        switch request.pointee.cacheStatus {
        case .hit: return
        case .none, .unsafe: return output.write("Cache-Status: gwnode; fwd=method\r\n")
        case .pass: output.write("Cache-Status: gwnode; fwd=bypass")
        case .miss: output.write("Cache-Status: gwnode; fwd=uri-miss")
        case .stale: output.write("Cache-Status: gwnode; fwd=stale")
        }
        if let refusal = self[request].pointee.refusal {
            output.write("; detail=")
            output.write(refusal.detail)
        }
        output.write(request.pointee.response.filter?.pointee.fillsCache == true ? "; stored\r\n" : "\r\n")
    }

    /// Releases the state of a request that has ended, and ends its fill if that is unfinished.
    func end(_ request: UnsafeMutablePointer<Request>, _ buffers: inout BufferPool, at now: Instant) {
        let (context, failure) = (self[request], request.pointee.exchange.failure)
        let status = context.pointee.backendStatus
        if status == 0, let location = context.pointee.invalidation?.location(changedDespite: failure) {
            store.invalidate(location, at: now)
        }
        context.pointee.invalidation?.release(to: &buffers)
        if context.pointee.fill != nil { endFill(of: request, .unfinished(failure, status: status), at: now) }
        context.pointee.releaseResponse()
        request.pointee.cacheStatus = .none
    }

    // MARK: - Fills by a client's request

    /// Decides whether the backend's response is stored.
    func startFill(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ request: UnsafeMutablePointer<Request>, at now: Instant
    ) -> FillDecision {
        guard request.pointee.cacheStatus.hasContext, let admission = admission(of: request, at: now) else {
            return .skip
        }
        let (context, status) = (self[request], head.traits.status)
        defer { context.pointee.releaseResponse() }
        do {
            guard status == 206 || status == 304 || request.pointee.exchange.request.method == .head else {
                try accept(head, source, fields, by: admission, request, at: now)
                context.pointee.endsAtClose = head.traits.framing == .untilClose
                return .store
            }
            try admission.checkWhole(ofPartial: head, source, fields)
            context.pointee.refusal = .partial
            if store.moveToBackground(admission.fill, at: now) {
                return .fetchInBackground(admission.fill, revalidating: context.pointee.response?.takeUnretainedValue())
            }
            endFill(of: request, .abandoned, at: now)
        } catch {
            context.pointee.refusal = error
            endFill(of: request, .refused(status: status), at: now)
        }
        return .skip
    }

    /// Returns nil if the request has no fill.
    func admission(of request: UnsafeMutablePointer<Request>, at now: Instant) -> CacheAdmission? {
        guard let fill = self[request].pointee.fill, let plan = request.pointee.plan else { return nil }
        return CacheAdmission(
            fill.takeUnretainedValue(), plan, backend: request.pointee.backend?.pointee.address, at: now)
    }

    /// Leaves the request's fill to the subrequest that has taken it over.
    func handOverFill(of request: UnsafeMutablePointer<Request>) { self[request].pointee.fill.take()?.release() }

    /// Appends body data, after any compression, to the request's fill. Stores the response once it is complete.
    func appendToFill(
        of request: UnsafeMutablePointer<Request>, _ data: UnsafeRawBufferPointer, isComplete: Bool, at now: Instant
    ) {
        guard request.pointee.response.filter?.pointee.fillsCache == true,
            let limit = request.pointee.plan?.pointee.cache?.pointee.maxObjectBytes,
            let fill = self[request].pointee.fill?.takeUnretainedValue(),
            let outcome = append(data, isComplete: isComplete, to: fill, limit: limit, at: now)
        else { return }
        endFill(of: request, outcome, at: now)
    }

    /// Keeps a chunked response out of the cache if the backend has closed the connection before its final empty line.
    /// The client that has asked for it gets it as complete.
    func abandonFillIfCutShort(_ request: UnsafeMutablePointer<Request>, at now: Instant) {
        guard request.pointee.response.filter?.pointee.fillsCache == true, !self[request].pointee.endsAtClose
        else { return }
        endFill(of: request, .uncacheable(replacingWith: nil), at: now)
    }

    func endFill(of request: UnsafeMutablePointer<Request>, _ outcome: CacheFill.Outcome, at now: Instant) {
        if let fill = self[request].pointee.fill.take()?.takeRetainedValue() { finish(fill, outcome, at: now) }
    }

    // MARK: - All fills, including those of subrequests

    /// Admits a complete response that `request` has received, and reserves the memory for its body.
    func accept(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        by admission: CacheAdmission, _ request: UnsafeMutablePointer<Request>, at now: Instant
    ) throws(CacheRefusal) {
        // The length of a body that the gateway is about to compress is unknown.
        let length = request.pointee.response.filter?.pointee.encoder == nil ? head.contentLength ?? 0 : 0
        let accepted = try admission.admit(head, source, fields, request.pointee.response.compression)
        try admission.fill.body.reserve(Int(length), limit: admission.rules.maxObjectBytes, in: store, at: now)
        admission.fill.accepted = accepted
    }

    /// Returns the outcome of the fill if this data ends it.
    func append(
        _ data: UnsafeRawBufferPointer, isComplete: Bool, to fill: CacheFill, limit: Int, at now: Instant
    ) -> CacheFill.Outcome? {
        do {
            return try store.append(data, isComplete: isComplete, to: fill, limit: limit, at: now)
                .map { .response($0) }
        } catch {
            // A fill that has lost its memory says nothing about the responses that have been stored meanwhile.
            return error == .memory ? .abandoned : .uncacheable(replacingWith: fill.accepted?.status)
        }
    }

    /// Ends a cache fill, and resumes the requests that waited for it. If a worker's mailbox is full, its request resumes
    /// only after `DataPlaneTimings.cacheLock`.
    func finish(
        _ fill: CacheFill, _ outcome: CacheFill.Outcome, skipPeersDuration: Nanoseconds = .zero, at now: Instant
    ) {
        for waiter in store.finish(fill, outcome, skipPeersDuration: skipPeersDuration, at: now) {
            _ = allWorkers[waiter.worker].mailbox.post(.resume(waiter, .cacheFill))
        }
    }
}
