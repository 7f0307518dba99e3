import Posix
import Synchronization

/// Peer fetches: on a cache miss, a node fetches the response from the node that owns the key, so that only one node of
/// the cluster goes to the backend. For a background refresh, a node sends the same kind of subrequest to itself.
///
/// This is only an optimization. After any failure, the waiting requests continue as if no peer had been tried.
extension Worker where E: ~Copyable {
    /// The maximum number of peer fetches in flight per worker. Beyond that, this node goes to the backend itself.
    private static var mostNodeFetches: Int { 64 }
    /// How long a peer that was unreachable or too slow is skipped.
    private static var absence: Nanoseconds { .seconds(2) }
    /// How long this node fetches a key from the backend itself after the owning peer could not provide it.
    private static var pauseAfterRefusal: Nanoseconds { .seconds(10) }
    /// How long this node fetches a key from the backend itself after a peer's response, which may not suit every
    /// waiting request.
    private static var pauseAfterAnswer: Nanoseconds { .milliseconds(100) }
    /// The timeout for a peer's first response or heartbeat during a background refresh, while clients get the stale
    /// response.
    private static var patienceInBackground: Nanoseconds { .seconds(1) }
    private static var keepAlive: Nanoseconds { .seconds(60) }

    /// Starts fetching a response from `node` for the cache fill. Returns false if this node has to go to the backend
    /// itself.
    mutating func ask(
        _ node: CacheOwners.Node, for filling: CacheFill, insteadOf stale: CachedResponse?, _ rules: CacheRules,
        _ scope: UInt64, _ headers: BackendHeaders, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard nodeFetches < Self.mostNodeFetches,
            let (question, forwarded) = writeQuestion(in: scope, headers, request)
        else { return false }
        let isAwaited = stale?.servesWhileRevalidated(at: now) != true
        let patience = isAwaited ? options.pauses.owner : max(options.pauses.owner, Self.patienceInBackground)
        let slot: ConnectionSlot
        if let idle = takeIdle(node.backend, for: request) {
            slot = idle
            upstreams[slot].pointee.isReused = true
        } else {
            let dialled = try? dial(node.backend, patience, for: request, after: node.greeting)
            guard let dialled else { return false }
            slot = dialled
            upstreams[slot].pointee.longHead = keptRequests.hold(copyOf: question)
        }
        filling.request = forwarded
        let upstream = upstreams[slot]
        upstream.pointee.request = .none
        upstream.pointee.nodeFetch = .passRetained(
            PeerFetch(filling, by: rules.settings(nil), at: node, insteadOf: stale))
        nodeFetches += 1
        if upstream.pointee.isReused { sendQuestion(question, slot) } else { upstream.pointee.state = .nodeFetch }
        // This timeout also covers the connect.
        setTimer(.responseHead, upstream: slot, patience)
        return true
    }

    /// Writes the request as this node would send it to a backend, but without client-specific fields.
    ///
    /// - Returns: The head to send to the peer, and the head that the peer's backend will get after the route's edits.
    private mutating func writeQuestion(
        in scope: UInt64, _ headers: BackendHeaders, _ request: UnsafeMutablePointer<Request>
    ) -> (question: UnsafeRawBufferPointer, forwarded: [UInt8])? {
        let (head, bytes, context) = (headers.head, headers.source, headers.context)
        let withheld = (0..<head.fieldCount).filter {
            fields[$0].known == .unknown && Self.isWithheld(fields[$0], of: bytes)
        }
        for index in withheld { fields.drop(index) }
        // Restore the fields afterwards, because the client's conditional fields still apply to the response that it
        // gets.
        defer { for index in withheld { fields[index].known = .unknown } }
        var line = HeadWriter(answerBuffer)
        options.cache.task(in: scope).write(to: &line)
        var edits = RequestEdits()
        edits.lines.add(UnsafeRawBufferPointer(rebasing: answerBuffer[..<(line.count ?? 0)]))
        let trace = RequestTrace.decide(
            head, of: bytes, fields, tables.current.pointee.tracing, isTrusted: false, &traceRandom)
        var sent = backendHeaders(head, request, bytes, context.trustedField, trace)
        guard let forwarded = sent.wholeHead(fields).map({ Array($0) }),
            let count = RequestHeadWriter.write(
                head, of: bytes, fields: fields, context: context, trace: trace, edits: edits, into: headBuffer)
        else { return nil }
        return (UnsafeRawBufferPointer(rebasing: headBuffer[..<count]), forwarded)
    }

