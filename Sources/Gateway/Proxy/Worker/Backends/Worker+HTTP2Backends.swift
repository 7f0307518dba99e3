import Glibc
import Posix
import TLS

/// HTTP/2 to backends: manages the few shared connections that carry all requests to a backend. The rest of the worker
/// treats each request's stream as a connection of its own.
extension Worker where E: ~Copyable {
    /// How long an HTTP/2 connection with open streams may be silent before it is checked with a PING.
    private static var longestSilence: Nanoseconds { .seconds(10) }

    /// Whether the request is expected to reach the backend over HTTP/2. If the version is negotiated, a protocol
    /// upgrade uses HTTP/1.1.
    @inline(__always)
    func speaksHTTP2(_ backend: BackendSlot, to request: UnsafeMutablePointer<Request>) -> Bool {
        switch backend.version {
        case .http1: false
        case .http2: true
        case .auto:
            backend.security != nil && !request.pointee.exchange.request.wantsUpgrade
                && streamPool.offersHTTP2(backend.runtimeID, at: now)
        }
    }

    // MARK: - Streams

    /// Opens a stream on an established connection to the backend. Returns nil if no connection has capacity.
    ///
    /// - Parameter reportsConnected: Whether the engine reports a `connected` completion for the stream.
    mutating func openStream(to backend: BackendSlot, isTold: Bool = false) -> ConnectionSlot? {
        var index = 0
        while let connection = streamPool.connection(index, to: backend.runtimeID) {
            if hasRoom(connection) {
                guard let slot = upstreams.insert(BackendConnection(to: backend, isStream: true)) else { return nil }
                openStream(slot, on: connection, isTold: isTold)
                return slot
            }
            index += 1
        }
        return nil
    }

    private func hasRoom(_ connection: ConnectionSlot) -> Bool {
        upstreams[connection].pointee.streams < engine.streamLimit(connection)
    }

    private mutating func openStream(_ slot: ConnectionSlot, on connection: ConnectionSlot, isTold: Bool) {
        let carrier = upstreams[connection]
        upstreams[slot].pointee.carrier = connection
        carrier.pointee.streams += 1
        counters.pointee.upstreamStreams.change(by: 1)
        if carrier.pointee.timer != .silence {
            setTimer(.silence, upstream: connection, Worker.longestSilence)
        }
        engine.openStream(slot, on: connection, isTold: isTold)
    }

    /// Opens a stream to a backend, first connecting if no connection has capacity and none is being opened. Returns
    /// nil if the worker's connection limit is reached.
    mutating func dialStream(
        _ backend: BackendSlot, _ timeout: Nanoseconds, for request: UnsafeMutablePointer<Request>
    ) throws(SystemError) -> ConnectionSlot? {
        let keepAlive = (request.pointee.route?.pointee.timeouts ?? .standard).keepAlive
        var stream = openStream(to: backend, isTold: true)
        if stream == nil { stream = try awaitSession(backend, timeout, keepAlive) }
        guard let slot = stream else { return nil }
        upstreams[slot].pointee.request = request.pointee.slot
        setTimer(.connect, upstream: slot, timeout)
        return slot
    }

    /// Creates a stream that is queued until an HTTP/2 connection is ready, and starts connecting if necessary.
    private mutating func awaitSession(
        _ backend: BackendSlot, _ timeout: Nanoseconds, _ keepAlive: Nanoseconds
    ) throws(SystemError) -> ConnectionSlot? {
        let stream = BackendConnection(to: backend, isStream: true)
        if streamPool.dialled(backend.runtimeID) == .none {
            var carrier = BackendConnection(carrying: stream)
            (carrier.isChoice, carrier.connectTime, carrier.keepAlive) = (backend.version == .auto, timeout, keepAlive)
            guard try dialSession(carrier) else { return nil }
        }
        guard let slot = upstreams.insert(stream) else { return nil }
        streamPool.wait(slot, in: upstreams)
        return slot
    }

    /// Ends a stream whose response is complete. If the backend has not ended its side yet, it gets a short time to do
    /// so before the stream is reset.
    mutating func finishStream(_ slot: ConnectionSlot, _ stream: UnsafeMutablePointer<BackendConnection>) {
        if engine.endStream(slot) { return closeUpstream(slot) }
        stream.pointee.state = .resting
        stream.pointee.request = .none
        setTimer(.rest, upstream: slot, options.pauses.rest)
    }

