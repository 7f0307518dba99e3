import CLinux
import HTTP
import Model
import Posix
import Synchronization
import TLS

/// Choosing a backend for a request, and getting a connection to it.
extension Worker where E: ~Copyable {
    @inline(__always)
    func isServing(_ slot: ConnectionSlot) -> Bool {
        slot != .none && backendConnections[slot].pointee.state == .serving
    }

    /// Picks a backend for the request and starts an attempt on a pooled or new connection. Queues or fails the request
    /// if no backend can take it.
    mutating func connectToBackend(_ request: UnsafeMutablePointer<Request>) {
        guard let upstream = request.pointee.upstream else { return handleEvent(.unroutable, request) }
        guard acquireUpstreamPermit(request, upstream) else { return }
        let isHashed = upstream.pointee.algorithm == .ipHash
        let hash = isHashed ? StableHash.hash(request.pointee.clientAddress) : 0
        while true {
            var backendIndex = upstream.pointee.pick(
                preferred: request.pointee.stickyBackend, clientHash: hash, random: &random,
                tried: request.pointee.tried, now: now)
            if backendIndex == nil { backendIndex = pickFallbackBackend(request, upstream) }
            guard let backendIndex else { return }
            // The sticky backend was skipped only temporarily. Treat the substitute as sticky, so that the response
            // sets no new cookie and the next request returns to the original backend.
            if request.pointee.stickyBackend >= 0, request.pointee.stickyBackend != backendIndex,
                upstream.pointee.keepsAffinity(request.pointee.stickyBackend, now)
            {
                request.pointee.stickyBackend = backendIndex
            }
            let counters = upstream.pointee.backends[Int(backendIndex)].counters
            let active = counters.pointee.activeRequests.add(1, ordering: .relaxed).newValue
            if active <= upstream.pointee.maxRequestsPerBackend { return startAttempt(backendIndex, request, upstream) }
            // Another worker has just used up this backend's capacity, so pick again.
            counters.pointee.activeRequests.subtract(1, ordering: .relaxed)
        }
    }

    /// Starts an attempt at the chosen backend, whose `activeRequests` must already include this request.
    @inline(__always)
    private mutating func startAttempt(
        _ backendIndex: Int32, _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) {
        finishWaiting(request)
        // During an outage, an attempt counts as a retry only if a backend may have received the request before.
        if request.pointee.exchange.isRetried, !request.pointee.wait.isProbing || request.pointee.retryCost != .none {
            countRetry(at: upstream)
        }
        request.pointee.attempts += 1
        request.pointee.attempt.startedAt = now
        request.pointee.attempt.backendIndex = backendIndex
        let backend = upstream.pointee.backends[Int(backendIndex)]
        request.pointee.logEntry?.pointee.backend = backend.address
        backend.counters.pointee.requests.add(1, ordering: .relaxed)
        if !request.pointee.needsFreshConnection, let pooled = takePooledConnection(backend, for: request) {
            attachConnection(pooled, request, isReused: true)
            handleEvent(.connected, request)
        } else {
            openConnection(backend, upstream.pointee.timeouts.connect, request)
        }
    }

