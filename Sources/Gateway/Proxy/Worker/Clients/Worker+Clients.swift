import Posix

/// The life cycle of client connections between requests: keep-alive and closing.
extension Worker where E: ~Copyable {
    /// The number of bytes that a client may send during a lingering close before it is reset.
    private static var lingerBytes: Int { 8 << 20 }

    /// The request in flight on an HTTP/1 connection or HTTP/2 stream, or nil if there is none.
    @inline(__always)
    func request(on client: UnsafeMutablePointer<ClientConnection>) -> UnsafeMutablePointer<Request>? {
        client.pointee.request == .none ? nil : requests[client.pointee.request]
    }

    @inline(__always)
    mutating func beginRequest(
        _ exchange: Exchange, on slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>
    ) -> UnsafeMutablePointer<Request> {
        assertInvariant(client.pointee.state == .open && client.pointee.request == .none, "one request at a time")
        guard let place = requests.insert(Request(exchange, of: client.pointee.peer.ip, on: slot)) else {
            preconditionFailure("the request slab must have a slot for every connection")
        }
        let request = requests[place]
        request.pointee.slot = place
        client.pointee.session.begin(exchange.request)
        client.pointee.request = place
        client.pointee.timer = .none
        return request
    }

    /// Closes the connection now if it is idle, and otherwise after the response in flight.
    mutating func endSoon(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        // A stream always ends with its response.
        if client.pointee.isStream { return }
        client.pointee.session.endsAfterResponse = true
        // An idle HTTP/2 connection gets the two-step GOAWAY only during a drain. When its virtual address is moving
        // away, there is no time for that.
        if client.pointee.state == .carrying, client.pointee.streams > 0 || isDraining { return windDown(slot, client) }
        if client.pointee.request == .none { finishClient(slot, client) }
    }

    /// Waits for the next request, once the kernel has accepted all of the previous response.
    mutating func nextRequest(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        if engine.unsentBytes(slot) > 0 {
            client.pointee.afterSend = .nextRequest
            awaitSend(slot, client)
            return
        }
        if departure != nil, isLeaving(slot, client) { return }
        setTimer(.keepAlive, slot, clientTimeouts.keepAlive)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
    }

    /// Closes the connection after all pending output. If the client may still be sending, this is a lingering close:
    /// send FIN and keep reading for a while. Closing with unread input would reset the connection and could destroy
    /// the response in transit (RFC 9112 section 9.6).
    mutating func finishClient(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        assertInvariant(client.pointee.request == .none, "the request must end before its connection")
        withdraw(slot)
        let isDone =
            client.pointee.isStream || client.pointee.session.isRequestRead && !engine.mayHaveInput(slot)
        if isDone || client.pointee.session.clientEnded {
            client.pointee.state = .closing
            awaitSend(slot, client)
            return engine.closeWhenSent(slot)
        }
        engine.settle(slot)
        if engine.unsentBytes(slot) > 0 {
            client.pointee.state = .closing
            return awaitSend(slot, client)
        }
        client.pointee.state = .lingering
        engine.finishSending(slot)
        setTimer(.linger, slot, options.pauses.linger)
        engine.receive(slot, limit: ScratchBuffer.capacity)
    }

    mutating func dropLingering(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ count: Int) {
        client.pointee.lingered += count
        if client.pointee.lingered > Worker.lingerBytes { return closeClient(slot, .reset) }
        engine.receive(slot, limit: ScratchBuffer.capacity)
    }

    mutating func clientEnded(_ slot: ConnectionSlot) {
        let client = clients[slot]
        client.pointee.session.clientEnded = true
        switch client.pointee.state {
        case .introducing: introductionEnded(slot)
        case .greeting, .open, .carrying:
            if let request = request(on: client) { report(.clientEnd, request) } else { finishClient(slot, client) }
        case .lingering: closeClient(slot, .orderly)
        case .closing, .closed: break
        }
    }

    mutating func clientLost(_ slot: ConnectionSlot) {
        let client = clients[slot]
        switch client.pointee.state {
        case .introducing: introductionEnded(slot)
        case .greeting, .open, .carrying:
            if let request = request(on: client) { report(.clientLost, request) } else { closeClient(slot, .reset) }
        case .closing, .lingering: closeClient(slot, .orderly)
        case .closed: break
        }
    }

    /// Handles a FIN from a client that is still waiting for its response. TCP does not show whether the client is
    /// still reading, and most such clients are gone, so the request is aborted unless half-close is allowed.
    mutating func clientLeft(_ slot: ConnectionSlot) {
        let client = clients[slot]
        guard let request = request(on: client), !request.pointee.exchange.isTunnel,
            !tables.current.pointee.clients.mayHalfClose
        else { return }
        report(.clientLost, request)
    }

    mutating func closeClient(_ slot: ConnectionSlot, _ manner: CloseMode) {
        let client = clients[slot]
        assertInvariant(client.pointee.request == .none, "the request must end before its connection")
        withdraw(slot)
        client.pointee.state = .closed
        client.pointee.timer = .none
        engine.close(slot, manner)
    }

    mutating func clientClosed(_ slot: ConnectionSlot) {
        timers.cancel(slot)
        if clients[slot].pointee.longHead.base != nil { keptRequests.giveBack(&clients[slot].pointee.longHead) }
        noteAnswered(clients[slot])
        if clients[slot].pointee.isStream { return streamClosed(slot, clients[slot]) }
        leave(clients[slot])
        clients.remove(slot)
        counters.pointee.clientConnections.change(by: -1)
    }
}
