import Posix
import Synchronization
import TLS

/// Open connections to backends: what the engine tells of them, and how a request lets go of one.
extension Worker where E: ~Copyable {
    /// The backend closed (`isLost`: reset) the connection, and everything it sent before has been read.
    mutating func upstreamEnded(_ slot: Slot, isLost: Bool) {
        let upstream = upstreams[slot]
        switch upstream.pointee.state {
        case .idle, .resting: closeIdle(slot)
        case .mirroring: closeUpstream(slot)
        case .asking: endQuestion(slot, .unverifiable)
        case .nodeFetch: nodeFetchLost(slot)
        case .carrying: sessionEnded(slot)
        case .serving:
            let request = requests[upstream.pointee.request]
            // Whoever can cut a connection could otherwise pass a part of a body off as all of it.
            let isLost = isLost || (upstream.pointee.body.isUntilClose && engine.isCutOff(slot))
            if !isLost, !upstream.pointee.awaitsHead, upstream.pointee.body.lacksOnlyTrailer {
                // Some servers leave out the line behind the last chunk.
                return report(.responseEnd(isClean: false), request)
            }
            let delivery = delivery(slot, upstream)
            let event: ExchangeEvent = isLost ? .upstreamLost(delivery) : .upstreamEnd(delivery)
            let cost: Request.RetryCost = delivery == .possible ? .due : .none
            if upstream.pointee.hasReplied { return report(event, request) }
            if !upstream.pointee.isReused { noteFailure(failureAtEnd(slot, upstream), of: request) }
            if secondStandsIn(request) { return }
            if upstream.pointee.isReused {
                // Not the backend's fault: the next attempt may go to it again.
                if delivery == .possible, !request.pointee.exchange.request.method.isIdempotent {
                    tellFailure(.closedBeforeReply, of: request, at: request.pointee.attempt.backendIndex)
                }
                request.pointee.needsFreshConnection = true
                request.pointee.attempts -= 1
                request.pointee.retryCost = cost
                report(event, request)
            } else {
                failAttempt(event, request, cost: cost)
            }
        case .racing: secondFailed(slot, upstream.pointee.isReused ? nil : failureAtEnd(slot, upstream))
        case .connecting, .connectingSecond, .closed: break
        }
    }

    /// How far the request got: the kernel knows what was acknowledged.
    private func delivery(_ slot: Slot, _ upstream: UnsafeMutablePointer<UpstreamConnection>) -> Delivery {
        if upstream.pointee.sentBytes == upstream.pointee.sentBytesBefore { return .unsent }
        return engine.acknowledgedBytes(slot) <= upstream.pointee.wireBytesBefore ? .unacknowledged : .possible
    }

    /// The attempt at the present backend failed through a fault of its own: the next one goes elsewhere if it can, unless
    /// the client's session is there.
    mutating func failAttempt(
        _ event: ExchangeEvent, _ request: UnsafeMutablePointer<Request>, cost: Request.RetryCost
    ) {
        let backend = request.pointee.attempt.backendIndex
        let isHome =
            backend >= 0 && backend == request.pointee.stickyBackend
            && request.pointee.route?.pointee.isHome(backend, now) == true
        request.pointee.retryCost = cost
        if !isHome || cost == .paid { request.pointee.tried.insert(backend) }
        report(event, request)
    }

    mutating func upstreamSent(_ slot: Slot) {
        let upstream = upstreams[slot]
        guard upstream.pointee.state == .serving else { return }
        let request = requests[upstream.pointee.request]
        if request.pointee.exchange.isTunnel {
            engine.receive(request.pointee.client, limit: Scratch.capacity)
            return
        }
        awaitResponse(slot, upstream, request)
        continueRequest(request)
    }

    /// The receive that is under way brings the backend's last words and then reports the loss.
    mutating func upstreamSendFailed(_ slot: Slot) {
        let upstream = upstreams[slot]
        upstream.pointee.isSendBroken = true
        if upstream.pointee.state == .carrying { sessionEnded(slot) }
    }

    mutating func keepUpstream(of request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.attempt.upstream
        let timeouts = request.pointee.route?.pointee.timeouts ?? .standard
        release(request)
        if upstreams[slot].pointee.isStream { return finishStream(slot, upstreams[slot]) }
        keepSession(slot, upstreams[slot])
        keepIdle(slot, for: timeouts.keepAlive)
    }

    mutating func discardUpstream(of request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.attempt.upstream
        release(request)
        guard slot != .none else { return }
        if upstreams[slot].pointee.isStream { return closeUpstream(slot) }
        let unspliced = engine.unsplicedBytes(slot)
        if unspliced > 0 {
            request.pointee.logEntry?.pointee.bytes += upstreams[slot].pointee.spliced - unspliced
        }
        closeUpstream(slot)
    }

    /// Ends the client's claim on its backend.
    private mutating func release(_ request: UnsafeMutablePointer<Request>) {
        if let backend = request.pointee.backend {
            backend.pointee.counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        }
        request.pointee.attempt.backendIndex = -1
        request.pointee.attempt.upstream = .none
        giveBackRoom(request)
    }

    /// Keeps what the backend gave to be resumed, once a connection.
    @inline(__always)
    mutating func keepSession(_ slot: Slot, _ upstream: UnsafeMutablePointer<UpstreamConnection>) {
        guard upstream.pointee.security != nil, !upstream.pointee.hasGivenSession, !upstream.pointee.isStream,
            let session = engine.takeSession(slot)
        else { return }
        upstream.pointee.hasGivenSession = true
        pool.keep(session, of: upstream)
    }

    mutating func closeUpstream(_ slot: Slot) {
        let upstream = upstreams[slot]
        keepSession(slot, upstream)
        if upstream.pointee.state == .mirroring { mirrors -= 1 }
        upstream.pointee.state = .closed
        upstream.pointee.timer = .none
        upstream.pointee.request = .none
        if upstream.pointee.isStream, upstream.pointee.carrier == .none {
            streamPool.leave(slot, in: upstreams)
            return upstreamClosed(slot)
        }
        engine.close(slot, .orderly)
    }

    mutating func upstreamClosed(_ slot: Slot) {
        timers.cancel(slot)
        keptRequests.giveBack(&upstreams[slot].pointee.longHead)
        if upstreams[slot].pointee.isStream { return leaveSession(slot, upstreams[slot]) }
        upstreams.remove(slot)
        counters.pointee.upstreamConnections.change(by: -1)
    }
}
