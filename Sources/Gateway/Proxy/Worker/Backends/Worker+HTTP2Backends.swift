import Glibc
import HTTP
import Model
import Posix
import TLS

/// HTTP/2 to backends: manages the few shared connections that carry all requests to a backend. The rest of the worker
/// treats each request's stream as a connection of its own.
extension Worker where E: ~Copyable {
    /// How long an HTTP/2 connection with open streams may be silent before it is checked with a PING.
    private static var pingInterval: Nanoseconds { .seconds(10) }

    /// Whether the request is expected to reach the backend over HTTP/2. If the version is negotiated, a protocol
    /// upgrade uses HTTP/1.1.
    @inline(__always)
    func usesHTTP2(_ backend: CompiledBackend, for request: UnsafeMutablePointer<Request>) -> Bool {
        switch backend.version {
        case .http1: false
        case .http2: true
        case .auto:
            backend.tlsClient != nil && !request.pointee.exchange.request.wantsUpgrade
                && http2Pool.offersHTTP2(backend.runtimeID, at: now)
        }
    }

    // MARK: - Streams

    /// Opens a stream on an established connection to the backend. Returns nil if no connection has capacity.
    ///
    /// - Parameter reportsConnected: Whether the engine reports a `connected` completion for the stream.
    mutating func openBackendStream(to backend: CompiledBackend, reportsConnected: Bool = false) -> ConnectionSlot? {
        var index = 0
        while let connectionSlot = http2Pool.connection(index, to: backend.runtimeID) {
            if hasStreamCapacity(connectionSlot) {
                guard let slot = backendConnections.insert(BackendConnection(to: backend, isStream: true)) else {
                    return nil
                }
                openBackendStream(slot, on: connectionSlot, reportsConnected: reportsConnected)
                return slot
            }
            index += 1
        }
        return nil
    }

    private func hasStreamCapacity(_ connectionSlot: ConnectionSlot) -> Bool {
        backendConnections[connectionSlot].pointee.openStreams < engine.streamLimit(connectionSlot)
    }

    private mutating func openBackendStream(
        _ slot: ConnectionSlot, on connectionSlot: ConnectionSlot, reportsConnected: Bool
    ) {
        let connection = backendConnections[connectionSlot]
        backendConnections[slot].pointee.parent = connectionSlot
        connection.pointee.openStreams += 1
        counters.pointee.backendStreams.change(by: 1)
        if connection.pointee.timer != .ping {
            setTimer(.ping, backend: connectionSlot, Worker.pingInterval)
        }
        engine.openStream(slot, on: connectionSlot, reportsConnected: reportsConnected)
    }

    /// Opens a stream to a backend, first connecting if no connection has capacity and none is being opened. Returns
    /// nil if the worker's connection limit is reached.
    mutating func dialStream(_ backend: CompiledBackend, _ timeouts: UpstreamTimeouts) throws(SystemError)
        -> ConnectionSlot?
    {
        if let stream = openBackendStream(to: backend, reportsConnected: true) { return stream }
        return try queueStreamForConnection(backend, timeouts.connect, timeouts.keepAlive)
    }

    /// Creates a stream that is queued until an HTTP/2 connection is ready, and starts connecting if necessary.
    private mutating func queueStreamForConnection(
        _ backend: CompiledBackend, _ timeout: Nanoseconds, _ keepAlive: Nanoseconds
    ) throws(SystemError) -> ConnectionSlot? {
        let stream = BackendConnection(to: backend, isStream: true)
        if http2Pool.connecting(backend.runtimeID) == .none {
            var connection = BackendConnection(parentOf: stream)
            (connection.allowsHTTP1, connection.connectTimeout, connection.keepAlive) = (
                backend.version == .auto, timeout, keepAlive
            )
            guard try dialHTTP2Connection(connection) else { return nil }
        }
        guard let slot = backendConnections.insert(stream) else { return nil }
        http2Pool.enqueueStream(slot, in: backendConnections)
        return slot
    }

    /// Ends a stream whose response is complete. If the backend has not ended its side yet, it gets a short time to do
    /// so before the stream is reset.
    mutating func finishBackendStream(_ slot: ConnectionSlot, _ stream: UnsafeMutablePointer<BackendConnection>) {
        if engine.endStream(slot) { return closeBackendConnection(slot) }
        stream.pointee.state = .quarantined
        stream.pointee.request = .none
        setTimer(.quarantine, backend: slot, options.timings.quarantine)
    }

