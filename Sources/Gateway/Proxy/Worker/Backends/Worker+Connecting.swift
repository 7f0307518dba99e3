import CLinux
import HTTP
import Model
import Posix
import Synchronization
import TLS

/// Getting a connection to the backend that was chosen for an attempt.
extension Worker where E: ~Copyable {
    @inline(__always)
    func isServing(_ slot: ConnectionSlot) -> Bool {
        slot != .none && backendConnections[slot].pointee.state == .serving
    }

    /// Sends the request on a pooled connection to the backend, or starts opening a new one.
    @inline(__always)
    mutating func startAttempt(
        at backend: CompiledBackend, _ timeouts: UpstreamTimeouts, _ request: UnsafeMutablePointer<Request>
    ) {
        request.pointee.history.startAttempt(at: backend.address, now, &buffers)
        if backend.grantsAdminRights(to: request) { request.pointee.sharing = .never }
        if !request.pointee.attempts.needsFreshConnection, let pooled = takePooledConnection(backend, for: request) {
            attachConnection(pooled, request, isReused: true)
            return handleEvent(.connected, request)
        }
        do throws(SystemError) {
            guard let slot = try openConnection(to: backend, timeouts, for: request) else {
                evictIdleConnections()
                request.pointee.attempts.recordBackendFault(cost: .none, at: now)
                return perform(request.pointee.exchange.handleConnectionLimit(), request)
            }
            request.pointee.attempts.current.connection = slot
        } catch {
            failConnect(request, error.code)
        }
    }

    /// Starts opening a connection or HTTP/2 stream for a request. Returns nil if the worker's connection limit is
    /// reached.
    mutating func openConnection(
        to backend: CompiledBackend, _ timeouts: UpstreamTimeouts, for request: UnsafeMutablePointer<Request>
    ) throws(SystemError) -> ConnectionSlot? {
        guard connectionBudget.canOpen(for: request.pointee.attempts) || usesHTTP2(backend, for: request) else {
            return nil
        }
        let slot =
            usesHTTP2(backend, for: request)
            ? try dialStream(backend, timeouts, for: request)
            : try dial(
                backend, at: backend.destination(for: request), port: keptPort(of: request),
                from: sourceAddress(of: request, to: backend),
                tlsPreamble: backend.tlsClient == nil ? .empty : preamble(of: request))
        guard let slot else { return nil }
        if request.pointee.sharing != .shared { makePrivate(slot, for: request) }
        backendConnections[slot].pointee.isForAuthOnly = request.pointee.isForwardAuth
        backendConnections[slot].pointee.request = request.pointee.slot
        setTimer(.connect, backend: slot, timeouts.connect)
        return slot
    }

    /// Starts a connection to a backend, with TLS if it uses that. Returns nil if the worker's connection limit is
    /// reached.
    ///
    /// - Parameter tlsPreamble: Bytes to send before the TLS handshake.
    private mutating func dial(
        _ backend: CompiledBackend, at destination: CompiledBackendAddress, port: UInt16?, from source: IPAddress?,
        tlsPreamble: UnsafeRawBufferPointer
    ) throws(SystemError) -> ConnectionSlot? {
        guard connectionBudget.canOpen, let slot = backendConnections.insert(BackendConnection(to: backend)) else {
            return nil
        }
        var address = destination
        if let port, let ip = address.socketAddress?.ip { address = .tcp(SocketAddress(ip: ip, port: port)) }
        do throws(SystemError) {
            try engine.connect(slot, to: address, from: source)
            backendConnections[slot].pointee.isFromVirtualAddress = source != nil
            backendConnections[slot].pointee.openedAt = now
        } catch {
            backendConnections.remove(slot)
            throw error
        }
        if let tlsClient = backend.tlsClient {
            engine.startTLS(
                slot, asClient: tlsClient.takeUnretainedValue(), at: backend.address, after: tlsPreamble,
                resuming: idlePool.tlsSession(for: backendConnections[slot].pointee))
        }
        counters.pointee.backendConnects.increase()
        counters.pointee.backendConnections.change(by: 1)
        return slot
    }

    private mutating func attachConnection(
        _ slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, isReused: Bool
    ) {
        let connection = backendConnections[slot]
        connection.pointee.startExchange(.serving)
        connection.pointee.request = request.pointee.slot
        connection.pointee.isReused = isReused
        request.pointee.history.noteConnection(isReused: isReused, at: now)
        connection.pointee.wireBytesBefore = engine.wireBytes(slot, of: connection.pointee.sentBytes)
        request.pointee.attempts.current.connection = slot
    }

