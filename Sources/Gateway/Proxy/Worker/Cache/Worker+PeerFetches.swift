import HTTP
import Model
import Posix
import Synchronization

/// Peer fetches: on a cache miss, a node fetches the response from the node that owns the key, so that only one node of
/// the cluster goes to the backend. For a background refresh, a node sends the same kind of subrequest to itself.
///
/// This is only an optimization. After any failure, the waiting requests continue as if no peer had been tried.
extension Worker where E: ~Copyable {
    /// The maximum number of peer fetches in flight per worker. Beyond that, this node goes to the backend itself.
    private static var maxPeerFetches: Int { 64 }
    /// How long a peer that was unreachable or too slow is skipped.
    private static var peerAvoidance: Nanoseconds { .seconds(2) }
    /// How long this node fetches a key from the backend itself after the owning peer could not provide it.
    private static var localFetchAfterRefusal: Nanoseconds { .seconds(10) }
    /// How long this node fetches a key from the backend itself after a peer's response, which may not suit every
    /// waiting request.
    private static var localFetchAfterResponse: Nanoseconds { .milliseconds(100) }
    /// The timeout for a peer's first response or heartbeat during a background refresh, while clients get the stale
    /// response.
    private static var backgroundFetchTimeout: Nanoseconds { .seconds(1) }
    private static var peerKeepAlive: Nanoseconds { .seconds(60) }

    /// Starts fetching a response from `node` for the cache fill. Returns false if this node has to go to the backend
    /// itself.
    mutating func startPeerFetch(
        _ node: CacheOwners.Node, for fill: CacheFill, insteadOf stale: CachedResponse?, _ rules: CacheRules,
        _ scope: UInt64, _ headers: BackendHeaders, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard peerFetchesInFlight < Self.maxPeerFetches,
            let (subrequest, forwarded) = writePeerRequest(in: scope, headers, request)
        else { return false }
        let isAwaited = stale?.canServeWhileRevalidating(at: now) != true
        let timeout =
            isAwaited
            ? options.timings.peerFirstResponse : max(options.timings.peerFirstResponse, Self.backgroundFetchTimeout)
        let slot: ConnectionSlot
        if let idle = takePooledConnection(node.backend, for: request) {
            slot = idle
            backendConnections[slot].pointee.isReused = true
        } else {
            let newSlot = try? dial(node.backend, timeout, for: request, after: node.handshake)
            guard let newSlot else { return false }
            slot = newSlot
            backendConnections[slot].pointee.longHead = buffers.acquire(copying: subrequest)
        }
        fill.requestHead = forwarded
        let connection = backendConnections[slot]
        connection.pointee.request = .none
        connection.pointee.peerFetch = .passRetained(
            PeerFetch(fill, by: rules.storageSettings(nil), at: node, insteadOf: stale))
        peerFetchesInFlight += 1
        if connection.pointee.isReused {
            sendPeerRequest(subrequest, slot)
        } else {
            connection.pointee.state = .peerFetch
        }
        // This timeout also covers the connect.
        setTimer(.responseHead, backend: slot, timeout)
        return true
    }

    /// Writes the request as this node would send it to a backend, but without client-specific fields.
    ///
    /// - Returns: The head to send to the peer, and the head that the peer's backend will get after the route's edits.
    private mutating func writePeerRequest(
        in scope: UInt64, _ headers: BackendHeaders, _ request: UnsafeMutablePointer<Request>
    ) -> (question: UnsafeRawBufferPointer, forwarded: [UInt8])? {
        let (head, bytes, context) = (headers.head, headers.source, headers.context)
        let withheld = (0..<head.fieldCount).filter {
            fields[$0].known == .unknown && Self.isClientSpecific(fields[$0], of: bytes)
        }
        for index in withheld { fields.drop(index) }
        // Restore the fields afterwards, because the client's conditional fields still apply to the response that it
        // gets.
        defer { for index in withheld { fields[index].known = .unknown } }
        var line = HeadWriter(responseBuffer)
        options.cache.peerFetchRequirements(in: scope).write(to: &line)
        var edits = RequestEdits()
        edits.lines.add(UnsafeRawBufferPointer(rebasing: responseBuffer[..<(line.count ?? 0)]))
        let trace = RequestTrace.decide(
            head, of: bytes, fields, tables.current.pointee.tracing, isTrusted: false, &traceRandom)
        var sent = backendHeaders(head, request, bytes, context.trustedField, trace)
        guard let forwarded = sent.completeHead(fields).map({ Array($0) }),
            let count = RequestHeadWriter.write(
                head, of: bytes, fields: fields, context: context, trace: trace, edits: edits, into: headBuffer)
        else { return nil }
        return (UnsafeRawBufferPointer(rebasing: headBuffer[..<count]), forwarded)
    }

