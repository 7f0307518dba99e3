import CLinux
import HTTP
import Model
import Posix

/// Forwarding the heads and bodies of backend responses to clients.
extension Worker where E: ~Copyable {
    /// The number of remaining body bytes from which splicing is cheaper than copying.
    private static var spliceThreshold: UInt64 { 64 << 10 }

    /// Forwards the final response head together with the part of the body that has arrived.
    ///
    /// - Parameter firstBodyPart: The result of decoding that part of the body. It is not used for a tunnel.
    mutating func forwardResponseHead(
        _ head: ResponseHead, _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ actions: ExchangeActions, _ bytes: UnsafeMutableRawBufferPointer, in buffer: ResponseHeadBuffer,
        _ firstBodyPart: BodyDecodeResult?
    ) {
        let request = requests[connection.pointee.request]
        counters.pointee.countResponse(status: head.traits.status)
        request.pointee.response.status = head.traits.status
        if request.pointee.isGRPC {
            request.pointee.response.grpcStatus = GRPCStatus(head, of: UnsafeRawBufferPointer(bytes), fields)
        }
        connection.pointee.startResponse(head, of: UnsafeRawBufferPointer(bytes), fields)
        releaseReplayBuffer(request)
        let switchesToWebSocket =
            actions.contains(.startTunnel) && head.namesWebSocket(in: UnsafeRawBufferPointer(bytes), fields)
        if firstBodyPart?.isComplete == false, !servesPeers {
            request.pointee.response.buffering = ResponseBuffering(
                request, from: connection.pointee.wire, head, UnsafeRawBufferPointer(bytes), fields, at: now)
        }
        var head = head
        if let plan = request.pointee.plan, !plan.pointee.features.isDisjoint(with: .affectingBodies),
            !actions.contains(.startTunnel)
        {
            startBodyFilter(by: plan, &head, UnsafeRawBufferPointer(bytes), firstBodyPart, request)
        }
        let client = clients[request.pointee.client]
        let responseFraming = client.pointee.decideResponseFraming(head.traits, actions, request)
        guard
            let written = writeResponseHead(
                head, of: UnsafeRawBufferPointer(bytes), in: buffer, responseFraming, request)
        else {
            return handleEvent(.clientLost, request)
        }
        let rest = UnsafeMutableRawBufferPointer(rebasing: bytes[head.byteCount...])
        if actions.contains(.startTunnel) {
            if switchesToWebSocket { client.pointee.webSocketFrames = WebSocketFrameScanner() }
            startTunnel(slot, request, head: written, UnsafeRawBufferPointer(rest))
        } else {
            forwardResponseBody(slot, connection, head: written, rest, firstBodyPart)
        }
    }

    mutating func sendInterimResponse(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, in buffer: ResponseHeadBuffer,
        _ request: UnsafeMutablePointer<Request>
    ) -> SendOutcome {
        let responseFraming = HTTP1Session.ResponseFraming()
        guard let written = writeResponseHead(head, of: source, in: buffer, responseFraming, request) else {
            return .failed(code: EMSGSIZE)
        }
        return send(UnsafeRawBufferPointer(written), to: request)
    }