    mutating func handleBackendConnected(_ slot: ConnectionSlot) {
        switch backendConnections[slot].pointee.state {
        case .connecting, .serving, .idle, .quarantined, .reserved, .hedging, .closed: break
        case .http2: return handleHTTP2BackendConnected(slot)
        case .connectingHedge: return handleHedgeConnected(slot)
        }
        let request = requests[backendConnections[slot].pointee.request]
        if request.pointee.attempts.isTestingForRestart { return handleEvent(.unavailable, request) }
        guard sendPreamble(request, to: slot) else { return failConnect(request, ENOBUFS) }
        attachConnection(slot, request, isReused: false)
        if request.pointee.isPeerFetch, poolIfOnlyWarmingUp(request) { return }
        request.pointee.backend?.pointee.counters.pointee.recordAccepted(at: now)
        scheduler.recordConnected(request.pointee.attempts)
        handleEvent(.connected, request)
    }

    mutating func handleBackendConnectFailed(_ slot: ConnectionSlot, _ code: Int32) {
        if backendConnections[slot].pointee.state == .http2 { return handleHTTP2ConnectFailed(slot, code) }
        dispatchConnectFailure(slot, code, engine.backendTLSError(slot))
    }

    /// Passes a failed connect on to the request or hedged attempt that was waiting for the connection.
    ///
    /// - Parameter tlsError: The handshake error, if TLS was the cause.
    mutating func dispatchConnectFailure(_ slot: ConnectionSlot, _ code: Int32, _ tlsError: OutboundTLSFailure?) {
        let connection = backendConnections[slot]
        let request = requests[connection.pointee.request]
        if let tlsError { recordTLSFailure(tlsError, connection.pointee.address, request) }
        if connection.pointee.state == .connectingHedge {
            let backendFailure = connection.pointee.address.connectFailure(code)
            return handleHedgeFailed(slot, tlsError.map { .tlsFailed($0) } ?? backendFailure)
        }
        guard let tlsError else { return failConnect(request, code) }
        recordFailure(.tlsFailed(tlsError), of: request)
        failAttempt(.connectFailed, request, cost: .none)
    }

    private mutating func recordTLSFailure(
        _ tlsError: OutboundTLSFailure, _ address: CompiledBackendAddress, _ request: UnsafeMutablePointer<Request>
    ) {
        // Failures of peer cache nodes have a counter of their own.
        if request.pointee.isPeerFetch { return }
        engine.handshakes.recordFailure(tlsError, of: address, upstream: request.pointee.attempts.upstreamName)
    }

    mutating func handleConnectTimeout(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>) {
        let request = requests[connection.pointee.request]
        let socketSlot = connection.pointee.isStream ? http2Pool.awaitedConnection(of: connection) : slot
        let isHandshaking = socketSlot != .none && engine.isHandshaking(socketSlot)
        let isInBacklog =
            isHandshaking || socketSlot != .none && Socket.peerAddress(of: engine.descriptor(socketSlot)) != nil
        if isInBacklog, connection.pointee.state == .connecting,
            let delay = request.pointee.attempts.handshakeExtension(
                openedAt: backendConnections[socketSlot].pointee.openedAt, at: now)
        {
            setTimer(.connect, backend: socketSlot, delay * 2)
            return setTimer(.connect, backend: slot, delay)
        }
        if isHandshaking { recordTLSFailure(.timedOut, connection.pointee.address, request) }
        let failure: PassiveHealthFailure = isHandshaking ? .tlsFailed(.timedOut) : .connectTimedOut
        if connection.pointee.state == .connectingHedge { return handleHedgeFailed(slot, failure) }
        recordFailure(failure, of: request)
        failAttempt(.timeout(.connect), request, cost: .none)
    }

    /// Returns the reason why a new backend connection ended before any response byte arrived.
    mutating func classifyEarlyClose(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
        -> PassiveHealthFailure
    {
        guard let tlsError = engine.backendTLSError(slot) else { return .closedBeforeResponse }
        recordTLSFailure(tlsError, connection.pointee.address, requests[connection.pointee.request])
        return .tlsFailed(tlsError)
    }

    private mutating func failConnect(_ request: UnsafeMutablePointer<Request>, _ code: Int32) {
        if let failure = request.pointee.backend?.pointee.address.connectFailure(code) {
            recordFailure(failure, of: request)
        } else {
            counters.pointee.shortage.store(code, ordering: .relaxed)
        }
        failAttempt(.connectFailed, request, cost: .none)
    }
}
