import Glibc
import Posix
import TLS

/// Backends that speak HTTP/2. A few connections carry all requests to one of them; here is what holds these together. To the rest
/// of the worker the stream of a request is a connection of its own.
extension Worker where E: ~Copyable {
    /// For which a connection with requests under way may be silent before it is asked whether it is still there.
    private static var longestSilence: Nanoseconds { .seconds(10) }

    /// Whether a request goes to the backend over HTTP/2, as far as that is known. A change of protocols needs HTTP/1.1.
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

    // Streams.

    /// A stream on a connection that has room; nil when there is none.
    /// - Parameter isTold: the engine says `connected`.
    mutating func openStream(to backend: BackendSlot, isTold: Bool = false) -> Slot? {
        var index = 0
        while let connection = streamPool.connection(index, to: backend.runtimeID) {
            if hasRoom(connection) {
                guard let slot = upstreams.insert(UpstreamConnection(to: backend, isStream: true)) else { return nil }
                openStream(slot, on: connection, isTold: isTold)
                return slot
            }
            index += 1
        }
        return nil
    }

    private func hasRoom(_ connection: Slot) -> Bool {
        upstreams[connection].pointee.streams < engine.streamLimit(connection)
    }

    private mutating func openStream(_ slot: Slot, on connection: Slot, isTold: Bool) {
        let carrier = upstreams[connection]
        upstreams[slot].pointee.carrier = connection
        carrier.pointee.streams += 1
        counters.pointee.upstreamStreams.change(by: 1)
        if carrier.pointee.timer != .silence {
            setTimer(.silence, upstream: connection, Worker.longestSilence)
        }
        engine.openStream(slot, on: connection, isTold: isTold)
    }

    /// Begins a stream to a backend, and a connection for it unless one has room or is being made; nil when there are as many
    /// connections as there may be.
    mutating func dialStream(
        _ backend: BackendSlot, _ timeout: Nanoseconds, for request: UnsafeMutablePointer<Request>
    ) throws(SystemError) -> Slot? {
        let keepAlive = (request.pointee.route?.pointee.timeouts ?? .standard).keepAlive
        var stream = openStream(to: backend, isTold: true)
        if stream == nil { stream = try awaitSession(backend, timeout, keepAlive) }
        guard let slot = stream else { return nil }
        upstreams[slot].pointee.request = request.pointee.slot
        setTimer(.connect, upstream: slot, timeout)
        return slot
    }

    /// A stream that waits for a connection.
    private mutating func awaitSession(
        _ backend: BackendSlot, _ timeout: Nanoseconds, _ keepAlive: Nanoseconds
    ) throws(SystemError) -> Slot? {
        let stream = UpstreamConnection(to: backend, isStream: true)
        if streamPool.dialled(backend.runtimeID) == .none {
            var carrier = UpstreamConnection(carrying: stream)
            (carrier.isChoice, carrier.connectTime, carrier.keepAlive) = (backend.version == .auto, timeout, keepAlive)
            guard try dialSession(carrier) else { return nil }
        }
        guard let slot = upstreams.insert(stream) else { return nil }
        streamPool.wait(slot, in: upstreams)
        return slot
    }

    /// The answer is complete.
    mutating func finishStream(_ slot: Slot, _ stream: UnsafeMutablePointer<UpstreamConnection>) {
        if engine.endStream(slot) { return closeUpstream(slot) }
        stream.pointee.state = .resting
        stream.pointee.request = .none
        setTimer(.rest, upstream: slot, options.pauses.rest)
    }

