import Posix
import Synchronization
import TLS

/// Engine events on open backend connections, and the ways in which a request releases its connection.
extension Worker where E: ~Copyable {
    /// Handles a backend that closed the connection, or reset it if `isReset` is true. All data that it sent before has
    /// been read.
    mutating func upstreamEnded(_ slot: ConnectionSlot, isLost: Bool) {
        let upstream = upstreams[slot]
        switch upstream.pointee.state {
        case .idle, .resting: closeIdle(slot)
        case .mirroring: closeUpstream(slot)
        case .asking: endQuestion(slot, .unverifiable)
        case .nodeFetch: nodeFetchLost(slot)
        case .carrying: sessionEnded(slot)
        case .serving:
            let request = requests[upstream.pointee.request]
            // Treat a TLS connection that ends without close_notify as reset. Otherwise an attacker who can cut the
            // connection could pass off a truncated body as complete.
            let isLost = isLost || (upstream.pointee.body.isUntilClose && engine.isCutOff(slot))
            if !isLost, !upstream.pointee.awaitsHead, upstream.pointee.body.lacksOnlyTrailer {
                // Some servers omit the empty line after the last chunk.
                return report(.responseEnd(isClean: false), request)
            }
            let delivery = delivery(slot, upstream)
            let event: ExchangeEvent = isLost ? .upstreamLost(delivery) : .upstreamEnd(delivery)
            let cost: Request.RetryCost = delivery == .possible ? .due : .none
            if upstream.pointee.hasReplied { return report(event, request) }
            if !upstream.pointee.isReused { noteFailure(failureAtEnd(slot, upstream), of: request) }
            if secondStandsIn(request) { return }
            if upstream.pointee.isReused {
                // A pooled connection that turns out to be closed is not the backend's fault, so the retry may use the
                // same backend.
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

    /// Determines whether the backend may have received the request, from the number of bytes that its TCP stack has
    /// acknowledged.
    private func delivery(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) -> RequestDelivery {
        if upstream.pointee.sentBytes == upstream.pointee.sentBytesBefore { return .unsent }
        return engine.acknowledgedBytes(slot) <= upstream.pointee.wireBytesBefore ? .unacknowledged : .possible
    }

    /// Fails the current attempt through the backend's fault. The next attempt prefers another backend, unless a sticky
    /// session ties the client to this one.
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

    mutating func upstreamSent(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        guard upstream.pointee.state == .serving else { return }
        let request = requests[upstream.pointee.request]
        if request.pointee.exchange.isTunnel {
            engine.receive(request.pointee.client, limit: ScratchBuffer.capacity)
            return
        }
        awaitResponse(slot, upstream, request)
        continueRequest(request)
    }

    /// Marks the connection as unable to send. The pending receive still delivers what the backend has sent, and then
    /// reports the error.
    mutating func upstreamSendFailed(_ slot: ConnectionSlot) {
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

    /// Detaches the request from its backend, and releases the capacity that the attempt held.
    private mutating func release(_ request: UnsafeMutablePointer<Request>) {
        if let backend = request.pointee.backend {
            backend.pointee.counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        }
        request.pointee.attempt.backendIndex = -1
        request.pointee.attempt.upstream = .none
        giveBackRoom(request)
    }

    /// Saves the connection's TLS session for resumption, at most once per connection.
    @inline(__always)
    mutating func keepSession(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) {
        guard upstream.pointee.security != nil, !upstream.pointee.hasGivenSession, !upstream.pointee.isStream,
            let session = engine.takeSession(slot)
        else { return }
        upstream.pointee.hasGivenSession = true
        pool.keep(session, of: upstream)
    }

    mutating func closeUpstream(_ slot: ConnectionSlot) {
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

    mutating func upstreamClosed(_ slot: ConnectionSlot) {
        timers.cancel(slot)
        keptRequests.giveBack(&upstreams[slot].pointee.longHead)
        if upstreams[slot].pointee.isStream { return leaveSession(slot, upstreams[slot]) }
        upstreams.remove(slot)
        counters.pointee.upstreamConnections.change(by: -1)
    }
}
