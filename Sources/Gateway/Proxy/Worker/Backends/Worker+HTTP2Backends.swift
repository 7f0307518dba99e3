import Glibc
import HTTP
import Model
import Posix
import TLS

/// HTTP/2 to backends: manages the few shared connections that carry all requests to a backend. The rest of the worker
/// treats each request's stream as a connection of its own.
extension Worker where E: ~Copyable {
    /// Whether the request is expected to reach the backend over HTTP/2. If the version is negotiated, a protocol
    /// upgrade uses HTTP/1.1, and so do NTLM and Negotiate.
    @inline(__always)
    func usesHTTP2(_ backend: CompiledBackend, for request: UnsafeMutablePointer<Request>) -> Bool {
        switch backend.version {
        case .http1, .fastcgi: false
        case .http2: !request.pointee.isTCP
        case .auto:
            backend.tlsClient != nil && !request.pointee.isTCP && !request.pointee.exchange.request.wantsUpgrade
                && (request.pointee.sharing == .shared || request.pointee.isGRPC)
                && http2Pool.offersHTTP2(backend.runtimeID, forGRPC: request.pointee.isGRPC, at: now)
        }
    }

    // MARK: - Streams

    /// Opens a stream on an established connection to the backend. Returns nil if no connection has capacity.
    ///
    /// - Parameter reportsConnected: Whether the engine reports a `connected` completion for the stream.
    mutating func openBackendStream(
        to backend: CompiledBackend, _ demand: StreamDemand, for request: UnsafeMutablePointer<Request>,
        reportsConnected: Bool = false
    ) -> ConnectionSlot? {
        let limit: Instant = request.pointee.acceptsIdleHTTP2Connection ? .zero : now - options.timings.safeIdleTime
        while let slot = http2Pool.takeConnection(to: backend.runtimeID, idleSince: limit, from: backendConnections) {
            closeBackendConnection(slot)
        }
        var index = 0
        while let connectionSlot = http2Pool.connection(index, to: backend.runtimeID) {
            // A firewall that has forgotten one connection has probably forgotten the others too.
            if backend.counters.pointee.isConnectionValid(
                idleSince: backendConnections[connectionSlot].pointee.idleSince),
                hasStreamCapacity(connectionSlot, for: demand)
            {
                guard let slot = backendConnections.insert(BackendConnection(to: backend, isStream: true)) else {
                    return nil
                }
                backendConnections[slot].pointee.demand = demand
                openBackendStream(slot, on: connectionSlot, reportsConnected: reportsConnected)
                return slot
            }
            index += 1
        }
        return nil
    }

    private func hasStreamCapacity(_ connectionSlot: ConnectionSlot, for demand: StreamDemand) -> Bool {
        let limit = engine.streamLimit(connectionSlot, forRequestWithBody: demand != .headOnly)
        return backendConnections[connectionSlot].pointee.openStreams < (demand == .exclusive ? min(limit, 1) : limit)
    }

    private mutating func openBackendStream(
        _ slot: ConnectionSlot, on connectionSlot: ConnectionSlot, reportsConnected: Bool
    ) {
        let connection = backendConnections[connectionSlot]
        backendConnections[slot].pointee.parent = connectionSlot
        connection.pointee.openStreams += 1
        counters.pointee.backendStreams.change(by: 1)
        if backendConnections[slot].pointee.demand == .exclusive {
            http2Pool.remove(connectionSlot, of: connection.pointee.backendID)
        }
        if connection.pointee.timer != .ping {
            setTimer(.ping, backend: connectionSlot, connection.pointee.http2.pingInterval)
        }
        engine.openStream(slot, on: connectionSlot, reportsConnected: reportsConnected)
    }

    /// Opens a stream to a backend. If no connection has capacity, the stream waits for one that is being opened.
    /// Returns nil if the limit on backend connections is reached.
    mutating func dialStream(
        _ backend: CompiledBackend, _ timeouts: UpstreamTimeouts, for request: UnsafeMutablePointer<Request>
    ) throws(SystemError) -> ConnectionSlot? {
        var stream = BackendConnection(to: backend, isStream: true)
        stream.demand = StreamDemand(request)
        if let slot = openBackendStream(to: backend, stream.demand, for: request, reportsConnected: true) {
            return slot
        }
        if stream.demand == .exclusive || http2Pool.connecting(backend.runtimeID) == .none {
            var connection = BackendConnection(parentOf: stream)
            connection.allowsHTTP1 = backend.version == .auto
            (connection.connectTimeout, connection.keepAlive) = (timeouts.connect, timeouts.keepAlive)
            connection.http2 = request.pointee.upstream?.pointee.http2 ?? .standard
            guard let connectionSlot = try dialHTTP2Connection(connection) else { return nil }
            // An exclusive stream does not queue, where the streams behind it would wait for its connection too.
            if stream.demand == .exclusive {
                stream.partner = connectionSlot
            } else {
                http2Pool.markConnecting(connectionSlot, to: backend.runtimeID)
            }
        }
        guard let slot = backendConnections.insert(stream) else { return nil }
        if stream.demand == .exclusive {
            backendConnections[stream.partner].pointee.partner = slot
        } else {
            http2Pool.enqueueStream(slot, in: backendConnections)
        }
        return slot
    }

