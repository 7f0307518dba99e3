import Posix

/// Receiving data from backends and parsing response heads.
extension Worker where E: ~Copyable {
    mutating func upstreamReceived(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        let upstream = upstreams[slot]
        switch upstream.pointee.state {
        case .racing: if secondReceived(slot, UnsafeRawBufferPointer(bytes)) { upstreamReceived(slot, bytes) }
        case .serving:
            let request = requests[upstream.pointee.request]
            if request.pointee.exchange.isTunnel {
                tunnelToClient(slot, request, UnsafeRawBufferPointer(bytes))
            } else if upstream.pointee.longHead.base != nil {
                collectHead(slot, upstream, bytes)
            } else if upstream.pointee.awaitsHead {
                readResponseHeads(slot, upstream, bytes)
            } else {
                forwardReply(slot, upstream, head: nil, bytes)
            }
        case .idle, .resting: receivedWhileIdle(slot)
        case .mirroring: engine.receive(slot, limit: ScratchBuffer.headCapacity)
        case .asking: questionAnswered(slot, bytes)
        case .nodeFetch: nodeFetchReceived(slot, bytes)
        case .connecting, .connectingSecond, .carrying, .closed: break
        }
    }

    /// Parses and handles the interim response heads and the final response head, as far as they have arrived.
    mutating func readResponseHeads(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let request = requests[upstream.pointee.request]
        var rest = bytes
        while true {
            let source = UnsafeRawBufferPointer(rest)
            let method = request.pointee.exchange.request.method
            let limits = tables.current.pointee.clients.responseHead
            switch ResponseParser.parse(
                source, to: method, fields: fields, progress: &upstream.pointee.parse, limits: limits)
            {
            case .incomplete: return awaitHead(slot, upstream, rest)
            case .invalid(let fault): return refuseResponse(fault, upstream, request)
            case .complete(let head):
                upstream.pointee.parse = ParseProgress()
                upstream.pointee.hasReplied = true
                if isRejected(head.traits, request) { return }
                if request.pointee.isCall, isRejected(call: head, source, request) { return }
                if request.pointee.cacheUse == .stale, standsIn(for: head, slot, upstream, source, request) { return }
                if let plan = request.pointee.plan, plan.pointee.features.contains(.errorPages),
                    plan.pointee.errorPages?.pointee.replaceBackends(answer: head.traits.status) == true
                {
                    firstAnswered(request)
                    return report(.answered(.replaced(head.traits.status)), request)
                }
                var beginning: BodyDecodeResult?
                if !head.traits.isInterim {
                    // Decode the first body bytes before anything is sent to the client, so that a framing error can
                    // still become a 502.
                    upstream.pointee.body = BodyDecoder(head.traits.framing, from: .backend)
                    do throws(HTTPError) {
                        beginning = try upstream.pointee.body.decode(
                            UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...]))
                    } catch { return refuseResponse(error, request) }
                }
                firstAnswered(request)
                let actions = request.pointee.exchange.handle(.response(head.traits))
                if actions.contains(.forwardResponse) {
                    return beginReply(head, slot, upstream, actions, rest, beginning)
                }
                guard request.pointee.exchange.phase == .awaiting else { return perform(actions, request) }
                rest = UnsafeMutableRawBufferPointer(rebasing: rest[head.byteCount...])
                if head.traits.status == 100, request.pointee.awaitsContinue {
                    bodyIsDue(request)
                    continueRequest(request)
                }
                if actions.contains(.forwardInterim) {
                    switch sendInterim(head, of: source, request) {
                    case .done: break
                    case .pending:
                        engine.unread(slot, UnsafeRawBufferPointer(rest))
                        return pauseReply(request, upstream)
                    case .failed: return report(.clientLost, request)
                    }
                }
                if rest.isEmpty { return engine.receive(slot, limit: ScratchBuffer.capacity) }
            }
        }
    }

    private mutating func awaitHead(
        _ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        if !upstream.pointee.hasReplied {
            upstream.pointee.hasReplied = true
            let request = requests[upstream.pointee.request]
            firstAnswered(request)
            report(.responseStarted, request)
        }
        guard bytes.count < ScratchBuffer.unreadCapacity else { return collectHead(slot, upstream, bytes) }
        engine.unread(slot, UnsafeRawBufferPointer(bytes))
        engine.receiveMore(slot)
    }
}
