import HTTP
import Model
import Posix

/// Peer fetches: on a cache miss, a node fetches the response from the node that owns the key, so that only one node of
/// the cluster goes to the backend.
///
/// This is only an optimization. After any failure, the waiting requests continue as if no peer had been tried.
extension Worker where E: ~Copyable {
    /// How long another node's cache is skipped after it was unreachable or too slow.
    private static var peerAvoidance: Nanoseconds { .seconds(2) }
    /// How long this node fetches a URL from the backend itself after the node that owns the URL could not provide it
    /// from its cache.
    private static var localFetchAfterRefusal: Nanoseconds { .seconds(10) }
    /// How long cache misses for a URL go to the backend after a response came from another node's cache, because that
    /// variant may not suit every waiting request.
    private static var localFetchAfterResponse: Nanoseconds { .milliseconds(100) }
    /// The minimum timeout for the first response or heartbeat from a node's cache during a background refresh. It can
    /// be generous, because clients get the stale response meanwhile.
    private static var backgroundFetchTimeout: Nanoseconds { .seconds(1) }

    /// Starts fetching a response from the cache of `node` into this node's cache. Returns false if this node has to go
    /// to the backend itself.
    mutating func startPeerFetch(
        _ node: CacheOwnerMap.Node, for fill: CacheFill, insteadOf stale: CachedResponse?, _ rules: CompiledCachePolicy,
        _ scope: UInt64, _ parsed: ParsedRequest, _ headers: BackendRequestHeaders,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard subrequests.cacheFetchCount < WorkerSubrequests.maxCacheFetches, connectionBudget.canOpen,
            let table = request.pointee.table, let plan = request.pointee.plan,
            let (message, forwarded) = writePeerRequest(in: scope, rules, parsed, headers.context, request)
        else { return false }
        let isAwaited = stale?.canServeWhileRevalidating(at: now) != true
        let firstResponse = options.timings.peerFirstResponse
        let fetch = PeerCacheFetch(fill, on: plan, at: node, insteadOf: stale)
        guard
            startSubrequest(
                .peerFetch(.passUnretained(fetch)), message, to: .peer(preface: node.preface, of: table),
                timeout: isAwaited ? firstResponse : max(firstResponse, Self.backgroundFetchTimeout), for: request)
        else { return false }
        _ = Unmanaged.passRetained(fetch)
        fill.requestHead = forwarded
        return true
    }

    /// Writes the request for another node's cache: what this node would send to a backend, but without credentials and
    /// conditional fields.
    ///
    /// - Returns: The head to send to the peer, and the head that the peer's backend will get after the route's edits.
    private mutating func writePeerRequest(
        in scope: UInt64, _ rules: CompiledCachePolicy, _ parsed: ParsedRequest, _ context: ForwardingContext,
        _ request: UnsafeMutablePointer<Request>
    ) -> (message: UnsafeRawBufferPointer, forwarded: [UInt8])? {
        let (head, bytes) = (parsed.head, parsed.bytes)
        let withheld = (0..<head.fieldCount).filter {
            fields[$0].known == .unknown && Self.isClientSpecific(fields[$0].name, of: bytes, rules)
        }
        for index in withheld { fields.drop(index) }
        // Restore the header fields that are withheld from the peer's cache afterwards, because the client's
        // conditional fields still apply to the response that it gets.
        defer { for index in withheld { fields[index].known = .unknown } }
        var line = HeadWriter(scratch.response)
        options.cache.peerFetchRequirements(in: scope).write(to: &line)
        // The peer derives X-Forwarded-Port itself, because a stated one would join its cache key.
        var edits = RequestHeadEdits(replacedFields: .port)
        edits.lines.add(line.bytes ?? .empty)
        if let headers = request.pointee.plan?.pointee.requestHeaders { edits.keptFields = headers.pointee.keptNames }
        var trace = RequestTraceContext.decide(
            head, of: bytes, fields, tables.current.pointee.tracing, isTrusted: false, &traceRandom)
        if tables.current.pointee.tracing.recordsSpans { trace.context = parsed.trace.context }
        let traced = ParsedRequest(head: head, bytes: bytes, trustedField: parsed.trustedField, trace: trace)
        var sent = self.forwarded(traced, request).backendHeaders(traced, scratch)
        guard let forwarded = sent.completeHead(fields).map({ Array($0) }),
            let count = RequestHeadWriter.write(
                head, of: bytes, fields: fields, context: context, trace: trace, edits: edits, into: scratch.head)
        else { return nil }
        return (UnsafeRawBufferPointer(rebasing: scratch.head[..<count]), forwarded)
    }

    private static func isClientSpecific(
        _ name: HeadByteRange, of source: UnsafeRawBufferPointer, _ rules: CompiledCachePolicy
    ) -> Bool {
        CredentialMask.suggestsCredential(UnsafeRawBufferPointer(rebasing: source[name.range]))
            || source.equalsIgnoringCase(name, PeerCacheFetchConditions.fieldName)
            || rules.credentialFields.contains(name, of: source) || ConditionalField(name, of: source) != nil
    }

    /// Starts the only attempt to fetch a response from another node's cache. It is repeated only if it got a pooled
    /// connection that was dead.
    mutating func connectToPeer(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.attempts.count == 0, let fetch = peerFetch(of: request) else {
            return handleEvent(.unavailable, request)
        }
        request.pointee.attempts.count = 1
        var timeouts = UpstreamTimeouts.standard
        timeouts.connect = max(timeouts.connect, options.timings.peerFirstResponse)
        startAttempt(at: fetch.node.backend, timeouts, request)
    }