    /// Frees the slot of a stream that has closed or never got a connection. The last stream of a connection starts its
    /// idle timer.
    mutating func leaveSession(_ slot: ConnectionSlot, _ stream: UnsafeMutablePointer<BackendConnection>) {
        let connection = stream.pointee.carrier
        upstreams.remove(slot)
        if connection == .none { return }
        let carrier = upstreams[connection]
        carrier.pointee.streams -= 1
        counters.pointee.upstreamStreams.change(by: -1)
        guard carrier.pointee.streams == 0, carrier.pointee.state == .carrying else { return }
        keepSession(connection, carrier)
        if carrier.pointee.keepAlive == .zero { return endSession(connection, carrier) }
        setTimer(.idle, upstream: connection, carrier.pointee.keepAlive)
    }

    // MARK: - Connections

    /// Starts opening an HTTP/2 connection. Returns false if the worker's connection limit is reached.
    private mutating func dialSession(_ carrier: BackendConnection) throws(SystemError) -> Bool {
        guard hasRoomForConnection, let slot = upstreams.insert(carrier) else { return false }
        do throws(SystemError) { try engine.connect(slot, to: carrier.address) } catch {
            upstreams.remove(slot)
            throw error
        }
        if let security = carrier.security {
            engine.secure(
                slot, dialling: Unmanaged<TLSClientContext>.fromOpaque(security).takeUnretainedValue(), at: carrier.address,
                after: .empty, resuming: pool.session(of: carrier), offering: carrier.isChoice ? .both : .http2)
        }
        engine.carry(
            dialled: slot, isChoice: carrier.isChoice, headBytes: tables.current.pointee.clients.responseHead.bytes)
        streamPool.dial(slot, to: carrier.backendID)
        counters.pointee.upstreamConnects.increase()
        counters.pointee.upstreamConnections.change(by: 1)
        // Time out slightly later than the queued streams, whose own timers report the failure in more detail.
        setTimer(.connect, upstream: slot, carrier.connectTime + .milliseconds(100))
        return true
    }

    /// Handles an established connection: opens the queued streams on it, or falls back if the backend chose HTTP/1.1.
    mutating func sessionConnected(_ slot: ConnectionSlot) {
        let carrier = upstreams[slot]
        let backend = carrier.pointee.backendID
        guard engine.isCarrier(slot) else { return serveHTTP1(slot, carrier) }
        streamPool.add(slot, to: backend)
        carrier.pointee.timer = .none
        while streamPool.waiting(backend) > 0 {
            guard hasRoom(slot) else { return dialAnother(carrier.pointee) }
            guard let waiting = streamPool.callNext(backend, in: upstreams) else { break }
            openStream(waiting, on: slot, isTold: false)
            upstreamConnected(waiting)
        }
        if carrier.pointee.streams == 0 { setTimer(.idle, upstream: slot, carrier.pointee.keepAlive) }
        // The routing table may have changed while this connection was being opened.
        endForeignSessions()
    }

    /// Opens another HTTP/2 connection because `full` has reached its stream limit while streams are still queued.
    private mutating func dialAnother(_ full: BackendConnection) {
        if streamPool.dialled(full.backendID) != .none { return }
        // If the backend allows no streams at all, opening further connections would loop forever.
        if full.streams == 0 { return failWaiting(full.backendID, ECONNREFUSED, nil) }
        do throws(SystemError) {
            var next = BackendConnection(carrying: full)
            (next.isChoice, next.connectTime, next.keepAlive) = (full.isChoice, full.connectTime, full.keepAlive)
            if try !dialSession(next) { failWaiting(full.backendID, ENOBUFS, nil) }
        } catch { failWaiting(full.backendID, error.code, nil) }
    }