    /// Frees the slot of a stream that has closed or never got a connection. The last stream of a connection starts its
    /// idle timer.
    mutating func releaseBackendStream(_ slot: ConnectionSlot, _ stream: UnsafeMutablePointer<BackendConnection>) {
        let connectionSlot = stream.pointee.parent
        backendConnections.remove(slot)
        if connectionSlot == .none { return }
        let connection = backendConnections[connectionSlot]
        connection.pointee.openStreams -= 1
        counters.pointee.backendStreams.change(by: -1)
        guard connection.pointee.openStreams == 0, connection.pointee.state == .http2 else { return }
        saveTLSSession(connectionSlot, connection)
        if connection.pointee.keepAlive == .zero { return closeHTTP2Backend(connectionSlot, connection) }
        setTimer(.idle, backend: connectionSlot, connection.pointee.keepAlive)
    }

    // MARK: - Connections

    /// Starts opening an HTTP/2 connection. Returns false if the worker's connection limit is reached.
    private mutating func dialHTTP2Connection(_ connection: BackendConnection) throws(SystemError) -> Bool {
        guard canOpenConnection, let slot = backendConnections.insert(connection) else { return false }
        do throws(SystemError) { try engine.connect(slot, to: connection.address) } catch {
            backendConnections.remove(slot)
            throw error
        }
        if let tlsClient = connection.tlsClient {
            engine.startTLS(
                slot, asClient: Unmanaged<TLSClientContext>.fromOpaque(tlsClient).takeUnretainedValue(),
                at: connection.address,
                after: .empty, resuming: idlePool.tlsSession(for: connection),
                offering: connection.allowsHTTP1 ? .both : .http2)
        }
        engine.startHTTP2(
            backend: slot, allowsHTTP1: connection.allowsHTTP1,
            maxHeadBytes: tables.current.pointee.clients.responseHeadLimits.bytes)
        http2Pool.markConnecting(slot, to: connection.backendID)
        counters.pointee.backendConnects.increase()
        counters.pointee.backendConnections.change(by: 1)
        // Let the HTTP/2 connection time out slightly later than the streams that are queued for it, whose own timers
        // report the failure in more detail.
        setTimer(.connect, backend: slot, connection.connectTimeout + .milliseconds(100))
        return true
    }

    /// Handles an established connection: opens the queued streams on it, or falls back if the backend chose HTTP/1.1.
    mutating func handleHTTP2BackendConnected(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        let backend = connection.pointee.backendID
        guard engine.isHTTP2Connection(slot) else { return fallBackToHTTP1(slot, connection) }
        http2Pool.add(slot, to: backend)
        connection.pointee.timer = .none
        while http2Pool.queuedStreams(backend) > 0 {
            guard hasStreamCapacity(slot) else { return dialAdditionalConnection(connection.pointee) }
            guard let queuedStream = http2Pool.dequeueStream(backend, in: backendConnections) else { break }
            openBackendStream(queuedStream, on: slot, reportsConnected: false)
            handleBackendConnected(queuedStream)
        }
        if connection.pointee.openStreams == 0 { setTimer(.idle, backend: slot, connection.pointee.keepAlive) }
        // The routing table may have changed while this HTTP/2 connection was being opened, so its backend may be gone.
        drainObsoleteHTTP2Connections()
    }

    /// Opens another HTTP/2 connection because `full` has reached its stream limit while streams are still queued.
    private mutating func dialAdditionalConnection(_ full: BackendConnection) {
        if http2Pool.connecting(full.backendID) != .none { return }
        // If the backend allows no streams at all, opening further connections would loop forever.
        if full.openStreams == 0 { return failQueuedStreams(full.backendID, ECONNREFUSED, nil) }
        do throws(SystemError) {
            var next = BackendConnection(parentOf: full)
            (next.allowsHTTP1, next.connectTimeout, next.keepAlive) = (
                full.allowsHTTP1, full.connectTimeout, full.keepAlive
            )
            if try !dialHTTP2Connection(next) { failQueuedStreams(full.backendID, ENOBUFS, nil) }
        } catch { failQueuedStreams(full.backendID, error.code, nil) }
    }

