import HTTP
import Model
import Posix

/// Receiving data from backends and parsing response heads.
extension Worker where E: ~Copyable {
    mutating func handleBackendData(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        let connection = backendConnections[slot]
        prefetch(whole: connection)
        switch connection.pointee.state {
        case .hedging: if handleHedgeData(slot, UnsafeRawBufferPointer(bytes)) { handleBackendData(slot, bytes) }
        case .serving:
            let request = requests[connection.pointee.request]
            if connection.pointee.awaitsHead { prefetchForResponse(request, clients, statistics) }
            if connection.pointee.delivery.isProbing {
                connection.pointee.delivery.stopProbing(engine.descriptor(slot))
            }
            if request.pointee.exchange.isTunnel {
                tunnelToClient(slot, request, UnsafeRawBufferPointer(bytes))
            } else if connection.pointee.wire == .fastCGI {
                readFastCGIRecords(slot, connection, bytes)
            } else if connection.pointee.longHead.base != nil {
                collectLongHead(slot, connection, bytes)
            } else if connection.pointee.awaitsHead {
                readResponseHeads(slot, connection, bytes)
            } else if request.pointee.isSubrequest {
                readSubrequestBody(slot, connection, bytes)
            } else {
                forwardResponseBody(slot, connection, head: nil, bytes)
            }
        case .quarantined where connection.pointee.wire == .fastCGI: discardFastCGIRecords(slot, bytes)
        case .idle, .quarantined, .reserved: handleDataWhileIdle(slot)
        case .connecting, .connectingHedge, .http2, .closed: break
        }
    }

    /// Parses and handles the interim response heads and the final response head, as far as they have arrived.
    mutating func readResponseHeads(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ bytes: UnsafeMutableRawBufferPointer, in buffer: ResponseHeadBuffer = .received
    ) {
        let request = requests[connection.pointee.request]
        var rest = bytes
        while true {
            let source = UnsafeRawBufferPointer(rest)
            let method = request.pointee.exchange.request.method
            let limits = tables.current.pointee.clients.responseHeadLimits
            switch ResponseParser.parse(
                source, to: method, fields: fields, progress: &connection.pointee.parseProgress, limits: limits)
            {
            case .incomplete where HTTP2FrameHeader.startsServerPreface(source),
                .invalid where HTTP2FrameHeader.startsServerPreface(source):
                return rejectInvalidResponse(.unexpectedHTTP2, request)
            case .incomplete: return handlePartialResponseHead(slot, connection, rest)
            case .invalid(let error): return handleInvalidResponseHead(error, connection, request)
            case .complete(let head):
                connection.pointee.parseProgress = HeadParseProgress()
                if buffer == .received, !buffer.canRewrite(head) { return readAsLongHead(slot, connection, source) }
                connection.pointee.hasResponded = true
                let isChallenge: Bool = request.pointee.isNTLMChallenge(status: head.traits.status)
                if isChallenge, head.traits.isPersistent, deferChallenge(source, request) { return }
                if !head.traits.isInterim || head.traits.status == 101 {
                    request.pointee.history.noteResponse(status: head.traits.status, at: now)
                }
                if replaceResponse(head, of: source, slot, request) { return }
                var firstBodyPart: BodyDecodeResult?
                if !head.traits.isInterim {
                    // Decode the first body bytes before anything is sent to the client, so that a framing error can
                    // still become a 502.
                    connection.pointee.body = BodyDecoder(head.traits.framing, from: .backend)
                    do throws(HTTPError) {
                        firstBodyPart = try decodeResponseBody(
                            slot, connection, UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...]))
                    } catch { return rejectInvalidResponse(error, request) }
                }
                cancelHedgeOnResponse(request)
                let isHeartbeat = head.traits.isInterim && request.pointee.isPeerFetch
                if isHeartbeat { extendPeerFetch(request) }
                let event: ExchangeEvent = .response(head.traits, upload: uploadProgress(at: head.traits, request))
                let actions = isHeartbeat ? [] : request.pointee.exchange.handle(event)
                if actions.contains(.forwardResponse) {
                    if request.pointee.isSubrequest {
                        return handleSubrequestResponse(head, slot, connection, rest, firstBodyPart)
                    }
                    return forwardResponseHead(head, slot, connection, actions, rest, in: buffer, firstBodyPart)
                }
                guard request.pointee.exchange.phase == .awaitingResponse else { return perform(actions, request) }
                rest = UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...])
                if actions.contains(.readRequestBody) { performForUpload(actions, request) }
                if actions.contains(.forwardInterim), !request.pointee.isSubrequest {
                    switch sendInterimResponse(head, of: source, in: buffer, request) {
                    case .done: break
                    case .pending:
                        engine.unread(slot, UnsafeRawBufferPointer(rest))
                        return pauseResponse(request, connection)
                    case .failed: return handleEvent(.clientLost, request)
                    }
                }
                if rest.isEmpty { return engine.receive(slot, limit: ReceiveBufferLayout.capacity) }
            }
        }
    }

    /// Returns true if the backend's response is not forwarded, because the request is retried, a cached response is
    /// served instead, or the route has an error page for its status.
    @inline(__always)
    private mutating func replaceResponse(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, _ slot: ConnectionSlot,
        _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        if retryOnResponse(head.traits, request) { return true }
        if request.pointee.isGRPC, retryOnGRPCStatus(in: head, source, request) { return true }
        if request.pointee.exchange.request.wantsUpgrade, failsWebSocketHandshake(head, source, request) {
            handleEvent(.invalidResponse(.webSocketNotAccepted), request)
            return true
        }
        if overload.refusesResponse(head, source, fields, to: request) {
            handleEvent(.shortOfMemory, request)
            return true
        }
        if request.pointee.cacheStatus != .none, reportToCache(head, of: source, slot, request) { return true }
        guard let plan = request.pointee.plan, plan.pointee.features.contains(.errorPages),
            plan.pointee.errorPages?.pointee.replacesBackendResponse(withStatus: head.traits.status) == true,
            !request.pointee.isNTLMChallenge(status: head.traits.status)
        else { return false }
        cancelHedgeOnResponse(request)
        keepFieldsForErrorPage(head, source, request, plan)
        handleEvent(.respondedLocally(.errorPage(head.traits.status)), request)
        return true
    }

    private mutating func handlePartialResponseHead(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>,
        _ bytes: UnsafeMutableRawBufferPointer
    ) {
        if !connection.pointee.hasResponded {
            connection.pointee.hasResponded = true
            let request = requests[connection.pointee.request]
            cancelHedgeOnResponse(request)
            handleEvent(.responseStarted, request)
        }
        guard bytes.count < ReceiveBufferLayout.unreadCapacity else { return collectLongHead(slot, connection, bytes) }
        engine.unread(slot, UnsafeRawBufferPointer(bytes))
        engine.receiveMore(slot)
    }
}