    /// Separates an exclusive stream from the connection that is being opened for it. Takes either of the two, and
    /// returns the other one if there is one.
    @discardableResult
    private func takePartner(of connection: UnsafeMutablePointer<BackendConnection>) -> ConnectionSlot? {
        let partner = connection.pointee.partner
        if partner == .none { return nil }
        connection.pointee.partner = .none
        backendConnections[partner].pointee.partner = .none
        return partner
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
        let (connectionSlot, wasExclusive) = (stream.pointee.parent, stream.pointee.demand == .exclusive)
        let wasPrivate = stream.pointee.isPrivate
        takePartner(of: stream)
        backendConnections.remove(slot)
        if connectionSlot == .none { return }
        let connection = backendConnections[connectionSlot]
        connection.pointee.openStreams -= 1
        counters.pointee.backendStreams.change(by: -1)
        guard connection.pointee.openStreams == 0, connection.pointee.state == .http2 else { return }
        connection.pointee.lastStreamEnd = now
        saveTLSSession(connectionSlot, connection)
        guard connection.pointee.keepAlive > .zero, connectionBudget.canKeepIdle, !wasPrivate,
            !wasExclusive || idlePool.isCurrentHTTP2Backend(connection)
        else { return closeHTTP2Backend(connectionSlot, connection) }
        if wasExclusive { http2Pool.add(connectionSlot, to: connection.pointee.backendID) }
        setTimer(.idle, backend: connectionSlot, connection.pointee.keepAlive)
    }

    // MARK: - Connections

    /// Starts opening an HTTP/2 connection. Returns nil if the limit on backend connections is reached.
    private mutating func dialHTTP2Connection(_ connection: BackendConnection) throws(SystemError) -> ConnectionSlot? {
        guard connectionBudget.canOpen, let slot = backendConnections.insert(connection) else { return nil }
        do throws(SystemError) { try engine.connect(slot, to: connection.address, from: nil) } catch {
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
            maxHeadBytes: tables.current.pointee.clients.responseHeadLimits.bytes, settings: connection.http2)
        backendConnections[slot].pointee.openedAt = now
        counters.pointee.backendConnects.increase()
        counters.pointee.backendConnections.change(by: 1)
        // Let the HTTP/2 connection time out slightly later than the streams that are queued for it, whose own timers
        // report the failure in more detail.
        setTimer(.connect, backend: slot, connection.connectTimeout + .milliseconds(100))
        return slot
    }