    /// Of a stream that is over, or that never had a connection.
    mutating func leaveSession(_ slot: Slot, _ stream: UnsafeMutablePointer<UpstreamConnection>) {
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

    // Connections.

    /// Begins a connection for streams; false when there are as many as there may be.
    private mutating func dialSession(_ carrier: UpstreamConnection) throws(SystemError) -> Bool {
        guard hasRoomForConnection, let slot = upstreams.insert(carrier) else { return false }
        do throws(SystemError) { try engine.connect(slot, to: carrier.address) } catch {
            upstreams.remove(slot)
            throw error
        }
        if let security = carrier.security {
            engine.secure(
                slot, dialling: Unmanaged<TLSClient>.fromOpaque(security).takeUnretainedValue(), at: carrier.address,
                after: .empty, resuming: pool.session(of: carrier), offering: carrier.isChoice ? .both : .http2)
        }
        engine.carry(
            dialled: slot, isChoice: carrier.isChoice, headBytes: tables.current.pointee.clients.responseHead.bytes)
        streamPool.dial(slot, to: carrier.backendID)
        counters.pointee.upstreamConnects.increase()
        counters.pointee.upstreamConnections.change(by: 1)
        // Those who wait for it have their own time, and learn more.
        setTimer(.connect, upstream: slot, carrier.connectTime + .milliseconds(100))
        return true
    }

    /// The backend takes streams, or has chosen HTTP/1.1.
    mutating func sessionConnected(_ slot: Slot) {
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
        // Its backend may have changed meanwhile.
        endForeignSessions()
    }

    /// The connection is full, and others still wait.
    private mutating func dialAnother(_ full: UpstreamConnection) {
        if streamPool.dialled(full.backendID) != .none { return }
        // One that takes no streams at all would be followed by others for ever.
        if full.streams == 0 { return failWaiting(full.backendID, ECONNREFUSED, nil) }
        do throws(SystemError) {
            var next = UpstreamConnection(carrying: full)
            (next.isChoice, next.connectTime, next.keepAlive) = (full.isChoice, full.connectTime, full.keepAlive)
            if try !dialSession(next) { failWaiting(full.backendID, ENOBUFS, nil) }
        } catch { failWaiting(full.backendID, error.code, nil) }
    }

    /// The backend chose HTTP/1.1: those who waited for streams open ordinary connections.
    private mutating func serveHTTP1(_ slot: Slot, _ carrier: UnsafeMutablePointer<UpstreamConnection>) {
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

    /// No connection came about.
    mutating func sessionFailed(_ slot: Slot, _ code: Int32) {
        let (backend, fault) = (upstreams[slot].pointee.backendID, engine.serverFault(slot))
        streamPool.remove(slot, of: backend)
        closeUpstream(slot)
        failWaiting(backend, code, fault)
    }

    /// Whoever then waits anew does so for another connection.
    private mutating func failWaiting(_ backend: UInt32, _ code: Int32, _ fault: ServerFault?) {
        for _ in 0..<streamPool.waiting(backend) {
            guard let waiting = streamPool.callNext(backend, in: upstreams) else { return }
            connectFailed(waiting, code, fault)
        }
    }

    /// A reset; one of HTTP/1.1 is told by the receive that is under way.
    mutating func sessionLost(_ slot: Slot) {
        if upstreams[slot].pointee.state == .carrying { sessionEnded(slot) }
    }

    /// The backend has closed the connection, or nothing can be sent on it. Its streams are told by themselves.
    mutating func sessionEnded(_ slot: Slot) {
        let carrier = upstreams[slot]
        if streamPool.dialled(carrier.pointee.backendID) == slot { return sessionFailed(slot, ECONNRESET) }
        endSession(slot, carrier)
    }

    /// The connection is of no more use: the backend said farewell, or does not speak HTTP/2.
    mutating func sessionFinished(_ slot: Slot) {
        let carrier = upstreams[slot]
        if streamPool.dialled(carrier.pointee.backendID) == slot { return sessionFailed(slot, EPROTONOSUPPORT) }
        endSession(slot, carrier)
    }

    private mutating func endSession(_ slot: Slot, _ carrier: UnsafeMutablePointer<UpstreamConnection>) {
        guard carrier.pointee.state == .carrying else { return }
        streamPool.remove(slot, of: carrier.pointee.backendID)
        closeUpstream(slot)
    }

    mutating func sessionTimeout(_ slot: Slot, _ timer: UpstreamConnection.Timer) {
        switch timer {
        case .connect: sessionFailed(slot, ETIMEDOUT)
        case .idle: endSession(slot, upstreams[slot])
        case .silence: sessionSilent(slot, upstreams[slot])
        case .none, .tryHead, .responseHead, .responseBody, .splice, .rest: break
        }
    }

    /// Nothing was heard for a while, although requests are under way.
    private mutating func sessionSilent(_ slot: Slot, _ carrier: UnsafeMutablePointer<UpstreamConnection>) {
        if !engine.wasHeard(slot) {
            if carrier.pointee.isAsked { return endSession(slot, carrier) }
            carrier.pointee.isAsked = engine.ping(slot)
        } else {
            carrier.pointee.isAsked = false
        }
        setTimer(.silence, upstream: slot, Worker.longestSilence)
    }

    /// Connections that lead to no backend of the present table get no more streams.
    mutating func endForeignSessions() {
        while let slot = streamPool.takeForeign(from: upstreams, unlike: pool) {
            upstreams[slot].pointee.keepAlive = .zero
            if upstreams[slot].pointee.streams == 0 { closeUpstream(slot) }
        }
    }
}