    /// Gives up a fetch from another node's cache that has timed out while connecting, but lets the connect continue
    /// for the next fetch to use. Returns false if the subrequest is not connecting.
    mutating func keepConnectingToSlowPeer(_ request: UnsafeMutablePointer<Request>) -> Bool {
        let slot = request.pointee.backendConnection
        guard slot != .none, backendConnections[slot].pointee.state == .connecting else { return false }
        endPeerFetch(request, .unavailable)
        return true
    }

    /// Pools a new connection to another node's cache if the fetch that opened it has been given up meanwhile, and ends
    /// the subrequest. Returns false if the fetch is still wanted.
    mutating func poolIfOnlyWarmingUp(_ request: UnsafeMutablePointer<Request>) -> Bool {
        guard peerFetch(of: request) == nil else { return false }
        poolBackendConnection(of: request)
        handleEvent(.clientLost, request)
        return true
    }

    private func peerFetch(of request: UnsafeMutablePointer<Request>) -> PeerCacheFetch? {
        guard case .peerFetch(let fetch) = request.pointee.subrequest?.pointee.purpose else { return nil }
        return fetch.takeUnretainedValue()
    }

    // MARK: - The peer's response

    /// Restarts the timeout of a fetch from another node's cache, because that node has sent a heartbeat or part of the
    /// response.
    mutating func extendPeerFetch(_ request: UnsafeMutablePointer<Request>) {
        armTotalTimeout(request, after: options.timings.peerIdle)
    }

    /// Starts storing a response from another node's cache in this node's cache. Returns false if it cannot be cached
    /// here, is stale, or is older than the one that this node has.
    func acceptPeerResponse(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, for fetch: PeerCacheFetch,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard consumePeerCacheStatus(head, source),
            let encoding = consumeLastField(PeerCacheFetchConditions.fieldName, of: head, source),
            let compression = ResponseCompressionDecision.fromPeer(encoding, of: source, for: fetch.fill.coding),
            let admission = CacheAdmission(fetch.fill, fetch.plan, backend: nil, at: now)
        else { return false }
        request.pointee.response.compression = compression
        guard (try? cache.accept(head, source, fields, by: admission, request, at: now)) != nil,
            let freshness = fetch.fill.accepted?.freshness
        else { return false }
        fetch.fill.accepted?.isFromPeer = true
        return freshness.isFreshOnArrival && freshness.initialAge <= fetch.stale?.age(at: now) ?? .max
    }

    /// Stores the next part of a response body from another node's cache. Returns false if the body is too large for
    /// this node's cache.
    mutating func appendPeerBody(
        _ data: UnsafeRawBufferPointer, isComplete: Bool, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard let fetch = peerFetch(of: request), let limit = fetch.plan.pointee.cache?.pointee.maxObjectBytes else {
            return false
        }
        switch cache.append(data, isComplete: isComplete, to: fetch.fill, limit: limit, at: now) {
        case nil: extendPeerFetch(request)
        case .response(let response): endPeerFetch(request, .complete(response))
        case .uncacheable, .backendFailed, .abandoned: return false
        }
        return true
    }

    mutating func refusePeerResponse(_ request: UnsafeMutablePointer<Request>) {
        endPeerFetch(request, .refused)
        handleEvent(.clientLost, request)
    }

    /// Removes the peer's Cache-Status field, which is not meant for clients, from its response. Returns whether the
    /// field says that the peer has cached or is caching the response.
    private func consumePeerCacheStatus(_ head: ResponseHead, _ source: UnsafeRawBufferPointer) -> Bool {
        guard let value = consumeLastField("cache-status", of: head, source) else { return false }
        return source[value.range].split(separator: UInt8(ascii: ";")).contains {
            $0.elementsEqual(" stored".utf8) || $0.starts(with: " ttl=".utf8)
        }
    }

    /// Removes a field that the peer has added, and returns its value. It is the last of its name, after any from the
    /// backend or from caches in front of the backend.
    private func consumeLastField(_ name: StaticString, of head: ResponseHead, _ source: UnsafeRawBufferPointer)
        -> HeadByteRange?
    {
        guard let index = (0..<head.fieldCount).last(where: { source.equalsIgnoringCase(fields[$0].name, name) })
        else { return nil }
        fields.drop(index)
        return fields[index].value
    }

    // MARK: - Ending a fetch

    /// Ends a fetch from a node's cache: stores the response in this node's cache, if there is one, and resumes the
    /// requests that waited for it.
    mutating func endPeerFetch(_ request: UnsafeMutablePointer<Request>, _ outcome: PeerCacheFetch.Outcome) {
        guard let subrequest = request.pointee.subrequest, case .peerFetch(let reference) = subrequest.pointee.purpose
        else { return }
        let fetch = reference.takeRetainedValue()
        subrequests.markFinished(subrequest)
        switch outcome {
        case .complete(let response):
            counters.pointee.peerFetchesSucceeded.increase()
            return cache.finish(
                fetch.fill, .response(response), skipPeersDuration: Self.localFetchAfterResponse, at: now)
        case .refused: break
        case .unavailable: fetch.node.backend.counters.pointee.avoid(until: now + Self.peerAvoidance)
        }
        counters.pointee.peerFetchesFailed.increase()
        cache.finish(fetch.fill, .abandoned, skipPeersDuration: Self.localFetchAfterRefusal, at: now)
    }
}
