import HTTP
import Model
import Posix

/// Forwarding requests to backends. Bodies are streamed as fast as the client sends them and the backend accepts them.
extension Worker where E: ~Copyable {
    /// Sends the request head and any buffered body to the backend, and then streams the rest of the body.
    mutating func forwardRequest(_ request: UnsafeMutablePointer<Request>) {
        // Limit the first receive from the backend to a response head and a small body, so that the rest of a large
        // body can be spliced.
        engine.receive(request.pointee.backendConnection, limit: ReceiveBufferLayout.unreadCapacity)
        if request.pointee.history.span.isRecorded, let attempt = request.pointee.history.attempt {
            request.pointee.history.setTraceParent(
                toAttempt: attempt.number, in: request.pointee.replayBuffer.mutableBytes)
        }
        switch backendConnections[request.pointee.backendConnection].pointee.wire {
        case .http1, .http2Stream: send(request.pointee.replayBuffer.bytes, toBackendOf: request)
        case .fastCGI:
            guard sendFastCGIRequest(request) else { return handleEvent(.invalidRequest(.headTooLarge), request) }
        }
        if !request.pointee.exchange.requestEnded {
            // Flush the request head to the backend first. A large request body cannot be replayed for a retry, so none
            // of it is consumed until the connection is known to be usable.
            engine.flushSends(request.pointee.backendConnection)
            continueRequestBody(request)
        } else if let buffer = request.pointee.body.buffer {
            bodyBuffers.rewind(buffer)
            sendBufferedBody(request, buffer)
        }
        armHedge(request)
    }

