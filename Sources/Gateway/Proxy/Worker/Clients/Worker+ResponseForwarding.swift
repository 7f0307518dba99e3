import CLinux
import Posix

/// Forwarding the heads and bodies of backend responses to clients.
extension Worker where E: ~Copyable {
    /// The number of remaining body bytes from which splicing is cheaper than copying.
    private static var spliceThreshold: UInt64 { 64 << 10 }
    /// The extra space that a rewritten response head may need beyond its original length. Each field gets
    /// `fieldGrowth` more, because repaired lines grow.
    private static var headGrowth: Int { 2048 }
    private static var fieldGrowth: Int { 3 }

    /// Forwards the final response head together with the part of the body that has arrived.
    ///
    /// - Parameter firstBodyPart: The result of decoding that part of the body. It is not used for a tunnel.
    mutating func beginReply(
        _ head: ResponseHead, _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>,
        _ actions: ExchangeActions, _ bytes: UnsafeMutableRawBufferPointer, _ beginning: BodyDecodeResult?
    ) {
        let request = requests[upstream.pointee.request]
        counters.pointee.countResponse(status: head.traits.status)
        request.pointee.status = head.traits.status
        request.pointee.logEntry?.pointee.status = head.traits.status
        upstream.pointee.awaitsHead = false
        upstream.pointee.isBodiless = head.traits.framing == .none
        if let time = KeepAliveField.time(UnsafeRawBufferPointer(bytes), fields, count: head.fieldCount) {
            upstream.pointee.announcedKeepAlive = time
        }
        dropKeptRequest(request)
        var head = head
        if let plan = request.pointee.plan, !plan.pointee.features.isDisjoint(with: .bodies),
            !actions.contains(.startTunnel)
        {
            beginPipe(by: plan, &head, UnsafeRawBufferPointer(bytes), beginning, request)
        }
        let reply = decideReply(head.traits.framing, actions, request)
        guard let written = write(head, of: UnsafeRawBufferPointer(bytes), reply, request) else {
            return report(.clientLost, request)
        }
        let rest = UnsafeMutableRawBufferPointer(rebasing: bytes[head.byteCount...])
        if actions.contains(.startTunnel) {
            startTunnel(slot, request, Worker.prepend(written, to: UnsafeRawBufferPointer(rest)))
        } else {
            forwardReply(slot, upstream, head: written, rest, beginning)
        }
    }

    /// Lets the client's HTTP/1 session choose the response's framing and whether the connection stays open.
    @inline(__always)
    private func decideReply(
        _ framing: BodyFraming, _ actions: ExchangeActions, _ request: UnsafeMutablePointer<Request>
    ) -> HTTP1Session.ResponseFraming {
        let client = clients[request.pointee.client]
        if actions.contains(.startTunnel) { return client.pointee.session.beginTunnel() }
        let reply = client.pointee.session.forward(
            framing, to: request.pointee.exchange.request, isRequestRead: request.pointee.exchange.requestEnded)
        request.pointee.replyFraming = reply.framing
        return reply
    }

