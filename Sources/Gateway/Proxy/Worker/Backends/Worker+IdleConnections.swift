import Posix

/// Pooling and reuse of idle backend connections.
///
/// Data that a backend sends beyond the end of a response would be taken for the response to another client's request.
/// A connection is therefore reused only if nothing has arrived on it since, and a backend that sends excess data gets
/// one request per connection for a while.
extension Worker where E: ~Copyable {
    /// Data that arrives within this time after a response counts as excess data. Later data is the backend announcing
    /// an idle close (408), which is not a fault.
    private static var surplusTime: Nanoseconds { .seconds(3) }

    /// Returns an idle connection to the backend or a new stream on an open HTTP/2 connection, or nil if neither is
    /// available.
    mutating func takeIdle(_ backend: BackendSlot, for request: UnsafeMutablePointer<Request>) -> ConnectionSlot? {
        if speaksHTTP2(backend, to: request) { return openStream(to: backend) }
        guard let slot = pool.take(backend, from: upstreams, at: now) else { return nil }
        engine.resume(slot)
        return slot
    }

    /// Handles a pooled connection on which unsolicited input arrived before reuse. The request was not sent, so it is
    /// retried on a new connection.
    mutating func notResumed(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        switch upstream.pointee.state {
        case .serving:
            let request = requests[upstream.pointee.request]
            request.pointee.attempt.upstream = .none
            // Read the input before closing the connection, to find out whether it is excess data or just an EOF.
            rest(slot, upstream)
            upstream.pointee.keepAlive = .zero
            if secondStandsIn(request) { return }
            request.pointee.needsFreshConnection = true
            request.pointee.attempts -= 1
            request.pointee.retryCost = .none
            report(.upstreamEnd(.unsent), request)
        case .racing: secondFailed(slot, nil)
        case .nodeFetch: nodeFetchLost(slot)
        case .connecting, .connectingSecond, .mirroring, .asking, .idle, .resting, .carrying, .closed: break
        }
    }

    /// Retains a connection for reuse after its exchange has ended. Many backends wrongly send a body with a response
    /// that must not have one, so after such a response the connection is quarantined first.
    mutating func keepIdle(_ slot: ConnectionSlot, for keepAlive: Nanoseconds) {
        let upstream = upstreams[slot]
        upstream.pointee.request = .none
        upstream.pointee.idleSince = now
        upstream.pointee.keepAlive = min(keepAlive, upstream.pointee.announcedKeepAlive)
        if upstream.pointee.isBodiless, !isDraining { return rest(slot, upstream) }
        // This receive detects an EOF or unsolicited data, either of which closes the connection.
        if putIdle(slot, upstream) { engine.receive(slot, limit: ScratchBuffer.headCapacity) }
    }

    private mutating func rest(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) {
        upstream.pointee.state = .resting
        upstream.pointee.request = .none
        setTimer(.rest, upstream: slot, options.pauses.rest)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
    }

    /// Adds the connection to the idle pool. If it cannot be pooled, closes it and returns false.
    @discardableResult
    mutating func putIdle(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) -> Bool {
        guard !isDraining, upstream.pointee.keepAlive > .zero, pool.put(slot, into: upstreams, at: now) else {
            closeUpstream(slot)
            return false
        }
        upstream.pointee.state = .idle
        setTimer(.idle, upstream: slot, upstream.pointee.keepAlive)
        return true
    }

    mutating func closeIdle(_ slot: ConnectionSlot) {
        if upstreams[slot].pointee.state == .idle { pool.remove(slot, from: upstreams) }
        closeUpstream(slot)
    }

    /// Closes an idle connection on which unsolicited data arrived. The backend is not penalized for data during the
    /// quarantine after a bodiless response.
    mutating func receivedWhileIdle(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        let isExpected = upstream.pointee.state == .resting && upstream.pointee.isBodiless
        if !isExpected, now - upstream.pointee.idleSince < Worker.surplusTime { noteSurplus(upstream) }
        closeIdle(slot)
    }

    /// Handles a response head that cannot be parsed. On a reused connection, an invalid status line may be left over
    /// from the previous response, so the request is retried on a new connection.
    mutating func refuseResponse(
        _ fault: HTTPError, _ upstream: UnsafeMutablePointer<BackendConnection>,
        _ request: UnsafeMutablePointer<Request>
    ) {
        guard fault == .invalidStatusLine || fault == .invalidVersion, upstream.pointee.isReused,
            request.pointee.exchange.mayTryAgain
        else { return refuseResponse(fault, request) }
        noteSurplus(upstream)
        if secondStandsIn(request) { return }
        request.pointee.needsFreshConnection = true
        request.pointee.attempts -= 1
        request.pointee.retryCost = .due
        report(.tryAgain(.backendFaulty(fault)), request)
    }

    /// Disables connection reuse for a backend that sent data beyond the end of a response, and logs a warning.
    @inline(never)
    mutating func noteSurplus(_ upstream: UnsafeMutablePointer<BackendConnection>) {
        guard pool.distrust(upstream, at: now) else { return }
        Log.warning(
            "proxy: \(upstream.pointee.address) sent excess data; check its Content-Length and bodies for HEAD, "
                + "204 and 304. Reuse is off for \(Int(IdleConnectionPool.distrustTime.seconds) / 60) minutes."
        )
    }
}

extension TLSLayer where Base: ~Copyable {
    @inline(__always)
    mutating func resume(_ slot: ConnectionSlot) { base.resume(slot) }

    func isMute(_ slot: ConnectionSlot) -> Bool { base.isMute(slot) }

    @inline(__always)
    mutating func watch(_ slot: ConnectionSlot) { base.watch(slot) }
}