    /// Appends request body bytes that arrive before a backend is connected to the request's `replayBuffer`. If they do
    /// not fit, they are put back to be received later.
    ///
    /// - Returns: `actions`, or those for an invalid body.
    mutating func bufferEarlyBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer, _ actions: ExchangeActions
    ) -> ExchangeActions {
        if !bytes.isEmpty { handleEvent(.requestBody, request) }
        if !request.pointee.fitsInReplayBuffer(bytes.count) {
            engine.unread(request.pointee.client, UnsafeRawBufferPointer(bytes))
            return actions
        }
        do throws(HTTPError) {
            appendToReplayBuffer(try decodeRequestBody(request, bytes).part, request)
            return actions
        } catch {
            return request.pointee.exchange.handle(.invalidRequest(error))
        }
    }

    mutating func readRequestBody(_ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer) {
        if let buffer = request.pointee.body.buffer { return bufferRequestBody(request, buffer, bytes) }
        request.pointee.body.bytesSinceCheck += bytes.count
        guard isServing(request.pointee.backendConnection) else {
            let actions = bufferEarlyBody(request, bytes, [])
            if request.pointee.isMirrorPending { startMirror(request) }
            perform(actions, request)
            return
        }
        guard acceptsBody(of: request) else {
            // These request body bytes were requested for a backend that has failed since, or whose HTTP/2 stream has
            // turned out to be blocked. Put them back. It is now the backend's turn, so its timeout applies.
            engine.unread(request.pointee.client, UnsafeRawBufferPointer(bytes))
            let slot = request.pointee.backendConnection
            if engine.unsentBytes(slot) > 0 {
                if request.pointee.timer == .requestBody { request.pointee.timer = .none }
                updateResponseTimer(slot, backendConnections[slot], request)
            }
            return reportUploadProgress(request)
        }
        let part: UnsafeRawBufferPointer
        let partialTrailerBytes: Int
        let actions: ExchangeActions
        do throws(HTTPError) {
            (part, partialTrailerBytes, actions) = try decodeRequestBody(request, bytes)
        } catch {
            handleEvent(.invalidRequest(error), request)
            return
        }
        if request.pointee.replayBuffer.base != nil {
            if request.pointee.fitsInReplayBuffer(part.count, capacity: replayCapacity(of: request)) {
                appendToReplayBuffer(part, request)
            } else {
                request.pointee.response.errorFormat = .negotiate(inHead: request.pointee.replayBuffer.bytes)
                releaseReplayBuffer(request)
                handleEvent(.replayBufferDropped, request)
            }
            if request.pointee.isMirrorPending { startMirror(request) }
        }
        if actions.contains(.forwardRequestBody) { send(part, toBackendOf: request) }
        if request.pointee.isDuplex { restartDuplexIdleTimer(request) }
        // Do not count an incomplete trailer section as upload progress. It was put back, and will be counted when it
        // is received again.
        request.pointee.body.bytesSinceCheck -= partialTrailerBytes
        continueRequestBody(request, needsMore: partialTrailerBytes > 0)
        reportUploadProgress(request)
    }

    /// Decodes request body bytes and frames them for the backend, in place. Bytes after the body are put back for the
    /// next request.
    ///
    /// - Returns: The bytes, the length of an incomplete trailer section that was put back, and the exchange's actions.
    private mutating func decodeRequestBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer
    ) throws(HTTPError) -> (part: UnsafeRawBufferPointer, partialTrailerBytes: Int, actions: ExchangeActions) {
        var (progress, actions) = try consumeRequestBody(request, bytes, limit: maxBodyBytes(request))
        if !progress.trailer.isEmpty, let plan = request.pointee.plan {
            // Fields that the route strips from the head must not be smuggled in as trailers.
            if let access = plan.pointee.access {
                progress.trailer = access.pointee.identityFields.drop(fromLines: progress.trailer, of: bytes)
            }
            if let headers = plan.pointee.requestHeaders {
                progress.trailer = headers.pointee.droppedNames.drop(fromLines: progress.trailer, of: bytes)
            }
        }
        let isChunked = request.pointee.exchange.request.framing == .chunked
        return (
            InPlaceChunkFraming.frame(bytes, progress, isChunked: isChunked),
            progress.isComplete ? 0 : bytes.count - progress.consumed, actions
        )
    }

    /// Decodes request body bytes in place, puts back those that were not consumed, and reports them to the exchange.
    /// Throws if a chunked body exceeds `limit`.
    mutating func consumeRequestBody(
        _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeMutableRawBufferPointer, limit: UInt64
    ) throws(HTTPError) -> (progress: BodyDecodeResult, actions: ExchangeActions) {
        let progress = try request.pointee.body.decoder.decode(bytes)
        engine.unread(request.pointee.client, UnsafeRawBufferPointer(rebasing: bytes[progress.consumed...]))
        if request.pointee.exchange.request.framing == .chunked {
            request.pointee.body.decodedBytes += UInt64(progress.data.count)
            if request.pointee.body.decodedBytes > limit { throw .bodyTooLarge }
        }
        return (progress, request.pointee.exchange.handle(progress.isComplete ? .requestEnd : .requestBody))
    }

    /// The request body limit of the request's route, or the global limit if it has no route.
    @inline(__always)
    private func maxBodyBytes(_ request: UnsafeMutablePointer<Request>) -> UInt64 {
        request.pointee.plan?.pointee.maxBodyBytes ?? tables.current.pointee.clients.maxBodyBytes
    }

    /// HTTP/2 backends routinely refuse requests that cross their GOAWAY, by which time a flow-control window and one
    /// more read of the body may have been forwarded. So more of a request is kept for them, if memory allows.
    private func replayCapacity(of request: UnsafeMutablePointer<Request>) -> Int {
        backendConnections[request.pointee.backendConnection].pointee.isStream && !buffers.isUnderPressure
            ? BufferPool.capacity(.large) : BufferPool.smallCapacity
    }

    private mutating func appendToReplayBuffer(_ part: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>)
    {
        if part.isEmpty { return }
        buffers.append(part, to: &request.pointee.replayBuffer)
    }

    /// Receives more of the request body, provided that the backend has accepted everything sent so far.
    mutating func continueRequestBody(_ request: UnsafeMutablePointer<Request>, needsMore: Bool = false) {
        let slot = request.pointee.client
        guard !request.pointee.exchange.requestEnded, !clients[slot].pointee.session.clientEnded,
            isServing(request.pointee.backendConnection), acceptsBody(of: request)
        else {
            if request.pointee.timer == .requestBody { request.pointee.timer = .none }
            return
        }
        if needsMore { engine.receiveMore(slot) } else { engine.receive(slot, limit: request.pointee.bodyReceiveLimit) }
        if request.pointee.timer != .requestBody, !request.pointee.exchange.awaitsContinue {
            armRequestBodyTimer(request)
        }
    }

    /// Arms the timeout for the next part of the request body. In a duplex stream, the client may stay silent as long as
    /// the backend is sending.
    mutating func armRequestBodyTimer(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.body.bytesSinceCheck = 0
        if !request.pointee.isDuplex { _ = engine.takeConnectionReceiveProgress(request.pointee.client) }
        setTimer(.requestBody, request, request.pointee.uploadIdleTimeout ?? clientTimeouts.requestBody)
    }

    /// Restarts the backend's idle timer when the client of a duplex stream sends data, because the backend may stay silent as long as
    /// the client is sending.
    private mutating func restartDuplexIdleTimer(_ request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.backendConnection
        guard isServing(slot), backendConnections[slot].pointee.timer == .responseBody,
            let limit = request.pointee.upstream?.pointee.timeouts.idle
        else { return }
        setTimer(.responseBody, backend: slot, limit)
    }

    private func acceptsBody(of request: UnsafeMutablePointer<Request>) -> Bool {
        request.pointee.exchange.upload.isDiscarding || canSendBody(to: request.pointee.backendConnection)
    }

    func canSendBody(to slot: ConnectionSlot) -> Bool {
        !backendConnections[slot].pointee.isSendBroken && engine.unsentBytes(slot) == 0 && !engine.isTainted(slot)
    }

    mutating func send(_ bytes: UnsafeRawBufferPointer, toBackendOf request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.backendConnection
        let connection = backendConnections[slot]
        if !connection.pointee.isSendBroken, !bytes.isEmpty {
            connection.pointee.sentBytes += UInt64(bytes.count)
            if case .failed = engine.send(slot, bytes) { connection.pointee.isSendBroken = true }
        }
        updateResponseTimer(slot, connection, request)
    }

    /// Arms the response timeout while the backend has to read or respond, and disarms it while the gateway is waiting
    /// for the client's body.
    mutating func updateResponseTimer(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ request: UnsafeMutablePointer<Request>
    ) {
        guard connection.pointee.awaitsHead, let upstream = request.pointee.upstream else { return }
        if request.pointee.exchange.requestEnded || request.pointee.exchange.awaitsContinue
            || engine.unsentBytes(slot) > 0
        {
            let limit =
                request.pointee.attempts.count <= upstream.pointee.retries ? upstream.pointee.retry.tryTimeout : nil
            let timer: BackendConnection.Timer = limit == nil ? .responseHead : .perTry
            connection.pointee.responseTimeout = (timer, now + (limit ?? upstream.pointee.timeouts.response))
            armResponseTimer(slot, checkingAfter: DeliveryCheck.firstDelay)
        } else {
            connection.pointee.timer = .none
        }
    }

    @inline(__always)
    mutating func armResponseTimer(_ slot: ConnectionSlot, checkingAfter delay: Nanoseconds?) {
        let timeout = backendConnections[slot].pointee.responseTimeout
        let nextCheck = delay.map { now + $0 } ?? .distantFuture
        let isCheckFirst = nextCheck < timeout.deadline
        backendConnections[slot].pointee.timer = isCheckFirst ? .delivery : timeout.timer
        timers.set(slot, at: isCheckFirst ? nextCheck : timeout.deadline)
    }
}