    private static func isWithheld(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 6: source.equals(field.name, "cookie")
        case 12: source.equals(field.name, PeerFetchRequirements.field)
        case 13: source.equals(field.name, "authorization") || source.equals(field.name, "if-none-match")
        case 17: source.equals(field.name, "if-modified-since")
        case _: false
        }
    }

    private mutating func sendQuestion(_ question: UnsafeRawBufferPointer, _ slot: ConnectionSlot) {
        upstreams[slot].pointee.beginExchange(.nodeFetch)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
        // The engine buffers whatever the kernel does not accept at once.
        _ = engine.send(slot, question)
    }

    mutating func nodeFetchConnected(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        // The fetch timed out while connecting, so pool the connection for the next one.
        if upstream.pointee.nodeFetch == nil { return keepIdle(slot, for: Self.keepAlive) }
        sendQuestion(upstream.pointee.longHead.bytes, slot)
        keptRequests.giveBack(&upstream.pointee.longHead)
    }

    // MARK: - The peer's response

    mutating func nodeFetchReceived(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        let upstream = upstreams[slot]
        upstream.pointee.hasReplied = true
        guard upstream.pointee.awaitsHead else { return takeContent(slot, upstream, bytes) }
        var rest = bytes
        while true {
            let source = UnsafeRawBufferPointer(rest)
            let limits = tables.current.pointee.clients.responseHead
            switch ResponseParser.parse(
                source, to: .get, fields: fields, progress: &upstream.pointee.parse, limits: limits)
            {
            case .incomplete where rest.count < ScratchBuffer.unreadCapacity:
                engine.unread(slot, source)
                return engine.receiveMore(slot)
            case .incomplete, .invalid: return endNodeFetch(slot, .refused)
            case .complete(let head) where head.traits.isInterim:
                upstream.pointee.parse = ParseProgress()
                setTimer(.responseHead, upstream: slot, options.pauses.silence)
                rest = UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...])
                if rest.isEmpty { return engine.receive(slot, limit: ScratchBuffer.headCapacity) }
            case .complete(let head):
                guard let nodeFetch = upstream.pointee.nodeFetch?.takeUnretainedValue(), isKeptThere(head, source),
                    let compression = compressionThere(head, source, for: nodeFetch.filling.coding),
                    nodeFetch.filling.take(
                        head, source, fields, by: nodeFetch.settings, compression, at: seconds,
                        oldest: nodeFetch.stale?.age(at: now) ?? .max)
                else { return endNodeFetch(slot, .refused) }
                upstream.pointee.awaitsHead = false
                upstream.pointee.body = BodyDecoder(head.traits.framing, from: .backend)
                return takeContent(slot, upstream, UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...]))
            }
        }
    }

    /// Whether the peer's Cache-Status field says that it has cached or is caching the response. Drops that field,
    /// which is not meant for clients.
    private func isKeptThere(_ head: ResponseHead, _ source: UnsafeRawBufferPointer) -> Bool {
        // The peer's field is the last one, after any from the backend or from caches in front of the backend.
        guard
            let index = (0..<head.fieldCount).last(where: { source.equals(fields[$0].name, "cache-status") })
        else { return false }
        let status = source[fields[index].value.range]
        fields.drop(index)
        return status.split(separator: UInt8(ascii: ";")).contains {
            $0.elementsEqual(" stored".utf8) || $0.starts(with: " ttl=".utf8)
        }
    }

    /// Returns how the peer compressed the body, which it states in the last `PeerFetchRequirements` field. Drops that
    /// field, which is not meant for clients.
    private func compressionThere(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, for coding: ContentCoding?
    ) -> CompressionEffect? {
        guard
            let index = (0..<head.fieldCount).last(where: { source.equals(fields[$0].name, PeerFetchRequirements.field) })
        else { return nil }
        fields.drop(index)
        return CompressionEffect.ofNode(fields[index].value, of: source, for: coding)
    }

    private mutating func takeContent(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        guard let nodeFetch = upstream.pointee.nodeFetch?.takeUnretainedValue(),
            let progress = try? upstream.pointee.body.decode(bytes),
            nodeFetch.filling.take(
                UnsafeRawBufferPointer(rebasing: bytes[progress.data]), limit: nodeFetch.settings.objectBytes,
                in: options.cache)
        else { return endNodeFetch(slot, .refused) }
        if progress.isComplete { return endNodeFetch(slot, .done(isClean: progress.consumed == bytes.count)) }
        setTimer(.responseBody, upstream: slot, options.pauses.silence)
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
        case absent
        /// The pooled connection was already closed when the subrequest was sent.
        case stale
    }

    mutating func endNodeFetch(_ slot: ConnectionSlot, _ end: PeerFetchOutcome, isConnecting: Bool = false) {
        let upstream = upstreams[slot]
        guard let nodeFetch = upstream.pointee.nodeFetch?.takeRetainedValue() else { return closeUpstream(slot) }
        upstream.pointee.nodeFetch = nil
        nodeFetches -= 1
        nodeFetch.counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        var (answer, solitude, isKept) = (CachedResponse?.none, Self.pauseAfterRefusal, false)
        switch end {
        case .done(let isClean):
            answer = nodeFetch.filling.finish(at: now)
            (solitude, isKept) = (Self.pauseAfterAnswer, isClean)
        case .refused: break
        case .absent: nodeFetch.counters.pointee.avoid(until: now + Self.absence)
        case .stale: solitude = .zero
        }
        if nodeFetch.isOwn {
            // This node fetched from itself, so its peer cache worker has already stored the response.
            answer = nil
        } else if answer != nil {
            counters.pointee.nodeFetchesDone.increase()
        } else {
            counters.pointee.nodeFetchesFailed.increase()
        }
        tell(options.cache.end(nodeFetch.filling, with: answer, solitude: solitude, at: now))
        if isConnecting { return }
        if isKept, !upstream.pointee.isSendBroken { keepIdle(slot, for: Self.keepAlive) } else { closeUpstream(slot) }
    }

    /// Ends a peer fetch that timed out, and resumes the waiting requests. A connect in progress continues, for the
    /// next fetch to use.
    mutating func nodeFetchTimeout(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        guard upstream.pointee.nodeFetch != nil, upstream.pointee.longHead.base != nil else {
            return endNodeFetch(slot, .absent)
        }
        keptRequests.giveBack(&upstream.pointee.longHead)
        endNodeFetch(slot, .absent, isConnecting: true)
        setTimer(.connect, upstream: slot, UpstreamTimeouts.standard.connect)
    }

    mutating func nodeFetchLost(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        endNodeFetch(slot, upstream.pointee.isReused && !upstream.pointee.hasReplied ? .stale : .absent)
    }
}

/// A subrequest that fetches a cacheable response from another node, on behalf of all local requests that wait for it.
final class PeerFetch {
    let filling: CacheFill
    let settings: CacheStorageSettings
    /// The counters of the peer. They stay allocated as long as `activeRequests` counts this fetch.
    let counters: BackendCountersReference
    /// Whether this node is fetching from itself, for a background refresh.
    let isOwn: Bool
    /// The stale cached response that this fetch is to replace, if any.
    let stale: CachedResponse?

    init(_ filling: CacheFill, by settings: CacheStorageSettings, at node: CacheOwners.Node, insteadOf stale: CachedResponse?) {
        self.filling = filling
        self.settings = settings
        counters = node.backend.counters
        isOwn = node.isOwn
        self.stale = stale
        counters.pointee.activeRequests.add(1, ordering: .relaxed)
    }
}