    /// Handles an established connection: opens the waiting streams on it, or falls back if the backend chose HTTP/1.1.
    mutating func handleHTTP2BackendConnected(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        let backend = connection.pointee.backendID
        guard engine.isHTTP2Connection(slot) else { return fallBackToHTTP1(slot, connection) }
        if connection.pointee.partner != .none, !hasStreamCapacity(slot, for: .exclusive) {
            return handleHTTP2ConnectFailed(slot, ECONNREFUSED)
        }
        connection.pointee.isEstablished = true
        connection.pointee.idleSince = now
        connection.pointee.lastStreamEnd = now
        if case .tcp = connection.pointee.address {
            DeadPeerDetection.enableKeepAlive(on: engine.descriptor(slot), connection.pointee.http2)
        }
        http2Pool.add(slot, to: backend)
        setTimer(.idle, backend: slot, connection.pointee.keepAlive)
        if let stream = takePartner(of: connection) {
            openBackendStream(stream, on: slot, reportsConnected: false)
            return handleBackendConnected(stream)
        }
        while http2Pool.queuedStreams(backend) > 0 {
            let queuedStream = http2Pool.firstQueuedStream(backend)
            guard hasStreamCapacity(slot, for: backendConnections[queuedStream].pointee.demand) else {
                return dialAdditionalConnection(connection.pointee)
            }
            http2Pool.removeQueuedStream(queuedStream, in: backendConnections)
            openBackendStream(queuedStream, on: slot, reportsConnected: false)
            handleBackendConnected(queuedStream)
        }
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
            next.http2 = full.http2
            guard let slot = try dialHTTP2Connection(next) else {
                return failQueuedStreams(full.backendID, ENOBUFS, nil)
            }
            http2Pool.markConnecting(slot, to: full.backendID)
        } catch { failQueuedStreams(full.backendID, error.code, nil) }
    }

    /// Handles a backend that chose HTTP/1.1 through ALPN. Waiting requests start over on ordinary connections, while
    /// waiting hedges fail.
    private mutating func fallBackToHTTP1(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
    {
        let (backend, exclusiveStream) = (connection.pointee.backendID, takePartner(of: connection))
        http2Pool.remove(slot, of: backend)
        http2Pool.recordHTTP1Fallback(backend, at: now)
        closeBackendConnection(slot)
        if let exclusiveStream { restartWithoutHTTP2(exclusiveStream) }
        for _ in 0..<http2Pool.queuedStreams(backend) {
            guard let queuedStream = http2Pool.dequeueStream(backend, in: backendConnections) else { return }
            restartWithoutHTTP2(queuedStream)
        }
    }

    private mutating func restartWithoutHTTP2(_ waitingStream: ConnectionSlot) {
        switch backendConnections[waitingStream].pointee.state {
        case .connectingHedge: handleHedgeFailed(waitingStream, nil)
        case .connecting, .serving, .idle, .quarantined, .reserved, .hedging, .http2, .closed:
            let request = requests[backendConnections[waitingStream].pointee.request]
            request.pointee.attempts.count -= 1
            request.pointee.attempts.retryCost = .none
            handleEvent(.connectFailed, request)
        }
    }

    mutating func handleHTTP2ConnectFailed(_ slot: ConnectionSlot, _ code: Int32) {
        let (backend, tlsError) = (backendConnections[slot].pointee.backendID, engine.backendTLSError(slot))
        let (hasQueue, exclusiveStream) = (
            http2Pool.connecting(backend) == slot, takePartner(of: backendConnections[slot])
        )
        http2Pool.remove(slot, of: backend)
        closeBackendConnection(slot)
        if let exclusiveStream { dispatchConnectFailure(exclusiveStream, code, tlsError) }
        if hasQueue { failQueuedStreams(backend, code, tlsError) }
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
        let connection = backendConnections[slot]
        if connection.pointee.state == .http2 { return handleHTTP2BackendClosed(slot) }
        // A tunnel whose backend has half-closed is no longer read, so no receive would report the error.
        if connection.pointee.state == .serving, requests[connection.pointee.request].pointee.exchange.backendEnded {
            abortTunnel(requests[connection.pointee.request], .backendReset)
        }
    }

    /// Handles an HTTP/2 connection that the backend closed or on which a send failed. The engine reports the loss of
    /// each stream separately.
    mutating func handleHTTP2BackendClosed(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        if connection.pointee.state == .http2, !connection.pointee.isEstablished {
            return handleHTTP2ConnectFailed(slot, ECONNRESET)
        }
        closeHTTP2Backend(slot, connection)
    }

    /// Handles an HTTP/2 connection that has become unusable, because the backend sent GOAWAY or does not speak HTTP/2.
    mutating func handleHTTP2BackendFinished(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        if connection.pointee.state == .http2, !connection.pointee.isEstablished {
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
        case .none, .delivery, .perTry, .responseHead, .uploadEnd, .responseBody, .splice, .quarantine: break
        }
    }

    /// Sends a PING on a connection that has open streams but was silent for a whole interval. If there is no reply,
    /// the connection gets no new streams. The others keep their own timeouts, because the backend may only be busy.
    private mutating func handlePingTimer(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
    {
        let (isSilent, settings) = (!engine.takeHasReceivedFrame(slot), connection.pointee.http2)
        let isRetransmitting = DeadPeerDetection.limitRetransmissions(
            on: engine.descriptor(slot), to: isSilent ? settings.pingTimeout : .zero)
        if isSilent, connection.pointee.isPingPending || isRetransmitting { engine.retireConnection(slot) }
        connection.pointee.isPingPending = isSilent && !connection.pointee.isPingPending && engine.ping(slot)
        setTimer(.ping, backend: slot, connection.pointee.isPingPending ? settings.pingTimeout : settings.pingInterval)
    }

    /// Stops using HTTP/2 connections whose backend has left the routing table. Each one closes after its last stream.
    mutating func drainObsoleteHTTP2Connections() {
        while let slot = http2Pool.takeObsolete(from: backendConnections, accordingTo: idlePool) {
            backendConnections[slot].pointee.keepAlive = .zero
            if backendConnections[slot].pointee.openStreams == 0 { closeBackendConnection(slot) }
        }
    }
}
