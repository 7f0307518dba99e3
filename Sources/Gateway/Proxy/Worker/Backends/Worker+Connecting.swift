import CLinux
import Posix
import Synchronization
import TLS

/// Choosing a backend for a request, and getting a connection to it.
extension Worker where E: ~Copyable {
    @inline(__always)
    func isServing(_ slot: ConnectionSlot) -> Bool { slot != .none && upstreams[slot].pointee.state == .serving }

    /// Picks a backend for the request and starts an attempt on a pooled or new connection. Queues or fails the request
    /// if no backend can take it.
    mutating func connect(_ request: UnsafeMutablePointer<Request>) {
        guard let route = request.pointee.route else { return report(.unroutable, request) }
        guard takeRoom(request, route) else { return }
        let isHashed = route.pointee.algorithm == .ipHash
        let hash = isHashed ? StableHash.hash(request.pointee.address) : 0
        while true {
            var choice = route.pointee.pick(
                preferred: request.pointee.stickyBackend, clientHash: hash, random: &random,
                tried: request.pointee.tried, now: now)
            if choice == nil { choice = standIn(request, route) }
            guard let choice else { return }
            // The sticky backend was skipped only temporarily. Treat the substitute as sticky, so that the response
            // sets no new cookie and the next request returns to the original backend.
            if request.pointee.stickyBackend >= 0, request.pointee.stickyBackend != choice,
                route.pointee.isHome(request.pointee.stickyBackend, now)
            {
                request.pointee.stickyBackend = choice
            }
            let counters = route.pointee.backends[Int(choice)].counters
            let active = counters.pointee.activeRequests.add(1, ordering: .relaxed).newValue
            if active <= route.pointee.roomPerBackend { return attempt(choice, request, route) }
            // Another worker has just used up this backend's capacity, so pick again.
            counters.pointee.activeRequests.subtract(1, ordering: .relaxed)
        }
    }

    /// Starts an attempt at the chosen backend, whose `activeRequests` must already include this request.
    @inline(__always)
    private mutating func attempt(
        _ choice: Int32, _ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>
    ) {
        endWait(request)
        // During an outage, an attempt counts as a retry only if a backend may have received the request before.
        if request.pointee.exchange.isRetried, !request.pointee.wait.isTrying || request.pointee.retryCost != .none {
            countRetry(at: route)
        }
        request.pointee.attempts += 1
        request.pointee.attempt.startedAt = now
        request.pointee.attempt.backendIndex = choice
        let backend = route.pointee.backends[Int(choice)]
        request.pointee.logEntry?.pointee.backend = backend.address
        backend.counters.pointee.requests.add(1, ordering: .relaxed)
        if !request.pointee.needsFreshConnection, let pooled = takeIdle(backend, for: request) {
            serve(pooled, request, isReused: true)
            report(.connected, request)
        } else {
            open(backend, route.pointee.timeouts.connect, request)
        }
    }

    private mutating func open(
        _ backend: BackendSlot, _ timeout: Nanoseconds, _ request: UnsafeMutablePointer<Request>
    ) {
        do throws(SystemError) {
            guard let upstream = try dial(backend, timeout, for: request) else {
                return failAttempt(.connectFailed, request, cost: .none)
            }
            request.pointee.attempt.upstream = upstream
        } catch {
            failConnect(request, error.code)
        }
    }

    /// Starts connecting to a backend on behalf of a request. Returns nil if the worker's connection limit is reached.
    ///
    /// - Parameter preamble: Bytes to send before the TLS handshake. If nil, the upstream's PROXY header is sent, if it
    ///   uses one.
    mutating func dial(
        _ backend: BackendSlot, _ timeout: Nanoseconds, for request: UnsafeMutablePointer<Request>,
        after introduction: UnsafeRawBufferPointer? = nil
    ) throws(SystemError) -> ConnectionSlot? {
        if speaksHTTP2(backend, to: request) { return try dialStream(backend, timeout, for: request) }
        guard hasRoomForConnection, let upstream = upstreams.insert(BackendConnection(to: backend)) else { return nil }
        do throws(SystemError) {
            try engine.connect(upstream, to: backend.address)
        } catch {
            upstreams.remove(upstream)
            throw error
        }
        if let security = backend.security {
            engine.secure(
                upstream, dialling: security.takeUnretainedValue(), at: backend.address,
                after: introduction ?? self.introduction(of: request),
                resuming: pool.session(of: upstreams[upstream].pointee))
        }
        counters.pointee.upstreamConnects.increase()
        counters.pointee.upstreamConnections.change(by: 1)
        upstreams[upstream].pointee.request = request.pointee.slot
        setTimer(.connect, upstream: upstream, timeout)
        return upstream
    }

