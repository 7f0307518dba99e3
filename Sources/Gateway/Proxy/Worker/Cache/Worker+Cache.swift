import HTTP
import Posix

/// Cache lookups. Only requests on routes with a cache run this code.
extension Worker where E: ~Copyable {
    /// Looks the request up in the cache. The request is then a hit, a miss that fills the cache, a pass, or suspended
    /// until another request's fill completes.
    @inline(never)
    mutating func lookUpCache(
        _ rules: CompiledCachePolicy, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    )
        -> StepResult
    {
        if request.pointee.timer == .cacheLock { request.pointee.timer = .none }
        var result = StepResult.next
        do {
            let method = parsed.head.traits.method
            if method == .get || method == .head { result = try consultCache(rules, parsed, request) }
        } catch {
            cacheContexts[request].initialize(to: CacheContext(refusal: error))
            request.pointee.cacheStatus = .pass
            counters.pointee.cachePasses.increase()
        }
        return servesPeers ? acknowledgePeerRequest(request, after: result) : result
    }

    /// Throws if the request bypasses the cache.
    private mutating func consultCache(
        _ rules: CompiledCachePolicy, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) throws(CacheRefusal) -> StepResult {
        let (head, bytes) = (parsed.head, parsed.bytes)
        guard head.traits.framing.isEmpty, !head.traits.wantsUpgrade, !request.pointee.isGRPC,
            let variables = request.pointee.variables
        else { throw .request }
        guard request.pointee.sharing == .shared else { throw .credentials }
        let consumer = request.pointee.steps.authentication.consumer
        var headers = backendHeaders(parsed, request)
        let traits = rules.traits(of: headers, fields, hasConsumer: consumer != nil)
        if traits.hasPrecondition { throw .precondition }
        if traits.overridesMethod { throw .request }
        // Build the keys in `scratch.response`, because `headers` uses `scratch.head` and `scratch.lines`.
        let space = scratch.response[LocalResponseWriter.headCapacity...]
        let (key, query) = try rules.writeKey(
            of: variables, upstream: request.pointee.attempts.upstreamIndex, &headers, fields, consumer: consumer,
            into: UnsafeMutableRawBufferPointer(rebasing: space.prefix(scratch.lines.count)))
        var lookup = CacheLookupRequest(
            key: key, hash: options.cache.hash(key), host: variables.host, path: head.normalizedPath(of: bytes, fields),
            query: query,
            variantBuffer: UnsafeMutableRawBufferPointer(rebasing: space.suffix(VariantSelector.maxKeyBytes)))
        lookup.lockTimeout = options.timings.cacheLock
        let waitDeadline = request.pointee.startedAt + lookup.lockTimeout
        lookup.isQueryFiltered = rules.filtersQuery
        lookup.hasIgnoredParameters =
            rules.filtersQuery && variables.hasQuery && (query.isEmpty || query.count != variables.query.count)
        lookup.coding = request.pointee.response.coding
        lookup.ignoredCookies = rules.ignoredCookies
        lookup.isPersonal = traits.personalCredential != nil
        lookup.staleIfError = rules.freshnessRules.staleIfError
        lookup.mayWait = now < waitDeadline
        if servesPeers {
            guard consumePeerRequirements(head, bytes, in: lookup.peerScope) else { throw .request }
            lookup.isPeerRequest = true
        } else if rules.allowsPeerFetch, lookup.mayWait, !traits.hasCredentials, !traits.hasRange,
            head.traits.method == .get, let table = request.pointee.table
        {
            lookup.owners = table.pointee.owners
            lookup.listener = clients[request.pointee.client].pointee.listenerNameHash
        }
        var result = options.cache.lookUp(lookup, &headers, fields, at: now)
        if case .fetchFromPeer(let fill, let stale, let node) = result,
            startPeerFetch(
                lookup.owners.nodes[node], for: fill, insteadOf: stale, rules, lookup.peerScope, parsed, headers,
                request)
        {
            // Writing the request to the peer's cache has overwritten the scratch buffer that `headers` refers to, so
            // build it again.
            headers = backendHeaders(parsed, request)
            // Repeat the cache lookup, so that this request waits for the fetch from the peer's cache that it has just
            // started, or gets the stale response meanwhile.
            result = options.cache.lookUp(lookup, &headers, fields, at: now)
        }
        if case .locked = result {
            lookup.waiter = makeSuspension(of: request)
            result = options.cache.lookUp(lookup, &headers, fields, at: now)
        }
        switch result {
        case .hit(let response): try startCacheHit(response, parsed, request)
        case .refresh(let fill, let stale) where startBackgroundFill(fill, revalidating: stale, for: request):
            try startCacheHit(stale, parsed, request)
            request.pointee.history.cache = .stale
        case .refresh(let fill, let stale): startCacheMiss(fill, stale, traits, parsed, request)
        case .fetchFromBackend(let fill, let stale), .fetchFromPeer(let fill, let stale, _):
            startCacheMiss(fill, stale, traits, parsed, request)
        case .locked, .waiting:
            guard let suspension = lookup.waiter else { throw .request }
            setTimer(.cacheLock, request, waitDeadline - now)
            return .suspend(suspension)
        case .pass(let refusal): throw refusal
        }
        return .next
    }

