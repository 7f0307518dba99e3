import Posix

extension Worker where E: ~Copyable {
    @inline(__always)
    mutating func setTimer(_ timer: ClientConnection.Timer, _ slot: ConnectionSlot, _ delay: Nanoseconds) {
        let client = clients[slot]
        client.pointee.timer = timer
        timers.set(slot, at: now + delay)
    }

    @inline(__always)
    mutating func setTimer(_ timer: Request.Timer, _ request: UnsafeMutablePointer<Request>, _ delay: Nanoseconds) {
        request.pointee.timer = timer
        requestTimers.set(request.pointee.slot, at: min(now + delay, request.pointee.deadline))
    }

    @inline(__always)
    mutating func setTimer(_ timer: BackendConnection.Timer, upstream slot: ConnectionSlot, _ delay: Nanoseconds) {
        let upstream = upstreams[slot]
        upstream.pointee.timer = timer
        timers.set(slot, at: now + delay)
    }

    mutating func expireTimers() {
        while let slot = timers.expire(now: now) {
            if clients.contains(slot) { clientTimeout(slot) } else { upstreamTimeout(slot) }
        }
        while let slot = requestTimers.expire(now: now) { requestTimeout(requests[slot]) }
        if listeners.resumeAt <= now { resumeListeners() }
        if admissionDeadline <= now { stopAdmittingRequests() }
    }

    private mutating func clientTimeout(_ slot: ConnectionSlot) {
        let client = clients[slot]
        let timer = client.pointee.timer
        client.pointee.timer = .none
        switch timer {
        case .none: break
        case .introduction: refuseIntroduction(.timeout, slot)
        case .requestHead: report(.timeout(.request), beginRequest(.ofUnreadHead, on: slot, client))
        case .keepAlive: finishClient(slot, client)
        case .lull: endAfterResponse(slot, client)
        case .linger where isStillReading(slot): setTimer(.lastBytes, slot, clientTimeouts.write)
        case .linger, .lastBytes: closeClient(slot, .reset)
        case .write: writeTimeout(slot, client)
        case .sign: signIsDue(client)
        }
    }

    private mutating func requestTimeout(_ request: UnsafeMutablePointer<Request>) {
        let timer = request.pointee.timer
        request.pointee.timer = .none
        if request.pointee.deadline != .distantFuture {
            if request.pointee.deadline <= now { return totalTimeout(request) }
            requestTimers.set(request.pointee.slot, at: request.pointee.deadline)
        }
        switch timer {
        case .none: break
        case .requestBody: bodyTimeout(request)
        case .backoff: connect(request)
        case .queue: queueTimeout(request)
        case .hedge: hedgeDelayOver(request)
        case .flush: flush(request)
        case .cache: cacheTimeout(request)
        case .tunnel: report(.timeout(.tunnel), request)
        }
    }

    /// Rearms the body timer if the client has sent the minimum amount since the last check. Otherwise the request
    /// times out.
    private mutating func bodyTimeout(_ request: UnsafeMutablePointer<Request>) {
        let least = request.pointee.isCall ? 0 : clientTimeouts.leastBytes(in: clientTimeouts.requestBody)
        if request.pointee.bodyBytesSinceCheck > least {
            awaitBody(request)
        } else {
            report(.timeout(.request), request)
        }
    }

    /// Rearms the write timer if the client has read the minimum amount since the last check. Otherwise the client is
    /// dropped.
    private mutating func writeTimeout(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        let unsent = engine.unsentBytes(slot)
        if unsent == 0 { return }
        let taken = client.pointee.unsentAtCheck - unsent
        // The difference is negative if the last check happened before the engine found out that a batched send was
        // short.
        if taken > clientTimeouts.leastBytes(in: clientTimeouts.write) || taken < 0 {
            awaitSend(slot, client)
        } else if let request = request(on: client) {
            report(.timeout(.clientWrite), request)
        } else {
            closeClient(slot, .reset)
        }
    }

    /// Rearms the splice timer if the splice has moved the minimum amount since the last check. Otherwise the side that
    /// it is waiting for times out.
    private mutating func spliceTimeout(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) {
        let moved = upstream.pointee.unsplicedAtCheck - engine.unsplicedBytes(slot)
        if moved > UInt64(clientTimeouts.leastBytes(in: clientTimeouts.write)) {
            awaitSplice(slot, upstream)
        } else {
            let timeout: ExchangeTimeout = engine.isSpliceHeldUp(slot) ? .clientWrite : .responseBody
            report(.timeout(timeout), requests[upstream.pointee.request])
        }
    }

    private mutating func upstreamTimeout(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        let timer = upstream.pointee.timer
        upstream.pointee.timer = .none
        if upstream.pointee.state == .mirroring { return closeUpstream(slot) }
        if upstream.pointee.state == .asking { return endQuestion(slot, .unverifiable) }
        if upstream.pointee.state == .nodeFetch { return nodeFetchTimeout(slot) }
        if upstream.pointee.state == .carrying { return sessionTimeout(slot, timer) }
        switch timer {
        case .none, .silence: break
        case .connect:
            let failure = failureAtConnectTimeout(slot, upstream)
            if upstream.pointee.state == .connectingSecond { return secondFailed(slot, failure) }
            let request = requests[upstream.pointee.request]
            noteFailure(failure, of: request)
            failAttempt(.timeout(.connect), request, cost: .none)
        case .tryHead: tryTimeout(slot, upstream)
        case .responseHead where upstream.pointee.state == .racing: secondFailed(slot, .responseTimedOut)
        case .responseHead:
            let request = requests[upstream.pointee.request]
            noteFailure(.responseTimedOut, of: request)
            if !upstream.pointee.hasReplied, secondStandsIn(request) { return }
            report(.timeout(.responseHead), request)
        case .responseBody: report(.timeout(.responseBody), requests[upstream.pointee.request])
        case .splice: spliceTimeout(slot, upstream)
        case .rest where upstream.pointee.isStream: closeUpstream(slot)
        case .rest: putIdle(slot, upstream)
        case .idle: closeIdle(slot)
        }
    }
}
