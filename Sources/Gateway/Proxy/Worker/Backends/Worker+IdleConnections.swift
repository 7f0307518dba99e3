import HTTP
import Model
import Posix

/// Pooling and reuse of idle backend connections.
///
/// Data that a backend sends beyond the end of a response would be taken for the response to another client's request.
/// A connection is therefore reused only if nothing has arrived on it since, and a backend that sends excess data gets
/// one request per connection for a while.
extension Worker where E: ~Copyable {
    /// Data that a backend sends on an idle connection within this time after a response counts as a fault that
    /// disables connection reuse. Later data is the backend announcing an idle close (408), which is not a fault.
    private static var excessDataWindow: Nanoseconds { .seconds(3) }

    /// Returns an idle connection to the backend or a new stream on an open HTTP/2 connection, or nil if neither is
    /// available.
    mutating func takePooledConnection(_ backend: CompiledBackend, for request: UnsafeMutablePointer<Request>)
        -> ConnectionSlot?
    {
        if request.pointee.sharing != .shared { return takePrivateConnection(for: request) }
        if usesHTTP2(backend, for: request) {
            return openBackendStream(to: backend, StreamDemand(request), for: request)
        }
        guard sourceAddress(of: request, to: backend) == nil,
            let slot = idlePool.take(backend, forAuth: request.pointee.isForwardAuth, from: backendConnections, at: now)
        else { return nil }
        let idleSince = backendConnections[slot].pointee.idleSince
        guard request.pointee.isRetryable || now < idleSince + options.timings.safeIdleTime,
            backend.counters.pointee.isConnectionValid(idleSince: idleSince)
        else {
            closeBackendConnection(slot)
            return nil
        }
        engine.markReused(slot)
        return slot
    }

    /// Handles a pooled connection on which unsolicited input arrived before reuse. The request was not sent, so it is
    /// retried on a new connection.
    mutating func handleReuseFailed(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        switch connection.pointee.state {
        case .serving:
            let request = requests[connection.pointee.request]
            request.pointee.attempts.current.connection = .none
            // Read the unsolicited input before closing the backend connection, to find out whether the backend sent
            // data beyond its last response or just closed.
            quarantineConnection(slot, connection)
            connection.pointee.keepAlive = .zero
            if failOverToHedge(request) { return }
            request.pointee.attempts.recordStaleConnection(cost: .none)
            handleEvent(.backendEOF(.unsent), request)
        case .hedging: handleHedgeFailed(slot, nil)
        case .connecting, .connectingHedge, .idle, .quarantined, .reserved, .http2, .closed: break
        }
    }

    /// Pools a backend connection for reuse after its exchange has ended. Many backends wrongly send a body with a
    /// response that must not have one, so after such a response the connection is first withheld for a short time.
    mutating func recycleConnection(_ slot: ConnectionSlot, for keepAlive: Nanoseconds) {
        let connection = backendConnections[slot]
        connection.pointee.request = .none
        connection.pointee.idleSince = now
        connection.pointee.keepAlive = min(keepAlive, connection.pointee.announcedKeepAlive)
        if connection.pointee.isBodiless, !drain.isActive { return quarantineConnection(slot, connection) }
        // Keep a receive pending on the idle backend connection to detect an EOF or unsolicited data, either of which
        // closes it.
        if addToIdlePool(slot, connection) { engine.receive(slot, limit: ReceiveBufferLayout.headCapacity) }
    }

    private mutating func quarantineConnection(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>
    ) {
        connection.pointee.state = .quarantined
        connection.pointee.request = .none
        setTimer(.quarantine, backend: slot, options.timings.quarantine)
        engine.receive(slot, limit: ReceiveBufferLayout.headCapacity)
    }

    /// Adds the connection to the idle pool. If it cannot be pooled, closes it and returns false.
    @discardableResult
    mutating func addToIdlePool(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>) -> Bool {
        guard !drain.isActive, !connection.pointee.isFromVirtualAddress, connection.pointee.keepAlive > .zero,
            connectionBudget.canKeepIdle,
            idlePool.put(slot, into: backendConnections, at: now)
        else {
            closeBackendConnection(slot)
            return false
        }
        connection.pointee.state = .idle
        setTimer(.idle, backend: slot, connection.pointee.keepAlive)
        return true
    }

    mutating func closeIdleConnection(_ slot: ConnectionSlot) {
        if backendConnections[slot].pointee.state == .idle { idlePool.remove(slot, from: backendConnections) }
        closeBackendConnection(slot)
    }

    /// Closes an idle backend connection on which unsolicited data arrived. Reuse of the backend's other connections is
    /// not disabled if the data follows right after a response that must not have a body.
    mutating func handleDataWhileIdle(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        let isExpected = connection.pointee.state != .idle && connection.pointee.isBodiless
        if !isExpected, now - connection.pointee.idleSince < Worker.excessDataWindow { recordExcessData(connection) }
        closeIdleConnection(slot)
    }

    /// Handles a response head that cannot be parsed. On a reused connection, an invalid status line may be left over
    /// from the previous response, so the request is retried on a new connection.
    mutating func handleInvalidResponseHead(
        _ error: HTTPError, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ request: UnsafeMutablePointer<Request>
    ) {
        guard error == .invalidStatusLine || error == .invalidVersion, connection.pointee.isReused,
            request.pointee.exchange.canRetrySafely
        else { return rejectInvalidResponse(error, request) }
        recordExcessData(connection)
        if failOverToHedge(request) { return }
        let cost: Attempts.RetryCost = request.pointee.attempts.recordLostConnection(wasReused: true, at: now)
        request.pointee.attempts.recordStaleConnection(cost: cost)
        handleEvent(.retry(.malformedResponse(error)), request)
    }

    /// Disables connection reuse for a backend that sent data beyond the end of a response, and logs a warning.
    @inline(never)
    mutating func recordExcessData(_ connection: UnsafeMutablePointer<BackendConnection>) {
        guard idlePool.disableReuse(connection, at: now) else { return }
        Log.warning(
            "proxy: \(connection.pointee.address) sent excess data; check its Content-Length and bodies for HEAD, "
                + "204 and 304. Reuse is off for \(Int(IdleConnectionPool.reusePenalty.seconds) / 60) minutes."
        )
    }
}