    private func startCacheHit(
        _ response: CachedResponse, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) throws(CacheRefusal) {
        let part = response.part(for: parsed.head, parsed.bytes, fields)
        if response.bodyRange(of: part).count > Self.firstSendBodyBytes, parsed.head.traits.method == .get,
            !response.body.canPin
        {
            throw .memory
        }
        cacheContexts[request].initialize(to: CacheContext(response: .passRetained(response), part: part))
        request.pointee.cacheStatus = .hit
        counters.pointee.cacheHits.increase()
    }

    private func startCacheMiss(
        _ fill: CacheFill, _ stale: CachedResponse?, _ traits: CacheRequestTraits, _ parsed: ParsedRequest,
        _ request: UnsafeMutablePointer<Request>
    ) {
        let context = cacheContexts[request]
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

    /// Resumes a request that has waited too long for another request's cache fill. It goes to the backend itself.
    mutating func handleCacheLockTimeout(_ request: UnsafeMutablePointer<Request>) {
        let suspensionID = request.pointee.steps.suspensionID
        if suspensionID == 0 { return }
        resume(
            SuspendedRequestHandle(worker: index, request: request.pointee.slot, suspensionID: suspensionID),
            .cacheFill)
    }

    /// Writes the conditional fields that the backend gets instead of the client's: the validators of a stale response,
    /// and the backend's own tags for those of compressed bodies.
    func writeConditions(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>,
        to output: inout HeadWriter
    ) {
        if request.pointee.cacheStatus == .stale, cacheContexts[request].pointee.isRevalidating {
            cacheContexts[request].pointee.response?.takeUnretainedValue().writeValidators(to: &output)
        }
        guard plan.pointee.compression != nil else { return }
        let coding = request.pointee.response.coding
        if EntityTag.restoreBackendTags(in: parsed.head, of: parsed.bytes, fields, coding: coding, into: &output),
            let coding
        {
            request.pointee.response.compression = .validates(coding)
        }
    }

    /// Tells the cache about a backend's response before anything replaces or forwards it. Returns true if the client
    /// gets the cached response instead.
    @inline(never)
    mutating func reportToCache(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, _ slot: ConnectionSlot,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        if head.traits.isInterim { return false }
        cacheContexts[request].pointee.backendStatus = head.traits.status
        switch request.pointee.cacheStatus {
        case .stale: return handleRevalidation(response: head, slot, backendConnections[slot], source, request)
        case .unsafe: invalidateAfterUnsafeRequest(request, head, source)
        case .none, .hit, .miss, .pass: break
        }
        return false
    }

    /// Writes the Cache-Status field (RFC 9211) of a backend's response, which states why the request was forwarded and
    /// whether the response is stored.
    func writeCacheStatus(_ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter) {
        switch request.pointee.cacheStatus {
        case .hit: return
        case .none, .unsafe: return output.write("Cache-Status: gwnode; fwd=method\r\n")
        case .pass: output.write("Cache-Status: gwnode; fwd=bypass")
        case .miss: output.write("Cache-Status: gwnode; fwd=uri-miss")
        case .stale: output.write("Cache-Status: gwnode; fwd=stale")
        }
        if let refusal = cacheContexts[request].pointee.refusal {
            output.write("; detail=")
            output.write(refusal.detail)
        }
        output.write(request.pointee.response.filter?.pointee.fillsCache == true ? "; stored\r\n" : "\r\n")
    }

    /// Releases the cache state of a request that has ended, and ends its cache fill if that is unfinished.
    mutating func endCacheContext(_ request: UnsafeMutablePointer<Request>) {
        let context = cacheContexts[request]
        if request.pointee.cacheStatus == .unsafe { endCacheInvalidation(request) }
        if context.pointee.fill != nil {
            endCacheFill(request, .unfinished(request.pointee.exchange.failure, status: context.pointee.backendStatus))
        }
        context.pointee.releaseResponse()
        request.pointee.cacheStatus = .none
    }
}

extension CacheFill.Outcome {
    /// The outcome of a fill whose exchange has ended before its response was stored or refused.
    ///
    /// - Parameter status: The status of the backend's response, or 0 if there was none.
    static func unfinished(_ failure: LocalResponse?, status: UInt16) -> CacheFill.Outcome {
        if case .errorPage = failure { return .refused(status: status) }
        return failure?.isBackendFailure == true || failure == .responseCutShort ? .backendFailed : .abandoned
    }
}