    /// Handles a backend that chose HTTP/1.1 through ALPN. Queued requests start over on ordinary connections, while
    /// queued hedges and subrequests fail.
    private mutating func serveHTTP1(_ slot: ConnectionSlot, _ carrier: UnsafeMutablePointer<BackendConnection>) {
        let backend = carrier.pointee.backendID
        streamPool.remove(slot, of: backend)
        streamPool.noteHTTP1(backend, at: now)
        closeUpstream(slot)
        for _ in 0..<streamPool.waiting(backend) {
            guard let waiting = streamPool.callNext(backend, in: upstreams) else { return }
            switch upstreams[waiting].pointee.state {
            case .connectingSecond: secondFailed(waiting, nil)
            case .mirroring: closeUpstream(waiting)
            case .asking: endQuestion(waiting, .unverifiable)
            case .nodeFetch: endNodeFetch(waiting, .absent)
            case .connecting, .serving, .idle, .resting, .racing, .carrying, .closed:
                let request = requests[upstreams[waiting].pointee.request]
                request.pointee.attempts -= 1
                request.pointee.retryCost = .none
                report(.connectFailed, request)
            }
        }
    }

    mutating func sessionFailed(_ slot: ConnectionSlot, _ code: Int32) {
        let (backend, fault) = (upstreams[slot].pointee.backendID, engine.serverFault(slot))
        streamPool.remove(slot, of: backend)
        closeUpstream(slot)
        failWaiting(backend, code, fault)
    }

    /// Fails the streams that are queued for the backend now. Streams that retries add during this call wait for a new
    /// connection.
    private mutating func failWaiting(_ backend: UInt32, _ code: Int32, _ fault: OutboundTLSFailure?) {
        for _ in 0..<streamPool.waiting(backend) {
            guard let waiting = streamPool.callNext(backend, in: upstreams) else { return }
            connectFailed(waiting, code, fault)
        }
    }

    /// Handles a TCP reset from a backend. Only HTTP/2 needs this, because on HTTP/1.1 the pending receive reports the
    /// reset.
    mutating func sessionLost(_ slot: ConnectionSlot) {
        if upstreams[slot].pointee.state == .carrying { sessionEnded(slot) }
    }

    /// Handles an HTTP/2 connection that the backend closed or on which a send failed. The engine reports the loss of
    /// each stream separately.
    mutating func sessionEnded(_ slot: ConnectionSlot) {
        let carrier = upstreams[slot]
        if streamPool.dialled(carrier.pointee.backendID) == slot { return sessionFailed(slot, ECONNRESET) }
        endSession(slot, carrier)
    }

    /// Handles an HTTP/2 connection that has become unusable, because the backend sent GOAWAY or does not speak HTTP/2.
    mutating func sessionFinished(_ slot: ConnectionSlot) {
        let carrier = upstreams[slot]
        if streamPool.dialled(carrier.pointee.backendID) == slot { return sessionFailed(slot, EPROTONOSUPPORT) }
        endSession(slot, carrier)
    }

    private mutating func endSession(_ slot: ConnectionSlot, _ carrier: UnsafeMutablePointer<BackendConnection>) {
        guard carrier.pointee.state == .carrying else { return }
        streamPool.remove(slot, of: carrier.pointee.backendID)
        closeUpstream(slot)
    }

    mutating func sessionTimeout(_ slot: ConnectionSlot, _ timer: BackendConnection.Timer) {
        switch timer {
        case .connect: sessionFailed(slot, ETIMEDOUT)
        case .idle: endSession(slot, upstreams[slot])
        case .silence: sessionSilent(slot, upstreams[slot])
        case .none, .tryHead, .responseHead, .responseBody, .splice, .rest: break
        }
    }

    /// Sends a PING on a connection that has open streams but was silent for a whole interval. Closes the connection if
    /// the previous PING got no response.
    private mutating func sessionSilent(_ slot: ConnectionSlot, _ carrier: UnsafeMutablePointer<BackendConnection>) {
        if !engine.wasHeard(slot) {
            if carrier.pointee.isAsked { return endSession(slot, carrier) }
            carrier.pointee.isAsked = engine.ping(slot)
        } else {
            carrier.pointee.isAsked = false
        }
        setTimer(.silence, upstream: slot, Worker.longestSilence)
    }

    /// Stops using HTTP/2 connections whose backend has left the routing table. Each one closes after its last stream.
    mutating func endForeignSessions() {
        while let slot = streamPool.takeForeign(from: upstreams, unlike: pool) {
            upstreams[slot].pointee.keepAlive = .zero
            if upstreams[slot].pointee.streams == 0 { closeUpstream(slot) }
        }
    }
}