    private mutating func openConnection(
        _ backend: BackendSlot, _ timeout: Nanoseconds, _ request: UnsafeMutablePointer<Request>
    ) {
        do throws(SystemError) {
            guard let slot = try dial(backend, timeout, for: request) else {
                return failAttempt(.connectFailed, request, cost: .none)
            }
            request.pointee.attempt.connection = slot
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
        after preamble: UnsafeRawBufferPointer? = nil
    ) throws(SystemError) -> ConnectionSlot? {
        if usesHTTP2(backend, for: request) { return try dialStream(backend, timeout, for: request) }
        guard canOpenConnection, let slot = backendConnections.insert(BackendConnection(to: backend)) else {
            return nil
        }
        do throws(SystemError) {
            try engine.connect(slot, to: backend.address)
        } catch {
            backendConnections.remove(slot)
            throw error
        }
        if let tlsClient = backend.security {
            engine.startTLS(
                slot, asClient: tlsClient.takeUnretainedValue(), at: backend.address,
                after: preamble ?? self.proxyHeader(of: request),
                resuming: idlePool.tlsSession(for: backendConnections[slot].pointee))
        }
        counters.pointee.backendConnects.increase()
        counters.pointee.backendConnections.change(by: 1)
        backendConnections[slot].pointee.request = request.pointee.slot
        setTimer(.connect, backend: slot, timeout)
        return slot
    }

    var canOpenConnection: Bool {
        counters.pointee.backendConnections.load(ordering: .relaxed) < options.limits.backendConnections
    }

    /// Whether a connect errno means that this machine ran out of a resource, so that the backend is not at fault.
    func isLocalResourceError(_ code: Int32) -> Bool {
        switch code {
        case EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL: true
        default: false
        }
    }

    private mutating func attachConnection(
        _ slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, isReused: Bool
    ) {
        let connection = backendConnections[slot]
        connection.pointee.startExchange(.serving)
        connection.pointee.request = request.pointee.slot
        connection.pointee.isReused = isReused
        connection.pointee.wireBytesBefore = engine.wireBytes(slot, of: connection.pointee.sentBytes)
        request.pointee.attempt.connection = slot
    }

    mutating func handleBackendConnected(_ slot: ConnectionSlot) {
        switch backendConnections[slot].pointee.state {
        case .connecting, .serving, .idle, .quarantined, .hedging, .closed: break
        case .http2: return handleHTTP2BackendConnected(slot)
        case .connectingHedge: return handleHedgeConnected(slot)
        case .mirroring: return handleMirrorConnected(slot)
        case .forwardAuth: return handleForwardAuthConnected(slot)
        case .peerFetch: return handlePeerConnected(slot)
        }
        let request = requests[backendConnections[slot].pointee.request]
        guard sendProxyHeader(request, to: slot) else { return failConnect(request, ENOBUFS) }
        attachConnection(slot, request, isReused: false)
        if request.pointee.wait.isProbing { recordProbeConnected(request) }
        handleEvent(.connected, request)
    }

    mutating func handleBackendConnectFailed(_ slot: ConnectionSlot, _ code: Int32) {
        if backendConnections[slot].pointee.state == .http2 { return handleHTTP2ConnectFailed(slot, code) }
        dispatchConnectFailure(slot, code, engine.backendTLSError(slot))
    }

    /// Passes a failed connect on to the request, hedge or subrequest that was waiting for the connection.
    ///
    /// - Parameter tlsError: The handshake error, if TLS was the cause.
    mutating func dispatchConnectFailure(_ slot: ConnectionSlot, _ code: Int32, _ tlsError: OutboundTLSFailure?) {
        let connection = backendConnections[slot]
        if connection.pointee.state == .mirroring { return closeBackendConnection(slot) }
        if connection.pointee.state == .forwardAuth { return endForwardAuth(slot, .unverifiable) }
        if connection.pointee.state == .peerFetch { return endPeerFetch(slot, .unavailable) }
        let request = requests[connection.pointee.request]
        if let tlsError { recordTLSFailure(tlsError, connection.pointee.address, request) }
        if connection.pointee.state == .connectingHedge {
            let backendFailure: PassiveFailure? = isLocalResourceError(code) ? nil : .connect(code)
            return handleHedgeFailed(slot, tlsError.map { .tlsFailed($0) } ?? backendFailure)
        }
        guard let tlsError else { return failConnect(request, code) }
        recordFailure(.tlsFailed(tlsError), of: request)
        failAttempt(.connectFailed, request, cost: .none)
    }

    private mutating func recordTLSFailure(
        _ tlsError: OutboundTLSFailure, _ address: SocketAddress, _ request: UnsafeMutablePointer<Request>
    ) {
        engine.handshakes.recordFailure(tlsError, of: address, upstream: upstreamName(of: request))
    }

    mutating func classifyConnectTimeout(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>
    ) -> PassiveFailure {
        let socketSlot = connection.pointee.isStream ? http2Pool.connecting(connection.pointee.backendID) : slot
        guard socketSlot != .none, engine.isHandshaking(socketSlot) else { return .connectTimedOut }
        recordTLSFailure(.timedOut, connection.pointee.address, requests[connection.pointee.request])
        return .tlsFailed(.timedOut)
    }

    /// Returns the reason why a new connection ended before any response byte arrived.
    mutating func classifyEarlyClose(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
        -> PassiveFailure
    {
        guard let tlsError = engine.backendTLSError(slot) else { return .closedBeforeResponse }
        recordTLSFailure(tlsError, connection.pointee.address, requests[connection.pointee.request])
        return .tlsFailed(tlsError)
    }

    private mutating func failConnect(_ request: UnsafeMutablePointer<Request>, _ code: Int32) {
        if !isLocalResourceError(code) { recordFailure(.connect(code), of: request) }
        failAttempt(.connectFailed, request, cost: .none)
    }
}

extension PassiveFailure {
    static func connect(_ code: Int32) -> PassiveFailure {
        code == ECONNREFUSED ? .connectRefused : .connectFailed(errno: code)
    }
}
