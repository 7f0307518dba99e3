import Posix

/// Forwarding requests to backends. Bodies are streamed as fast as the client sends them and the backend accepts them.
extension Worker where E: ~Copyable {
    /// Appends body bytes that arrive before a backend is connected to the replay buffer. If they do not fit, they stay
    /// in the engine.
    ///
    /// - Returns: `actions`, extended if the body is now complete or replaced if it is invalid.
    mutating func takeEarlyBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer, _ actions: ExchangeActions
    ) -> ExchangeActions {
        if !bytes.isEmpty { request.pointee.isBodyDue = true }
        if !canKeep(bytes.count, request) {
            engine.unread(request.pointee.client, UnsafeRawBufferPointer(bytes))
            return actions
        }
        do throws(HTTPError) {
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
            // This receive was started for a previous backend, which has failed since. Put the bytes back until the new
            // one is ready.
            engine.unread(request.pointee.client, UnsafeRawBufferPointer(bytes))
            return
        }
        bodyIsDue(request)
        let part: UnsafeRawBufferPointer
        let cutTrailer: Int
        do throws(HTTPError) {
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
        // The partial trailer section was put back and will be counted when it is received again.
        request.pointee.bodyBytesSinceCheck -= cutTrailer
        continueRequest(request, needsMore: cutTrailer > 0)
    }

    /// Decodes request body bytes and frames them for the backend, in place. Bytes after the body are put back for the
    /// next request.
    ///
    /// - Returns: The bytes to forward, and the length of an incomplete trailer section that was put back.
    private mutating func decodeRequestBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer
    ) throws(HTTPError) -> (UnsafeRawBufferPointer, cutTrailer: Int) {
        var progress = try request.pointee.body.decode(bytes)
        if !progress.trailer.isEmpty, let plan = request.pointee.plan {
            // Fields that the route strips from the head must not be smuggled in as trailers.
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
            InPlaceFraming.frame(bytes, progress, isChunked: isChunked),
            progress.isComplete ? 0 : bytes.count - progress.consumed
        )
    }

    /// The request body limit of the request's route, or the global limit if it has no route.
    @inline(__always)
    func longestBody(_ request: UnsafeMutablePointer<Request>) -> UInt64 {
        request.pointee.plan?.pointee.bodyBytes ?? tables.current.pointee.clients.bodyBytes
    }

    private func canKeep(_ count: Int, _ request: UnsafeMutablePointer<Request>) -> Bool {
        let room = BufferPool.smallCapacity - Int(request.pointee.kept.count)
        return request.pointee.kept.base != nil && count + InPlaceFraming.maximumGrowth <= room
    }

    private mutating func keep(_ part: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>) {
        if part.isEmpty { return }
        keptRequests.append(part, to: &request.pointee.kept)
    }

    /// Receives more of the request body, provided that the backend has accepted everything sent so far.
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

    /// Ends the wait for 100 Continue. From now on the client's body timeout applies instead of the backend's response
    /// timeout.
    mutating func bodyIsDue(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.awaitsContinue else { return }
        request.pointee.isBodyDue = true
        awaitResponse(request.pointee.attempt.upstream, upstreams[request.pointee.attempt.upstream], request)
    }

    /// Arms the timeout for the next part of the request body. In a gRPC call, the client may stay silent as long as
    /// the backend is sending.
    mutating func awaitBody(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.bodyBytesSinceCheck = 0
        setTimer(.requestBody, request, silence(in: request) ?? clientTimeouts.requestBody)
    }

    /// Restarts the backend's idle timer when a gRPC client sends data, because the backend may stay silent as long as
    /// the client is sending.
    private mutating func heardCaller(_ request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.attempt.upstream
        guard isServing(slot), upstreams[slot].pointee.timer == .responseBody, let limit = silence(in: request) else {
            return
        }
        setTimer(.responseBody, upstream: slot, limit)
    }

    /// The time for which both sides of a gRPC call may be silent, or nil if the request is not gRPC.
    private func silence(in request: UnsafeMutablePointer<Request>) -> Nanoseconds? {
        request.pointee.isCall ? request.pointee.route?.pointee.timeouts.idle : nil
    }

    private func canSendBody(to upstream: ConnectionSlot) -> Bool {
        !upstreams[upstream].pointee.isSendBroken && engine.unsentBytes(upstream) == 0 && !engine.isMute(upstream)
    }

    /// The receive limit for the request body: as large as possible, while any pipelined bytes after the body still fit
    /// into the engine's unread buffer.
    private func bodyLimit(_ request: UnsafeMutablePointer<Request>) -> Int {
        guard let remaining = request.pointee.body.remaining else { return ScratchBuffer.unreadCapacity }
        return Int(min(remaining, UInt64(ScratchBuffer.capacity - ScratchBuffer.headCapacity))) + ScratchBuffer.headCapacity
    }

    /// Sends the request head and any buffered body to the backend, and then streams the rest of the body.
    mutating func forwardRequest(_ request: UnsafeMutablePointer<Request>) {
        // Limit the first receive to a head and a small body, so that the rest of a long body can be spliced.
        engine.receive(request.pointee.attempt.upstream, limit: ScratchBuffer.unreadCapacity)
        send(request.pointee.kept.bytes, toUpstreamOf: request)
        if !request.pointee.isBodyRead {
            // Flush the head first. A long body cannot be replayed, so none of it is consumed until the connection is
            // known to be usable.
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

    /// Arms the response timeout while the backend has to read or respond, and disarms it while the gateway is waiting
    /// for the client's body.
    mutating func awaitResponse(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>, _ request: UnsafeMutablePointer<Request>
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