    /// Handles a backend that chose HTTP/1.1 through ALPN. Queued requests start over on ordinary connections, while
    /// queued hedges fail.
    private mutating func fallBackToHTTP1(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
    {
        let backend = connection.pointee.backendID
        http2Pool.remove(slot, of: backend)
        http2Pool.recordHTTP1Fallback(backend, at: now)
        closeBackendConnection(slot)
        for _ in 0..<http2Pool.queuedStreams(backend) {
            guard let queuedStream = http2Pool.dequeueStream(backend, in: backendConnections) else { return }
            switch backendConnections[queuedStream].pointee.state {
            case .connectingHedge: handleHedgeFailed(queuedStream, nil)
            case .connecting, .serving, .idle, .quarantined, .hedging, .http2, .closed:
                let request = requests[backendConnections[queuedStream].pointee.request]
                request.pointee.attempts.count -= 1
                request.pointee.attempts.retryCost = .none
                handleEvent(.connectFailed, request)
            }
        }
    }

    mutating func handleHTTP2ConnectFailed(_ slot: ConnectionSlot, _ code: Int32) {
        let (backend, tlsError) = (backendConnections[slot].pointee.backendID, engine.backendTLSError(slot))
        http2Pool.remove(slot, of: backend)
        closeBackendConnection(slot)
        failQueuedStreams(backend, code, tlsError)
    }

    /// Fails the streams that are currently waiting for an HTTP/2 connection to the backend. Streams that retries add
    /// during this call wait for a new connection.
    private mutating func failQueuedStreams(_ backend: UInt32, _ code: Int32, _ tlsError: OutboundTLSFailure?) {
        for _ in 0..<http2Pool.queuedStreams(backend) {
            guard let queuedStream = http2Pool.dequeueStream(backend, in: backendConnections) else { return }
            dispatchConnectFailure(queuedStream, code, tlsError)
        }
    }

    /// Handles a TCP reset from a backend. Only HTTP/2 needs this, because on HTTP/1.1 the pending receive reports the
    /// reset.
    mutating func handleBackendReset(_ slot: ConnectionSlot) {
        if backendConnections[slot].pointee.state == .http2 { handleHTTP2BackendClosed(slot) }
    }

    /// Handles an HTTP/2 connection that the backend closed or on which a send failed. The engine reports the loss of
    /// each stream separately.
    mutating func handleHTTP2BackendClosed(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        if http2Pool.connecting(connection.pointee.backendID) == slot {
            return handleHTTP2ConnectFailed(slot, ECONNRESET)
        }
        closeHTTP2Backend(slot, connection)
    }

    /// Handles an HTTP/2 connection that has become unusable, because the backend sent GOAWAY or does not speak HTTP/2.
    mutating func handleHTTP2BackendFinished(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        if http2Pool.connecting(connection.pointee.backendID) == slot {
            return handleHTTP2ConnectFailed(slot, EPROTONOSUPPORT)
        }
        closeHTTP2Backend(slot, connection)
    }

    private mutating func closeHTTP2Backend(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>
    ) {
        guard connection.pointee.state == .http2 else { return }
        http2Pool.remove(slot, of: connection.pointee.backendID)
        closeBackendConnection(slot)
    }

    mutating func handleHTTP2BackendTimeout(_ slot: ConnectionSlot, _ timer: BackendConnection.Timer) {
        switch timer {
        case .connect: handleHTTP2ConnectFailed(slot, ETIMEDOUT)
        case .idle: closeHTTP2Backend(slot, backendConnections[slot])
        case .ping: handlePingTimer(slot, backendConnections[slot])
        case .none, .perTry, .responseHead, .responseBody, .splice, .quarantine: break
        }
    }

    /// Sends a PING on a connection that has open streams but was silent for a whole interval. Closes the connection if
    /// the previous PING got no response.
    private mutating func handlePingTimer(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
    {
        if !engine.takeHasReceivedFrame(slot) {
            if connection.pointee.isPingPending { return closeHTTP2Backend(slot, connection) }
            connection.pointee.isPingPending = engine.ping(slot)
        } else {
            connection.pointee.isPingPending = false
        }
        setTimer(.ping, backend: slot, Worker.pingInterval)
    }

    /// Stops using HTTP/2 connections whose backend has left the routing table. Each one closes after its last stream.
    mutating func drainObsoleteHTTP2Connections() {
        while let slot = http2Pool.takeObsolete(from: backendConnections, accordingTo: idlePool) {
            backendConnections[slot].pointee.keepAlive = .zero
            if backendConnections[slot].pointee.openStreams == 0 { closeBackendConnection(slot) }
        }
    }
}