    var hasRoomForConnection: Bool {
        counters.pointee.upstreamConnections.load(ordering: .relaxed) < options.limits.upstreamConnections
    }

    /// Whether a connect errno means that this machine ran out of a resource, so that the backend is not at fault.
    func isOwnShortage(_ code: Int32) -> Bool {
        switch code {
        case EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL: true
        default: false
        }
    }

    private mutating func serve(_ slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, isReused: Bool) {
        let upstream = upstreams[slot]
        upstream.pointee.beginExchange(.serving)
        upstream.pointee.request = request.pointee.slot
        upstream.pointee.isReused = isReused
        upstream.pointee.wireBytesBefore = engine.wireBytes(slot, of: upstream.pointee.sentBytes)
        request.pointee.attempt.upstream = slot
    }

    mutating func upstreamConnected(_ slot: ConnectionSlot) {
        switch upstreams[slot].pointee.state {
        case .connecting, .serving, .idle, .resting, .racing, .closed: break
        case .carrying: return sessionConnected(slot)
        case .connectingSecond: return secondConnected(slot)
        case .mirroring: return mirrorConnected(slot)
        case .asking: return questionConnected(slot)
        case .nodeFetch: return nodeFetchConnected(slot)
        }
        let request = requests[upstreams[slot].pointee.request]
        guard introduce(request, to: slot) else { return failConnect(request, ENOBUFS) }
        serve(slot, request, isReused: false)
        if request.pointee.wait.isTrying { noteConnected(request) }
        report(.connected, request)
    }

    mutating func upstreamConnectFailed(_ slot: ConnectionSlot, _ code: Int32) {
        if upstreams[slot].pointee.state == .carrying { return sessionFailed(slot, code) }
        connectFailed(slot, code, engine.serverFault(slot))
    }

    /// Passes a failed connect on to the request, hedge or subrequest that was waiting for the connection.
    ///
    /// - Parameter tlsError: The handshake error, if TLS was the cause.
    mutating func connectFailed(_ slot: ConnectionSlot, _ code: Int32, _ fault: OutboundTLSFailure?) {
        let upstream = upstreams[slot]
        if upstream.pointee.state == .mirroring { return closeUpstream(slot) }
        if upstream.pointee.state == .asking { return endQuestion(slot, .unverifiable) }
        if upstream.pointee.state == .nodeFetch { return endNodeFetch(slot, .absent) }
        let request = requests[upstream.pointee.request]
        if let fault { tell(fault, upstream.pointee.address, request) }
        if upstream.pointee.state == .connectingSecond {
            let reached: PassiveFailure? = isOwnShortage(code) ? nil : .connect(code)
            return secondFailed(slot, fault.map { .notSecured($0) } ?? reached)
        }
        guard let fault else { return failConnect(request, code) }
        noteFailure(.notSecured(fault), of: request)
        failAttempt(.connectFailed, request, cost: .none)
    }

    private mutating func tell(
        _ fault: OutboundTLSFailure, _ address: SocketAddress, _ request: UnsafeMutablePointer<Request>
    ) {
        engine.handshakes.note(fault, of: address, upstream: upstreamName(of: request))
    }

    mutating func failureAtConnectTimeout(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>
    ) -> PassiveFailure {
        let connection = upstream.pointee.isStream ? streamPool.dialled(upstream.pointee.backendID) : slot
        guard connection != .none, engine.isShakingHands(connection) else { return .connectTimedOut }
        tell(.timedOut, upstream.pointee.address, requests[upstream.pointee.request])
        return .notSecured(.timedOut)
    }

    /// Returns the reason why a new connection ended before any response byte arrived.
    mutating func failureAtEnd(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>)
        -> PassiveFailure
    {
        guard let fault = engine.serverFault(slot) else { return .closedBeforeReply }
        tell(fault, upstream.pointee.address, requests[upstream.pointee.request])
        return .notSecured(fault)
    }

    private mutating func failConnect(_ request: UnsafeMutablePointer<Request>, _ code: Int32) {
        if !isOwnShortage(code) { noteFailure(.connect(code), of: request) }
        failAttempt(.connectFailed, request, cost: .none)
    }
}

extension PassiveFailure {
    static func connect(_ code: Int32) -> PassiveFailure {
        code == ECONNREFUSED ? .connectRefused : .connectFailed(errno: code)
    }
}
