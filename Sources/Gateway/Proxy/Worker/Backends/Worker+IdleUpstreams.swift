import Posix

/// Connections to backends between two exchanges: which are kept, for how long, and which one is used again.
///
/// What a backend says beyond the end of a response would answer somebody else's request. So a connection is used again only
/// when nothing has come on it since, and a backend that was caught at it gets one request a connection for a while.
extension Worker where E: ~Copyable {
    /// A backend that speaks so long after a response says that it closes the connection (408), and is not to blame.
    private static var surplusTime: Nanoseconds { .seconds(3) }

    /// A connection to the backend that can take a request now; nil when there is none.
    mutating func takeIdle(_ backend: BackendSlot, for request: UnsafeMutablePointer<Request>) -> Slot? {
        if speaksHTTP2(backend, to: request) { return openStream(to: backend) }
        guard let slot = pool.take(backend, from: upstreams, at: now) else { return nil }
        engine.resume(slot)
        return slot
    }

    /// Something had come on the connection before it was used again, so the request was not sent.
    mutating func notResumed(_ slot: Slot) {
        let upstream = upstreams[slot]
        switch upstream.pointee.state {
        case .serving:
            let request = requests[upstream.pointee.request]
            request.pointee.attempt.upstream = .none
            // What has come says more, and closes it.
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

    /// Keeps a connection whose exchange has come to its end. After a response that has no body whatever its head says, many
    /// backends send one nevertheless: such a connection rests before it can be used again.
    mutating func keepIdle(_ slot: Slot, for keepAlive: Nanoseconds) {
        let upstream = upstreams[slot]
        upstream.pointee.request = .none
        upstream.pointee.idleSince = now
        upstream.pointee.keepAlive = min(keepAlive, upstream.pointee.announcedKeepAlive)
        if upstream.pointee.isBodiless, !isDraining { return rest(slot, upstream) }
        // Brings the end of the connection, or bytes that nobody asked for; either closes it.
        if putIdle(slot, upstream) { engine.receive(slot, limit: Scratch.headCapacity) }
    }

    private mutating func rest(_ slot: Slot, _ upstream: UnsafeMutablePointer<UpstreamConnection>) {
        upstream.pointee.state = .resting
        upstream.pointee.request = .none
        setTimer(.rest, upstream: slot, options.pauses.rest)
        engine.receive(slot, limit: Scratch.headCapacity)
    }

    /// False when it was closed instead.
    @discardableResult
    mutating func putIdle(_ slot: Slot, _ upstream: UnsafeMutablePointer<UpstreamConnection>) -> Bool {
        guard !isDraining, upstream.pointee.keepAlive > .zero, pool.put(slot, into: upstreams, at: now) else {
            closeUpstream(slot)
            return false
        }
        upstream.pointee.state = .idle
        setTimer(.idle, upstream: slot, upstream.pointee.keepAlive)
        return true
    }

    /// Closes a connection that nobody uses.
    mutating func closeIdle(_ slot: Slot) {
        if upstreams[slot].pointee.state == .idle { pool.remove(slot, from: upstreams) }
        closeUpstream(slot)
    }

    /// Bytes that nobody asked for. Those that come in the time for which a connection rests are expected.
    mutating func receivedWhileIdle(_ slot: Slot) {
        let upstream = upstreams[slot]
        let isExpected = upstream.pointee.state == .resting && upstream.pointee.isBodiless
        if !isExpected, now - upstream.pointee.idleSince < Worker.surplusTime { noteSurplus(upstream) }
        closeIdle(slot)
    }

    /// What does not even begin like a response can be the rest of an answer to somebody else, if the connection had one
    /// before. Then the request goes to a new connection.
    mutating func refuseResponse(
        _ fault: HTTPFault, _ upstream: UnsafeMutablePointer<UpstreamConnection>,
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

    /// The backend has sent more than a response.
    @inline(never)
    mutating func noteSurplus(_ upstream: UnsafeMutablePointer<UpstreamConnection>) {
        guard pool.distrust(upstream, at: now) else { return }
        Log.warning(
            "proxy: \(upstream.pointee.address) sends more than a response: look at its Content-Length, and at bodies for HEAD, "
                + "204 and 304. For \(Int(UpstreamPool.distrustTime.seconds) / 60) minutes it gets one request a connection."
        )
    }
}

extension TransportEngine where Base: ~Copyable {
    @inline(__always)
    mutating func resume(_ slot: Slot) { base.resume(slot) }

    func isMute(_ slot: Slot) -> Bool { base.isMute(slot) }

    @inline(__always)
    mutating func watch(_ slot: Slot) { base.watch(slot) }
}
