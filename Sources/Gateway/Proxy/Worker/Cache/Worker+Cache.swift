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
        let result = consultCache(rules, parsed, request)
        return servesPeers ? acknowledgePeerRequest(request, after: result) : result
    }

    private mutating func consultCache(
        _ rules: CompiledCachePolicy, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        let (head, bytes) = (parsed.head, parsed.bytes)
        let mayWait = request.pointee.cacheStatus != .pass
        if request.pointee.timer == .cacheLock { request.pointee.timer = .none }
        let method = head.traits.method
        guard method == .get || method == .head, head.traits.framing.isEmpty, !head.traits.wantsUpgrade,
            !request.pointee.isGRPC, let variables = request.pointee.variables
        else { return .next }
        let client = clients[request.pointee.client]
        var isPersonal = request.pointee.steps.authentication.consumer != nil
        if client.pointee.isSecure, !engine.subject(request.pointee.client).isEmpty {
            isPersonal = true
        }
        var headers = backendHeaders(parsed, request)
        var mayFill = method == .get
        for index in 0..<head.fieldCount {
            if rules.isCredential(fields[index], headers, fields) { isPersonal = true }
            if Self.preventsCacheFill(fields[index], of: bytes) { mayFill = false }
        }
        // Build the cache key in `scratch.response`, because `headers` uses `scratch.head` and `scratch.lines`.
        let keyBuffer = UnsafeMutableRawBufferPointer(
            rebasing: scratch.response[LocalResponseWriter.headCapacity...].prefix(scratch.lines.count))
        var output = HeadWriter(keyBuffer)
        rules.writeKey(of: variables, to: &output)
        let keyEnd = output.end
        guard ForwardedURLCacheKey.write(&headers, fields, variables, to: &output), let count = output.count else {
            return .next
        }
        let key = UnsafeRawBufferPointer(rebasing: keyBuffer[..<keyEnd])
        var lookup = CacheLookupRequest(
            key: key, hash: options.cache.hash(key), path: head.normalizedPath(of: bytes, fields),
            host: variables.host,
            scope: rules.scope(of: request.pointee.attempts.upstreamIndex), coding: request.pointee.response.coding,
            hasCredentials: isPersonal, mayFill: mayFill)
        lookup.forwardedURL = UnsafeRawBufferPointer(rebasing: keyBuffer[keyEnd..<count])
        if servesPeers {
            guard consumePeerRequirements(head, bytes, in: lookup.peerScope) else { return .next }
            lookup.isPeerRequest = true
        } else if mayWait, let table = request.pointee.table {
            lookup.owners = table.pointee.owners
            lookup.listener = client.pointee.listenerNameHash
            lookup.allowsPeerFetch = rules.allowsPeerFetch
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
        if case .locked = result, mayWait {
            let suspension = makeSuspension(of: request)
            lookup.waiter = suspension
            result = options.cache.lookUp(lookup, &headers, fields, at: now)
            if case .waiting = result {
                setTimer(.cacheLock, request, CacheFill.lockTimeout)
                return .suspend(suspension)
            }
        }
        applyCacheResult(result, head, request, bytes)
        return .next
    }

    private mutating func applyCacheResult(
        _ result: CacheLookupResult, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) {
        let context = cacheContexts[request]
        switch result {
        case .hit(let response):
            context.initialize(
                to: CacheContext(response: .passRetained(response), part: response.part(for: head, bytes, fields)))
            request.pointee.cacheStatus = .hit
            counters.pointee.cacheHits.increase()
        case .fetchFromBackend(let fill, let stale), .fetchFromPeer(let fill, let stale, _):
            context.initialize(to: CacheContext(fill: .passRetained(fill)))
            if let stale {
                context.pointee.response = .passRetained(stale)
                context.pointee.part = stale.part(for: head, bytes, fields)
            }
            request.pointee.cacheStatus = stale == nil ? .miss : .stale
            counters.pointee.cacheMisses.increase()
            // Drop the client's conditional fields, because the cache needs the full response whatever the client
            // already has.
            for index in 0..<head.fieldCount where Self.isRevalidationField(fields[index], of: bytes) {
                fields.drop(index)
            }
        case .locked, .waiting, .pass:
            request.pointee.cacheStatus = .pass
            counters.pointee.cachePasses.increase()
        }
    }

    /// Whether the field (Range, If-Match or If-Unmodified-Since) can make the backend's response useless to other
    /// clients.
    private static func preventsCacheFill(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 5: source.equalsIgnoringCase(field.name, "range")
        case 8: source.equalsIgnoringCase(field.name, "if-match")
        case 19: source.equalsIgnoringCase(field.name, "if-unmodified-since")
        case _: false
        }
    }

    private static func isRevalidationField(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 13: source.equalsIgnoringCase(field.name, "if-none-match")
        case 17: source.equalsIgnoringCase(field.name, "if-modified-since")
        case _: false
        }
    }

    /// Resumes a request that has waited too long for another request's cache fill. It bypasses the cache instead.
    mutating func handleCacheLockTimeout(_ request: UnsafeMutablePointer<Request>) {
        let suspensionID = request.pointee.steps.suspensionID
        if suspensionID == 0 { return }
        request.pointee.cacheStatus = .pass
        resume(
            SuspendedRequestHandle(worker: index, request: request.pointee.slot, suspensionID: suspensionID),
            .cacheFill)
    }

    /// Writes the conditional header fields with which the backend revalidates the stale cached response.
    func writeValidators(_ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter) {
        guard let response = cacheContexts[request].pointee.response?.takeUnretainedValue() else {
            return
        }
        if let etag = response.value(of: "etag:") {
            output.write("If-None-Match: ")
            output.write(etag)
            output.write("\r\n")
        }
        if let lastModified = response.value(of: "last-modified:") {
            output.write("If-Modified-Since: ")
            output.write(lastModified)
            output.write("\r\n")
        }
    }

    /// Writes the Cache-Status field (RFC 9211) of a backend's response, which states why the request was forwarded.
    func writeCacheStatus(_ request: UnsafeMutablePointer<Request>, to output: inout HeadWriter) {
        switch request.pointee.cacheStatus {
        case .hit: return
        case .none: output.write("Cache-Status: gwnode; fwd=method")
        case .pass: output.write("Cache-Status: gwnode; fwd=bypass")
        case .miss: output.write("Cache-Status: gwnode; fwd=uri-miss")
        case .stale: output.write("Cache-Status: gwnode; fwd=stale")
        }
        output.write(request.pointee.response.filter?.pointee.fillsCache == true ? "; stored\r\n" : "\r\n")
    }

    /// Releases the cache state of a request that has ended, and abandons its cache fill if that is unfinished.
    mutating func endCacheContext(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.cacheStatus.hasContext else { return }
        let failure = request.pointee.exchange.failure
        let isBackendFailure = failure != nil && failure != .clientGone && failure != .clientTooSlow
        // If only the client went away, the requests that wait for this response take over fetching it into the cache
        // one at a time. If the backend failed, they all go to the backend at once.
        endCacheFill(
            request, passDuration: isBackendFailure ? .seconds(1) : .zero,
            isFailure: isBackendFailure && (failure?.status ?? 0) >= 500)
        releaseCachedResponse(of: request)
        request.pointee.cacheStatus = .none
    }

    mutating func releaseCachedResponse(of request: UnsafeMutablePointer<Request>) {
        let context = cacheContexts[request]
        context.pointee.response?.release()
        context.pointee.response = nil
    }
}