    private static func isClientSpecific(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 6: source.equalsIgnoringCase(field.name, "cookie")
        case 12: source.equalsIgnoringCase(field.name, PeerFetchRequirements.fieldName)
        case 13:
            source.equalsIgnoringCase(field.name, "authorization")
                || source.equalsIgnoringCase(field.name, "if-none-match")
        case 17: source.equalsIgnoringCase(field.name, "if-modified-since")
        case _: false
        }
    }

    private mutating func sendPeerRequest(_ subrequest: UnsafeRawBufferPointer, _ slot: ConnectionSlot) {
        backendConnections[slot].pointee.startExchange(.peerFetch)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
        // The engine buffers whatever the kernel does not accept at once.
        _ = engine.send(slot, subrequest)
    }

    mutating func handlePeerConnected(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        // The fetch timed out while connecting, so pool the connection for the next one.
        if connection.pointee.peerFetch == nil { return recycleConnection(slot, for: Self.peerKeepAlive) }
        sendPeerRequest(connection.pointee.longHead.bytes, slot)
        buffers.release(&connection.pointee.longHead)
    }

    // MARK: - The peer's response

    mutating func handlePeerData(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        let connection = backendConnections[slot]
        connection.pointee.hasResponded = true
        guard connection.pointee.awaitsHead else { return readPeerBody(slot, connection, bytes) }
        var rest = bytes
        while true {
            let source = UnsafeRawBufferPointer(rest)
            let limits = tables.current.pointee.clients.responseHeadLimits
            switch ResponseParser.parse(
                source, to: .get, fields: fields, progress: &connection.pointee.parseProgress, limits: limits)
            {
            case .incomplete where rest.count < ScratchBuffer.unreadCapacity:
                engine.unread(slot, source)
                return engine.receiveMore(slot)
            case .incomplete, .invalid: return endPeerFetch(slot, .refused)
            case .complete(let head) where head.traits.isInterim:
                connection.pointee.parseProgress = ParseProgress()
                setTimer(.responseHead, backend: slot, options.timings.peerIdle)
                rest = UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...])
                if rest.isEmpty { return engine.receive(slot, limit: ScratchBuffer.headCapacity) }
            case .complete(let head):
                guard let peerFetch = connection.pointee.peerFetch?.takeUnretainedValue(), isCachedByPeer(head, source),
                    let compression = peerCompression(head, source, for: peerFetch.fill.coding),
                    peerFetch.fill.acceptHead(
                        head, source, fields, using: peerFetch.settings, compression, at: unixSeconds,
                        maxInitialAge: peerFetch.stale?.age(at: now) ?? .max)
                else { return endPeerFetch(slot, .refused) }
                connection.pointee.awaitsHead = false
                connection.pointee.body = BodyDecoder(head.traits.framing, from: .backend)
                return readPeerBody(slot, connection, UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...]))
            }
        }
    }

    /// Whether the peer's Cache-Status field says that it has cached or is caching the response. Drops that field,
    /// which is not meant for clients.
    private func isCachedByPeer(_ head: ResponseHead, _ source: UnsafeRawBufferPointer) -> Bool {
        // The peer's field is the last one, after any from the backend or from caches in front of the backend.
        guard
            let index = (0..<head.fieldCount).last(where: { source.equalsIgnoringCase(fields[$0].name, "cache-status") }
            )
        else { return false }
        let status = source[fields[index].value.range]
        fields.drop(index)
        return status.split(separator: UInt8(ascii: ";")).contains {
            $0.elementsEqual(" stored".utf8) || $0.starts(with: " ttl=".utf8)
        }
    }

    /// Returns how the peer compressed the body, which it states in the last `PeerFetchRequirements` field. Drops that
    /// field, which is not meant for clients.
    private func peerCompression(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, for coding: ContentCoding?
    ) -> CompressionEffect? {
        guard
            let index = (0..<head.fieldCount).last(where: {
                source.equalsIgnoringCase(fields[$0].name, PeerFetchRequirements.fieldName)
            })
        else { return nil }
        fields.drop(index)
        return CompressionEffect.fromPeer(fields[index].value, of: source, for: coding)
    }

    private mutating func readPeerBody(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ bytes: UnsafeMutableRawBufferPointer
    ) {
        guard let peerFetch = connection.pointee.peerFetch?.takeUnretainedValue(),
            let progress = try? connection.pointee.body.decode(bytes),
            peerFetch.fill.appendBody(
                UnsafeRawBufferPointer(rebasing: bytes[progress.data]), limit: peerFetch.settings.maxObjectBytes,
                in: options.cache)
        else { return endPeerFetch(slot, .refused) }
        if progress.isComplete { return endPeerFetch(slot, .done(isClean: progress.consumed == bytes.count)) }
        setTimer(.responseBody, backend: slot, options.timings.peerIdle)
        if progress.consumed == bytes.count { return engine.receive(slot, limit: ScratchBuffer.capacity) }
        engine.unread(slot, UnsafeRawBufferPointer(rebasing: bytes[progress.consumed...]))
        engine.receiveMore(slot)
    }

    // MARK: - Ending a fetch

    enum PeerFetchOutcome {
        /// The response is complete. `isClean` is false if excess data followed it.
        case done(isClean: Bool)
        /// The peer has no response that this node can cache.
        case refused
        case unavailable
        /// The pooled connection was already closed when the subrequest was sent.
        case staleConnection
    }

    mutating func endPeerFetch(_ slot: ConnectionSlot, _ outcome: PeerFetchOutcome, isConnecting: Bool = false) {
        let connection = backendConnections[slot]
        guard let peerFetch = connection.pointee.peerFetch?.takeRetainedValue() else {
            return closeBackendConnection(slot)
        }
        connection.pointee.peerFetch = nil
        peerFetchesInFlight -= 1
        peerFetch.counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        var (response, skipPeersDuration, isReusable) = (CachedResponse?.none, Self.localFetchAfterRefusal, false)
        switch outcome {
        case .done(let isClean):
            response = peerFetch.fill.finish(at: now)
            (skipPeersDuration, isReusable) = (Self.localFetchAfterResponse, isClean)
        case .refused: break
        case .unavailable: peerFetch.counters.pointee.avoid(until: now + Self.peerAvoidance)
        case .staleConnection: skipPeersDuration = .zero
        }
        if peerFetch.isLocal {
            // This node fetched from itself, so its peer cache worker has already stored the response.
            response = nil
        } else if response != nil {
            counters.pointee.peerFetchesSucceeded.increase()
        } else {
            counters.pointee.peerFetchesFailed.increase()
        }
        resumeCacheWaiters(
            options.cache.finish(peerFetch.fill, with: response, skipPeersDuration: skipPeersDuration, at: now))
        if isConnecting { return }
        if isReusable, !connection.pointee.isSendBroken {
            recycleConnection(slot, for: Self.peerKeepAlive)
        } else {
            closeBackendConnection(slot)
        }
    }

    /// Ends a peer fetch that timed out, and resumes the waiting requests. A connect in progress continues, for the
    /// next fetch to use.
    mutating func handlePeerFetchTimeout(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        guard connection.pointee.peerFetch != nil, connection.pointee.longHead.base != nil else {
            return endPeerFetch(slot, .unavailable)
        }
        buffers.release(&connection.pointee.longHead)
        endPeerFetch(slot, .unavailable, isConnecting: true)
        setTimer(.connect, backend: slot, UpstreamTimeouts.standard.connect)
    }

    mutating func handlePeerConnectionLost(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        endPeerFetch(
            slot, connection.pointee.isReused && !connection.pointee.hasResponded ? .staleConnection : .unavailable)
    }
}

/// A subrequest that fetches a cacheable response from another node, on behalf of all local requests that wait for it.
final class PeerFetch {
    let fill: CacheFill
    let settings: CacheStorageSettings
    /// The counters of the peer. They stay allocated as long as `activeRequests` counts this fetch.
    let counters: BackendCountersReference
    /// Whether this node is fetching from itself, for a background refresh.
    let isLocal: Bool
    /// The stale cached response that this fetch is to replace, if any.
    let stale: CachedResponse?

    init(
        _ fill: CacheFill, by settings: CacheStorageSettings, at node: CacheOwners.Node,
        insteadOf stale: CachedResponse?
    ) {
        self.fill = fill
        self.settings = settings
        counters = node.backend.counters
        isLocal = node.isLocal
        self.stale = stale
        counters.pointee.activeRequests.add(1, ordering: .relaxed)
    }
}