    /// Rewrites a response head for the client into the headroom that `buffer` guarantees before `source`.
    /// Returns nil if the rewritten head or the route's added fields do not fit. The caller must then close the client
    /// connection, because the exchange has already advanced.
    func writeResponseHead(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, in buffer: ResponseHeadBuffer,
        _ responseFraming: HTTP1Session.ResponseFraming, _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeMutableRawBufferPointer? {
        if responseFraming.framing == .untilClose {
            clients[request.pointee.client].pointee.resetOnKill(engine.descriptor(request.pointee.client))
        }
        let editor = ResponseHeadEditor(request, tables.current, isForPeer: servesPeers)
        var edits = AddedHeaderLines()
        if !servesPeers { edits.add(request.pointee.stickyCookieField) }
        var replacedFields: ResponseHeaderEdits.GatewayFields = []
        var headroom = ResponseHeadBuffer.maxRewrittenBytes(of: head)
        if let plan = request.pointee.plan, !plan.pointee.features.isDisjoint(with: .affectingResponses),
            !head.traits.isInterim
        {
            guard
                let lines = editor.apply(
                    plan, to: head, source, fields, cache, into: scratch.lines, replacedFields: &replacedFields)
            else { return nil }
            edits.add(lines)
            headroom += lines.count
        }
        if !replacedFields.contains(.strictTransport) { edits.add(listenerFields(request)) }
        edits.add(editor.requestIDLine(for: head, source, fields))
        assertInvariant(headroom <= buffer.headroom(before: head), "a response head is written outside its buffer")
        let start = UnsafeMutableRawPointer(mutating: source.baseAddress! - headroom)
        let target = UnsafeMutableRawBufferPointer(start: start, count: headroom)
        var settings = ResponseHeadWriteOptions(
            framing: responseFraming.framing, announcesClose: responseFraming.announcesClose,
            clientVersion: request.pointee.exchange.request.version, date: date.value, edits: edits)
        settings.addsVia = !replacedFields.contains(.via)
        guard
            let count = ResponseHeadWriter.write(head, of: source, fields: fields, settings: settings, into: target)
        else { return nil }
        return UnsafeMutableRawBufferPointer(rebasing: target[..<count])
    }

    @inline(__always)
    func listenerFields(_ request: UnsafeMutablePointer<Request>) -> UnsafeRawBufferPointer {
        let client = clients[request.pointee.client]
        return client.pointee.isSecure ? listeners.settings(client.pointee.listener).addedFields : .empty
    }

    /// Forwards response body bytes, preceded by `head` if given, in a single send.
    ///
    /// - Parameter decoded: The result of decoding `bytes`, if the caller has already done that.
    mutating func forwardResponseBody(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        head: UnsafeMutableRawBufferPointer?,
        _ bytes: UnsafeMutableRawBufferPointer, _ decoded: BodyDecodeResult? = nil
    ) {
        let request = requests[connection.pointee.request]
        let progress: BodyDecodeResult
        do throws(HTTPError) {
            if let decoded { progress = decoded } else { progress = try decodeResponseBody(slot, connection, bytes) }
        } catch {
            return handleEvent(.invalidResponse(error), request)
        }
        request.pointee.body.bytesSinceCheck &+= bytes.count &+ (head?.count ?? 0)
        if request.pointee.isGRPC, !progress.trailer.isEmpty {
            request.pointee.response.grpcStatus = GRPCStatus(
                trailer: UnsafeRawBufferPointer(rebasing: bytes[progress.trailer]))
        }
        if !progress.data.isEmpty { _ = request.pointee.exchange.handle(.responseBody) }
        let message: UnsafeRawBufferPointer
        if let filter = request.pointee.response.filter {
            guard let filtered = filterBody(bytes, progress, through: filter, behind: head, request) else {
                return handleEvent(.backendLost(.possiblyReceived), request)
            }
            message = filtered
        } else {
            request.pointee.logEntry?.pointee.bodyBytes += UInt64(progress.data.count)
            let isChunked = request.pointee.response.framing == .chunked
            let body = InPlaceChunkFraming.frame(bytes, progress, isChunked: isChunked)
            message = head.map { ResponseHeadBuffer.prepend($0, to: body) } ?? body
        }
        request.pointee.response.isEnded = progress.isComplete
        if request.pointee.steps.hasNoFile {
            files.store.activity.recordOutput(status: request.pointee.response.status)
        }
        let outcome = message.isEmpty ? .done : send(message, to: request)
        if case .failed = outcome { return handleEvent(.clientLost, request) }
        if progress.isComplete {
            return handleResponseEnd(.responseEnd(isClean: isReusable(slot, after: progress, of: bytes)), request)
        }
        // The trailer section is only decoded once it is complete, so put back a partial one.
        let isTrailerIncomplete = progress.consumed < bytes.count
        if isTrailerIncomplete { engine.unread(slot, UnsafeRawBufferPointer(rebasing: bytes[progress.consumed...])) }
        switch outcome {
        case .pending where request.pointee.response.buffering == .on: continueBufferedResponse(request, connection)
        case .pending: pauseResponse(request, connection)
        case .done, .failed: continueResponseBody(slot, connection, request, needsMore: isTrailerIncomplete)
        }
    }

    /// Whether a backend connection can carry another exchange after the response that `progress` has completed.
    @inline(__always)
    func isReusable(_ slot: ConnectionSlot, after progress: BodyDecodeResult, of bytes: UnsafeMutableRawBufferPointer)
        -> Bool
    {
        let connection = backendConnections[slot]
        return progress.consumed == bytes.count && !connection.pointee.body.isRepaired
            && !connection.pointee.isSendBroken
            && engine.unsentBytes(slot) == 0
    }

    /// Receives more of the response body, or starts a splice if the remainder is long and is forwarded unchanged.
    mutating func continueResponseBody(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ request: UnsafeMutablePointer<Request>, needsMore: Bool = false
    ) {
        if request.pointee.timer == .slowClient { request.pointee.timer = .none }
        if let rest = connection.pointee.body.remaining, rest >= Worker.spliceThreshold,
            connection.pointee.wire != .fastCGI,
            request.pointee.response.framing != .chunked, request.pointee.response.filter == nil,
            request.pointee.response.buffering != .on,
            engine.splice(slot, to: request.pointee.client, count: rest)
        {
            (connection.pointee.spliceLength, connection.pointee.idleSince) = (rest, now)
            armSpliceTimer(slot, connection)
            return bufferIfClientIsSlow(request)
        }
        if let upstream = request.pointee.upstream {
            setTimer(.responseBody, backend: slot, upstream.pointee.timeouts.idle)
        }
        if let filter = request.pointee.response.filter { armFlushTimer(request, filter) }
        let limit = request.pointee.response.buffer.map { bodyBuffers.receiveLimit($0) } ?? ReceiveBufferLayout.capacity
        if needsMore { engine.receiveMore(slot) } else { engine.receive(slot, limit: limit) }
    }

    /// Arms the timer that checks whether a splice is making enough progress.
    mutating func armSpliceTimer(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>) {
        connection.pointee.unsplicedAtCheck = engine.unsplicedBytes(slot)
        let idle = requests[connection.pointee.request].pointee.upstream?.pointee.timeouts.idle
        setTimer(.splice, backend: slot, min(clientTimeouts.write, idle ?? clientTimeouts.write))
    }

    mutating func handleSpliceCompleted(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        let request = requests[connection.pointee.request]
        endSplice(after: connection.pointee.spliceLength, connection)
        request.pointee.response.isEnded = true
        let isClean: Bool = !connection.pointee.isSendBroken && engine.unsentBytes(slot) == 0
        handleResponseEnd(.responseEnd(isClean: isClean), request)
    }

    mutating func endSplice(after count: UInt64, _ connection: UnsafeMutablePointer<BackendConnection>) {
        counters.pointee.bytesSent.increase(by: count)
        requests[connection.pointee.request].pointee.sentBytes += count
        requests[connection.pointee.request].pointee.logEntry?.pointee.bodyBytes += count
        connection.pointee.timer = .none
        connection.pointee.body.skip(count)
    }

    /// Applies backpressure: stops reading from the backend until the client has accepted the pending output.
    mutating func pauseResponse(
        _ request: UnsafeMutablePointer<Request>, _ connection: UnsafeMutablePointer<BackendConnection>
    ) {
        let (slot, client) = (request.pointee.client, clients[request.pointee.client])
        client.pointee.afterSend.insert(.resumeResponse)
        request.pointee.timer = .none
        connection.pointee.timer = .none
        armWriteTimer(slot, client)
        bufferIfClientIsSlow(request)
    }

    /// Arms the timer that checks whether the client is reading its pending output fast enough.
    mutating func armWriteTimer(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.unsentAtCheck = engine.unsentBytes(slot)
        if client.pointee.isStream { _ = engine.takeConnectionSendProgress(slot) }
        setTimer(.write, slot, client.pointee.isGRPCStream ? client.pointee.callIdleTimeout : clientTimeouts.write)
    }

    mutating func send(_ bytes: UnsafeRawBufferPointer, to request: UnsafeMutablePointer<Request>) -> SendOutcome {
        guard let buffer = request.pointee.response.buffer else { return sendAtOnce(bytes, to: request) }
        bodyBuffers.append(bytes, framing: request.pointee.response.framing, to: buffer)
        return .pending
    }

    /// Sends to the client even if the response has a buffer.
    @inline(__always)
    mutating func sendAtOnce(_ bytes: UnsafeRawBufferPointer, to request: UnsafeMutablePointer<Request>) -> SendOutcome
    {
        counters.pointee.bytesSent.increase(by: UInt64(bytes.count))
        request.pointee.sentBytes += UInt64(bytes.count)
        return engine.send(request.pointee.client, bytes)
    }

    mutating func handleClientSent(_ slot: ConnectionSlot) {
        let client = clients[slot]
        let after = client.pointee.afterSend
        client.pointee.afterSend = []
        // Cancel the write timeout only if it is armed. The I/O engine can also report `sent` when the worker was not
        // waiting for it, after the kernel accepted only part of a batched send.
        if client.pointee.timer == .write { client.pointee.timer = .none }
        switch client.pointee.state {
        case .open:
            if after.contains(.nextRequest) { return awaitNextRequest(slot, client) }
            if after.contains(.resumeResponse), let request = request(on: client) { resumeResponse(request) }
        case .closing: closeClientGracefully(slot, client)
        case .awaitingProxyHeader, .awaitingClientHello, .detectingProtocol, .http2, .lingering, .closed: break
        }
    }

    /// Continues the response after backpressure, now that the client has accepted the pending output.
    private mutating func resumeResponse(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.cacheStatus == .hit { return continueCachedResponse(request) }
        if let buffer = request.pointee.response.buffer {
            buffer.pointee.isClientBlocked = false
            return advanceBufferedResponse(request, buffer)
        }
        if request.pointee.steps.hasFileContext { return continueFile(request) }
        let slot = request.pointee.backendConnection
        guard slot != .none else { return }
        let connection = backendConnections[slot]
        if request.pointee.exchange.isTunnel {
            continueTunnel(slot, request, isBulk: true)
        } else if connection.pointee.awaitsHead {
            updateResponseTimer(slot, connection, request)
            if !request.pointee.exchange.requestEnded { continueRequestBody(request) }
            engine.receive(slot, limit: ReceiveBufferLayout.capacity)
        } else {
            continueResponseBody(slot, connection, request)
        }
    }

    /// Marks the response as complete. If the backend ended the body by closing its connection, this also sends the
    /// final compressor output or the last chunk.
    mutating func endResponse(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.logEntry?.pointee.isComplete = true
        let isEnded = request.pointee.response.isEnded
        request.pointee.response.isEnded = true
        if isEnded { return }
        if let filter = request.pointee.response.filter, finishFilteredBody(of: request, filter) { return }
        guard request.pointee.response.framing == .chunked else { return }
        _ = send(ChunkFraming.bodyEnd.buffer, to: request)
    }
}