    mutating func sendInterim(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> SendOutcome {
        let reply = HTTP1Session.ResponseFraming()
        guard let written = write(head, of: source, reply, request) else { return .failed(code: EMSGSIZE) }
        return send(UnsafeRawBufferPointer(written), to: request)
    }

    /// Rewrites a response head for the client into the headroom before `source`. Returns nil if it grows by more than
    /// `headGrowth`, which no head has enough fields for. The caller must then close the client connection, because the
    /// exchange has already advanced.
    func write(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, _ reply: HTTP1Session.ResponseFraming,
        _ request: UnsafeMutablePointer<Request>
    ) -> UnsafeMutableRawBufferPointer? {
        var edits = HeadEdits()
        edits.add(addedFields(request))
        edits.add(cookie(request))
        var room = head.byteCount + Worker.headGrowth + Worker.fieldGrowth * head.fieldCount
        if let plan = request.pointee.plan, !plan.pointee.features.isDisjoint(with: .responses),
            !head.traits.isInterim
        {
            guard let lines = editResponse(head, request, source, plan) else { return nil }
            edits.add(lines)
            room += lines.count
        }
        let start = UnsafeMutableRawPointer(mutating: source.baseAddress! - room)
        let target = UnsafeMutableRawBufferPointer(start: start, count: room)
        let settings = ResponseWriteSettings(
            framing: reply.framing, announcesClose: reply.announcesClose,
            clientVersion: request.pointee.exchange.request.version, date: date, edits: edits)
        guard
            let count = ResponseHeadWriter.write(head, of: source, fields: fields, settings: settings, into: target)
        else { return nil }
        return UnsafeMutableRawBufferPointer(rebasing: target[..<count])
    }

    @inline(__always)
    func addedFields(_ request: UnsafeMutablePointer<Request>) -> UnsafeRawBufferPointer {
        let client = clients[request.pointee.client]
        return client.pointee.isSecure ? listeners.settings(client.pointee.listener).addedFields : .empty
    }

    /// Returns the Set-Cookie line for a sticky session if the request went to another backend than its cookie names.
    /// Otherwise the result is empty.
    @inline(__always)
    private func cookie(_ request: UnsafeMutablePointer<Request>) -> UnsafeRawBufferPointer {
        let backend = request.pointee.attempt.backendIndex
        guard backend != request.pointee.stickyBackend, backend >= 0,
            let sticky = request.pointee.route?.pointee.sticky, !isDesk
        else { return .empty }
        return sticky.line(backend)
    }

    /// Moves `head` so that it ends where `body` begins.
    static func prepend(
        _ head: UnsafeMutableRawBufferPointer, to body: UnsafeRawBufferPointer
    ) -> UnsafeRawBufferPointer {
        let start = UnsafeMutableRawPointer(mutating: body.baseAddress! - head.count)
        start.copyMemory(from: head.baseAddress!, byteCount: head.count)
        return UnsafeRawBufferPointer(start: start, count: head.count + body.count)
    }

    /// Forwards response body bytes, preceded by `head` if given, in a single send.
    ///
    /// - Parameter decoded: The result of decoding `bytes`, if the caller has already done that.
    mutating func forwardReply(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>, head: UnsafeMutableRawBufferPointer?,
        _ bytes: UnsafeMutableRawBufferPointer, _ decoded: BodyDecodeResult? = nil
    ) {
        let request = requests[upstream.pointee.request]
        let progress: BodyDecodeResult
        do throws(HTTPError) {
            if let decoded { progress = decoded } else { progress = try upstream.pointee.body.decode(bytes) }
        } catch {
            return report(.invalidResponse(error), request)
        }
        if request.pointee.isCall { request.pointee.bodyBytesSinceCheck += bytes.count }
        if !progress.data.isEmpty { _ = request.pointee.exchange.handle(.responseBody) }
        let message: UnsafeRawBufferPointer
        if let pipe = request.pointee.pipe {
            guard let changed = pass(bytes, progress, through: pipe, behind: head, request) else {
                return report(.upstreamLost(.possible), request)
            }
            message = changed
        } else {
            request.pointee.logEntry?.pointee.bytes += UInt64(progress.data.count)
            let isChunked = request.pointee.replyFraming == .chunked
            let body = InPlaceFraming.frame(bytes, progress, isChunked: isChunked)
            message = head.map { Worker.prepend($0, to: body) } ?? body
        }
        request.pointee.isReplyEnded = progress.isComplete
        let outcome = message.isEmpty ? .done : send(message, to: request)
        if case .failed = outcome { return report(.clientLost, request) }
        if progress.isComplete {
            let isClean =
                progress.consumed == bytes.count && !upstream.pointee.body.isMended && !upstream.pointee.isSendBroken
                && engine.unsentBytes(slot) == 0
            return report(.responseEnd(isClean: isClean), request)
        }
        // The trailer section is only decoded once it is complete, so put back a partial one.
        let isTrailerCut = progress.consumed < bytes.count
        if isTrailerCut { engine.unread(slot, UnsafeRawBufferPointer(rebasing: bytes[progress.consumed...])) }
        switch outcome {
        case .pending: pauseReply(request, upstream)
        case .done, .failed: continueReply(slot, upstream, request, needsMore: isTrailerCut)
        }
    }

    /// Receives more of the response body, or starts a splice if the remainder is long and is forwarded unchanged.
    private mutating func continueReply(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>,
        _ request: UnsafeMutablePointer<Request>, needsMore: Bool = false
    ) {
        if let rest = upstream.pointee.body.remaining, rest >= Worker.spliceThreshold,
            request.pointee.replyFraming != .chunked, request.pointee.pipe == nil,
            engine.splice(slot, to: request.pointee.client, count: rest)
        {
            upstream.pointee.spliced = rest
            return awaitSplice(slot, upstream)
        }
        if let route = request.pointee.route {
            setTimer(.responseBody, upstream: slot, route.pointee.timeouts.idle)
        }
        if let pipe = request.pointee.pipe { awaitPause(request, pipe) }
        if needsMore { engine.receiveMore(slot) } else { engine.receive(slot, limit: ScratchBuffer.capacity) }
    }

    /// Arms the timer that checks whether a splice is making enough progress.
    mutating func awaitSplice(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) {
        upstream.pointee.unsplicedAtCheck = engine.unsplicedBytes(slot)
        setTimer(.splice, upstream: slot, clientTimeouts.write)
    }

    mutating func spliceEnded(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        counters.pointee.bytesSent.increase(by: upstream.pointee.spliced)
        let request = requests[upstream.pointee.request]
        request.pointee.sentBytes += upstream.pointee.spliced
        request.pointee.logEntry?.pointee.bytes += upstream.pointee.spliced
        upstream.pointee.timer = .none
        upstream.pointee.body.skip(upstream.pointee.spliced)
        request.pointee.isReplyEnded = true
        let isClean = !upstream.pointee.isSendBroken && engine.unsentBytes(slot) == 0
        report(.responseEnd(isClean: isClean), request)
    }

    /// Applies backpressure: stops reading from the backend until the client has accepted the pending output.
    mutating func pauseReply(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafeMutablePointer<BackendConnection>
    ) {
        let (slot, client) = (request.pointee.client, clients[request.pointee.client])
        client.pointee.afterSend.insert(.receiveFromUpstream)
        request.pointee.timer = .none
        upstream.pointee.timer = .none
        awaitSend(slot, client)
    }

    /// Arms the timer that checks whether the client is reading its pending output fast enough.
    mutating func awaitSend(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.unsentAtCheck = engine.unsentBytes(slot)
        setTimer(.write, slot, clientTimeouts.write)
    }

    mutating func send(_ bytes: UnsafeRawBufferPointer, to request: UnsafeMutablePointer<Request>) -> SendOutcome {
        counters.pointee.bytesSent.increase(by: UInt64(bytes.count))
        request.pointee.sentBytes += UInt64(bytes.count)
        return engine.send(request.pointee.client, bytes)
    }

    mutating func clientSent(_ slot: ConnectionSlot) {
        let client = clients[slot]
        let after = client.pointee.afterSend
        client.pointee.afterSend = []
        // The engine can report `sent` for a batched send that turned out to be short, even though the worker was not
        // waiting for it.
        if client.pointee.timer == .write { client.pointee.timer = .none }
        switch client.pointee.state {
        case .open:
            if after.contains(.nextRequest) { return nextRequest(slot, client) }
            if after.contains(.receiveFromUpstream), let request = request(on: client) { resumeReply(request) }
        case .closing: finishClient(slot, client)
        case .introducing, .greeting, .carrying, .lingering, .closed: break
        }
    }

    /// Continues the response after backpressure, now that the client has accepted the pending output.
    private mutating func resumeReply(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.cacheUse == .hit { return continueStored(request) }
        let slot = request.pointee.attempt.upstream
        guard slot != .none else { return }
        let upstream = upstreams[slot]
        if request.pointee.exchange.isTunnel {
            continueTunnel(slot, request)
        } else if upstream.pointee.awaitsHead {
            awaitResponse(slot, upstream, request)
            if !request.pointee.isBodyRead { continueRequest(request) }
            engine.receive(slot, limit: ScratchBuffer.capacity)
        } else {
            continueReply(slot, upstream, request)
        }
    }

    /// Marks the response as complete. If the backend ended the body by closing its connection, this also sends the
    /// final compressor output or the last chunk.
    mutating func endResponse(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.logEntry?.pointee.isComplete = true
        let isEnded = request.pointee.isReplyEnded
        request.pointee.isReplyEnded = true
        if isEnded { return }
        if let pipe = request.pointee.pipe, endBody(of: request, pipe) { return }
        guard request.pointee.replyFraming == .chunked else { return }
        let end = ChunkFraming.bodyEnd
        _ = send(UnsafeRawBufferPointer(start: end.utf8Start, count: end.utf8CodeUnitCount), to: request)
    }
}
