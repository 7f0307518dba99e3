import HTTP
import Model
import Posix

/// The life cycle of client connections between requests: keep-alive and closing.
extension Worker where E: ~Copyable {
    /// How long a client may go on with a refused upload. Many clients read the response only after their last byte.
    private static var maxLingerTime: Nanoseconds { .seconds(30) }

    /// The request in flight on an HTTP/1 connection or HTTP/2 stream, or nil if there is none.
    @inline(__always)
    func request(on client: UnsafeMutablePointer<ClientConnection>) -> UnsafeMutablePointer<Request>? {
        client.pointee.request == .none ? nil : requests[client.pointee.request]
    }

    @inline(__always)
    mutating func allocateRequest(
        _ exchange: Exchange, on slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>
    ) -> UnsafeMutablePointer<Request> {
        assertInvariant(client.pointee.state == .open && client.pointee.request == .none, "one request at a time")
        let request = insertRequest(Request(exchange, of: client.pointee.peer.ip, on: slot))
        client.pointee.session.startRequest(exchange.request)
        client.pointee.request = request.pointee.slot
        client.pointee.timer = .none
        return request
    }

    @inline(__always)
    mutating func insertRequest(_ initial: Request) -> UnsafeMutablePointer<Request> {
        guard let slot = requests.insert(initial) else {
            preconditionFailure("the request slab must have a slot for every connection and subrequest")
        }
        let request = requests[slot]
        request.pointee.slot = slot
        return request
    }

    /// Closes the connection now if it is idle, and otherwise after the response in flight.
    mutating func closeWhenIdle(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        // An HTTP/2 stream needs no closing here, because it always ends with its response.
        if client.pointee.isStream { return }
        client.pointee.session.closesAfterResponse = true
        // An idle HTTP/2 connection gets the graceful two-step GOAWAY only while the worker is shutting down.
        if client.pointee.state == .http2, client.pointee.openStreams > 0 || drain.isActive {
            return shutDownHTTP2Gracefully(slot, client)
        }
        // A FIN would pass for the end of an empty stream.
        if client.pointee.state == .awaitingClientHello { return refuseTCPConnection(slot, .shutdown) }
        if client.pointee.request == .none { closeClientGracefully(slot, client) }
    }

    /// Waits for the next request, once the kernel has accepted all of the previous response.
    mutating func awaitNextRequest(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        if engine.unsentBytes(slot) > 0 {
            client.pointee.afterSend = .nextRequest
            armWriteTimer(slot, client)
            return
        }
        setTimer(.keepAlive, slot, clientTimeouts.keepAlive)
        if migration.departure != nil {
            if detachIfDeparting(slot, client) { return }
            limitWaitIfMoving(slot, client)
        }
        engine.receive(slot, limit: ReceiveBufferLayout.headCapacity)
    }

    /// Closes the connection after all pending output. If the client may still be sending, this is a lingering close:
    /// send FIN and keep reading for a while. Closing with unread input would reset the connection and could destroy
    /// the response in transit (RFC 9112 section 9.6).
    mutating func closeClientGracefully(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        assertInvariant(client.pointee.request == .none, "the request must end before its connection")
        storeScanner.withdraw(slot, client)
        if client.pointee.resetsOnKill {
            engine.flushSends(slot)
            if engine.unsentBytes(slot) == 0 { client.pointee.finishOnKill(engine.descriptor(slot)) }
        }
        let isDone =
            client.pointee.isStream || client.pointee.session.isRequestRead && !engine.mayHaveInput(slot)
        if isDone || client.pointee.session.clientEnded, !client.pointee.resetsOnKill {
            client.pointee.state = .closing
            if client.pointee.isStream {
                setTimer(.linger, slot, options.timings.linger)
            } else {
                armWriteTimer(slot, client)
            }
            return engine.closeWhenSent(slot)
        }
        engine.flushSends(slot)
        if engine.unsentBytes(slot) > 0 {
            client.pointee.state = .closing
            return armWriteTimer(slot, client)
        }
        (client.pointee.state, client.pointee.lingersUntil) = (.lingering, now + Worker.maxLingerTime)
        notifyDepartureOfResponse(client)
        engine.finishSending(slot)
        setTimer(.linger, slot, options.timings.linger)
        engine.receive(slot, limit: ReceiveBufferLayout.capacity)
    }

    mutating func discardLingeringInput(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        if now < client.pointee.lingersUntil { setTimer(.linger, slot, options.timings.linger) }
        engine.receive(slot, limit: ReceiveBufferLayout.capacity)
    }

    mutating func handleClientEOF(_ slot: ConnectionSlot) {
        let client = clients[slot]
        client.pointee.session.clientEnded = true
        switch client.pointee.state {
        case .awaitingProxyHeader: handleEOFBeforeProxyHeader(slot)
        case .awaitingClientHello, .detectingProtocol, .open, .http2:
            if let request = request(on: client) {
                if request.pointee.isTCP { passEOF(from: slot, request) } else { handleEvent(.clientEOF, request) }
            } else {
                closeClientGracefully(slot, client)
            }
        case .lingering: closeClient(slot, .graceful)
        case .closing, .closed: break
        }
    }

    mutating func handleClientLost(_ slot: ConnectionSlot) {
        let client = clients[slot]
        switch client.pointee.state {
        case .awaitingProxyHeader: handleEOFBeforeProxyHeader(slot)
        case .awaitingClientHello, .detectingProtocol, .open, .http2:
            if let request = request(on: client) {
                handleEvent(.clientLost, request)
            } else {
                closeClient(slot, .reset)
            }
        case .closing, .lingering: closeClient(slot, .graceful)
        case .closed: break
        }
    }

    /// Handles a FIN from a client that is still waiting for its response. TCP does not show whether the client is
    /// still reading, and most such clients are gone, so the request is aborted unless half-close is allowed.
    mutating func handleClientHalfClose(_ slot: ConnectionSlot) {
        let client = clients[slot]
        guard let request = request(on: client), !request.pointee.exchange.isTunnel, !request.pointee.isTCP,
            !tables.current.pointee.clients.mayHalfClose, !request.pointee.isStartingScript,
            !request.pointee.exchange.outlivesClient
        else { return }
        handleEvent(.clientLost, request)
    }

    mutating func closeClient(_ slot: ConnectionSlot, _ mode: CloseMode) {
        let client = clients[slot]
        assertInvariant(client.pointee.request == .none, "the request must end before its connection")
        storeScanner.withdraw(slot, client)
        client.pointee.state = .closed
        client.pointee.timer = .none
        engine.close(slot, mode)
    }

    mutating func freeClientSlot(_ slot: ConnectionSlot) {
        timers.cancel(slot)
        if clients[slot].pointee.longHead.base != nil { buffers.release(&clients[slot].pointee.longHead) }
        notifyDepartureOfResponse(clients[slot])
        if clients[slot].pointee.isStream { return freeClientStream(slot, clients[slot]) }
        if clients[slot].pointee.isTCP { recordEndOfTCPConnection(slot, .handshakeFailed) }
        if clients[slot].pointee.privateConnection != .none { closePrivateConnections(of: clients[slot]) }
        releaseConnectionLimits(clients[slot])
        clients.remove(slot)
        counters.pointee.clientConnections.change(by: -1)
    }
}
