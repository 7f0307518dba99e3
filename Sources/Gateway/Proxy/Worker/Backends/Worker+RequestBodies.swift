import Posix

/// Requests on their way to a backend: their bodies, as far as they are there and the backend takes them.
extension Worker where E: ~Copyable {
    /// Takes body bytes that came before a backend is connected, if they can be kept; otherwise they wait.
    /// - Returns: what is to be done instead of `actions`, if the bytes change that.
    mutating func takeEarlyBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer, _ actions: ExchangeActions
    ) -> ExchangeActions {
        if !bytes.isEmpty { request.pointee.isBodyDue = true }
        if !canKeep(bytes.count, request) {
            engine.unread(request.pointee.client, UnsafeRawBufferPointer(bytes))
            return actions
        }
        do throws(HTTPFault) {
            let (part, _) = try decodeRequestBody(request, bytes)
            keep(part, request)
            return request.pointee.isBodyRead ? actions.union(request.pointee.exchange.handle(.requestEnd)) : actions
        } catch {
            return request.pointee.exchange.handle(.invalidRequest(error))
        }
    }

    mutating func readRequestBody(_ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer) {
        request.pointee.bodyBytesSinceCheck += bytes.count
        guard isServing(request.pointee.attempt.upstream) else {
            let actions = takeEarlyBody(request, bytes, [])
            if request.pointee.isMirrorDue { mirror(request) }
            perform(actions, request)
            return
        }
        guard canSendBody(to: request.pointee.attempt.upstream) else {
            // Asked for before the backend before this one failed.
            engine.unread(request.pointee.client, UnsafeRawBufferPointer(bytes))
            return
        }
        bodyIsDue(request)
        let part: UnsafeRawBufferPointer
        let cutTrailer: Int
        do throws(HTTPFault) {
            (part, cutTrailer) = try decodeRequestBody(request, bytes)
        } catch {
            report(.invalidRequest(error), request)
            return
        }
        if request.pointee.kept.base != nil {
            if canKeep(part.count, request) {
                keep(part, request)
            } else {
                request.pointee.answerForm = .accepted(inHead: request.pointee.kept.bytes)
                dropKeptRequest(request)
                report(.requestNotKept, request)
            }
            if request.pointee.isMirrorDue { mirror(request) }
        }
        let event: ExchangeEvent = request.pointee.isBodyRead ? .requestEnd : .requestBody
        let actions = request.pointee.exchange.handle(event)
        if actions.contains(.forwardRequestBody) && !part.isEmpty { send(part, toUpstreamOf: request) }
        if request.pointee.isCall { heardCaller(request) }
        perform(actions, request)
        // These bytes come again.
        request.pointee.bodyBytesSinceCheck -= cutTrailer
        continueRequest(request, needsMore: cutTrailer > 0)
    }

    /// Decodes body bytes and frames them for the backend, in place. What lies behind the body waits for the next
    /// request.
    /// - Returns: what goes on, and how many bytes there are of a trailer section that is not whole yet.
    private mutating func decodeRequestBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer
    ) throws(HTTPFault) -> (UnsafeRawBufferPointer, cutTrailer: Int) {
        var progress = try request.pointee.body.decode(bytes)
        if !progress.trailer.isEmpty, let plan = request.pointee.plan {
            // What the route keeps clients from saying in the head, they can not say behind the body either.
            if let access = plan.pointee.access {
                progress.trailer = access.pointee.statements.drop(fromTrailer: progress.trailer, of: bytes)
            }
            if let headers = plan.pointee.requestHeaders {
                progress.trailer = headers.pointee.replaced.drop(fromTrailer: progress.trailer, of: bytes)
            }
        }
        request.pointee.isBodyRead = progress.isComplete
        engine.unread(request.pointee.client, UnsafeRawBufferPointer(rebasing: bytes[progress.consumed...]))
        let isChunked = request.pointee.exchange.request.framing == .chunked
        if isChunked {
            request.pointee.bodyBytes += UInt64(progress.data.count)
            if request.pointee.bodyBytes > longestBody(request) { throw .bodyTooLarge }
        }
        return (
            ScratchFraming.frame(bytes, progress, isChunked: isChunked),
            progress.isComplete ? 0 : bytes.count - progress.consumed
        )
    }

    /// That the route takes; without one, that all do.
    @inline(__always)
    func longestBody(_ request: UnsafeMutablePointer<Request>) -> UInt64 {
        request.pointee.plan?.pointee.bodyBytes ?? tables.current.pointee.clients.bodyBytes
    }

    private func canKeep(_ count: Int, _ request: UnsafeMutablePointer<Request>) -> Bool {
        let room = BufferPool.smallCapacity - Int(request.pointee.kept.count)
        return request.pointee.kept.base != nil && count + ScratchFraming.maximumGrowth <= room
    }

    private mutating func keep(_ part: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>) {
        if part.isEmpty { return }
        keptRequests.append(part, to: &request.pointee.kept)
    }

    /// Goes on receiving the request's body once the backend has taken what came before.
    mutating func continueRequest(_ request: UnsafeMutablePointer<Request>, needsMore: Bool = false) {
        let slot = request.pointee.client
        guard !request.pointee.isBodyRead, !clients[slot].pointee.session.clientEnded,
            isServing(request.pointee.attempt.upstream), canSendBody(to: request.pointee.attempt.upstream)
        else {
            if request.pointee.timer == .requestBody { request.pointee.timer = .none }
            return
        }
        if needsMore { engine.receiveMore(slot) } else { engine.receive(slot, limit: bodyLimit(request)) }
        if request.pointee.timer != .requestBody, !request.pointee.awaitsContinue { awaitBody(request) }
    }

    /// From now on the client's time runs and no longer the backend's.
    mutating func bodyIsDue(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.awaitsContinue else { return }
        request.pointee.isBodyDue = true
        awaitResponse(request.pointee.attempt.upstream, upstreams[request.pointee.attempt.upstream], request)
    }

    /// Gives the client its time to send a part of the body. In a call it may be silent for as long as the backend speaks.
    mutating func awaitBody(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.bodyBytesSinceCheck = 0
        setTimer(.requestBody, request, silence(in: request) ?? clientTimeouts.requestBody)
    }

    /// The backend may be silent, too, for as long as the client speaks.
    private mutating func heardCaller(_ request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.attempt.upstream
        guard isServing(slot), upstreams[slot].pointee.timer == .responseBody, let limit = silence(in: request) else {
            return
        }
        setTimer(.responseBody, upstream: slot, limit)
    }

    /// For which neither side of a call may say anything; nil where the request is none.
    private func silence(in request: UnsafeMutablePointer<Request>) -> Nanoseconds? {
        request.pointee.isCall ? request.pointee.route?.pointee.timeouts.idle : nil
    }

    private func canSendBody(to upstream: Slot) -> Bool {
        !upstreams[upstream].pointee.isSendBroken && engine.unsentBytes(upstream) == 0 && !engine.isMute(upstream)
    }

    /// As much as a receive can bring while no more than a held head's worth can belong to the next request.
    private func bodyLimit(_ request: UnsafeMutablePointer<Request>) -> Int {
        guard let remaining = request.pointee.body.remaining else { return Scratch.unreadCapacity }
        return Int(min(remaining, UInt64(Scratch.capacity - Scratch.headCapacity))) + Scratch.headCapacity
    }

    /// Sends the request, from its first byte, as far as it is there.
    mutating func forwardRequest(_ request: UnsafeMutablePointer<Request>) {
        // No more than a head and a small body at once: what is left of a long one can then be spliced.
        engine.receive(request.pointee.attempt.upstream, limit: Scratch.unreadCapacity)
        send(request.pointee.kept.bytes, toUpstreamOf: request)
        if !request.pointee.isBodyRead {
            // Of a long body nothing is taken before it is known that the backend gets the head.
            engine.settle(request.pointee.attempt.upstream)
            continueRequest(request)
        }
        armHedge(request)
    }

    private mutating func send(_ bytes: UnsafeRawBufferPointer, toUpstreamOf request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.attempt.upstream
        let upstream = upstreams[slot]
        if upstream.pointee.isSendBroken { return }
        upstream.pointee.sentBytes += UInt64(bytes.count)
        switch engine.send(slot, bytes) {
        case .done, .pending: break
        case .failed: upstream.pointee.isSendBroken = true
        }
        awaitResponse(slot, upstream, request)
    }

    /// The backend's time runs while it has to read or to answer, not while the client is still sending.
    mutating func awaitResponse(
        _ slot: Slot, _ upstream: UnsafeMutablePointer<UpstreamConnection>, _ request: UnsafeMutablePointer<Request>
    ) {
        guard upstream.pointee.awaitsHead, let route = request.pointee.route else { return }
        if request.pointee.isBodyRead || request.pointee.awaitsContinue || engine.unsentBytes(slot) > 0 {
            if let limit = route.pointee.retry.tryTimeout, request.pointee.attempts <= route.pointee.retries {
                setTimer(.tryHead, upstream: slot, limit)
            } else {
                setTimer(.responseHead, upstream: slot, route.pointee.timeouts.response)
            }
        } else {
            upstream.pointee.timer = .none
        }
    }
}
