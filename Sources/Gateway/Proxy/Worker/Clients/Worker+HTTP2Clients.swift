import Posix
import TLS

/// HTTP/2 from clients: manages the connections. The rest of the worker treats each stream as a connection of its own.
extension Worker where E: ~Copyable {
    /// Determines whether a new connection speaks HTTP/1 or HTTP/2, from ALPN or from its first bytes.
    mutating func readGreeting(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let source = UnsafeRawBufferPointer(bytes)
        let isAgreed = client.pointee.isSecure && engine.applicationProtocol(slot) == .http2
        // With TLS, ALPN alone decides. If it selected HTTP/2, a wrong preface is a protocol error that is reported in
        // HTTP/2 frames.
        let match: ConnectionPreface.PrefaceMatch =
            client.pointee.isSecure ? (isAgreed ? .whole : .none) : ConnectionPreface.match(source)
        switch match {
        case .whole: carry(slot, client, source)
        case .beginning:
            engine.unread(slot, source)
            engine.receiveMore(slot)
        case .none:
            client.pointee.state = .open
            readRequestHead(slot, client, bytes)
        }
    }

    private mutating func carry(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeRawBufferPointer
    ) {
        client.pointee.state = .carrying
        client.pointee.isPortable = false
        client.pointee.receivedBytes = 0
        // A late arrival that got GOAWAY at once would reconnect for every request. Let it stay until it is briefly
        // idle or the virtual address moves.
        if client.pointee.isLate, takesLateClients { client.pointee.session.endsAfterResponse = false }
        setTimer(.keepAlive, slot, clientTimeouts.keepAlive)
        let head = tables.current.pointee.clients.head
        engine.carry(
            slot, from: bytes, streams: options.limits.streamsPerConnection, headBytes: head.bytes, now: now)
    }

    mutating func carrierFinished(_ slot: ConnectionSlot) {
        if clients[slot].pointee.state == .carrying { finishClient(slot, clients[slot]) }
    }

    /// Whether the kernel holds more unacknowledged output for an HTTP/2 client than the closing frames account for. A
    /// reset would then destroy the end of a response.
    func isStillReading(_ slot: ConnectionSlot) -> Bool {
        engine.isCarrier(slot) && Socket.unacknowledgedBytes(engine.descriptor(slot)) > 512
    }

    /// Gives a stream that a client has opened a slot of its own, or refuses the stream.
    mutating func streamOpened(on carrierSlot: ConnectionSlot) {
        let carrier = clients[carrierSlot]
        guard admitsRequests, streams < options.limits.streams, carrier.pointee.state == .carrying,
            let slot = clients.insert(ClientConnection(streamOn: carrierSlot, carrier.pointee))
        else { return engine.refuseStream() }
        streams += 1
        carrier.pointee.streams += 1
        counters.pointee.http2Requests.increase()
        carrier.pointee.timer = .none
        if carrier.pointee.session.endsAfterResponse { engine.windDown(carrierSlot) }
        engine.adoptStream(as: slot)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
    }

    /// Whether a request on a TLS connection names a host that the connection must not serve (421). Browsers reuse a
    /// connection for all hosts in its certificate, whatever name they sent in SNI.
    func isMisdirected(
        _ head: RequestHead, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeRawBufferPointer
    ) -> Bool {
        guard client.pointee.isSecure, let server = listeners.settings(client.pointee.listener).server else {
            return false
        }
        return !server.mayServe(UnsafeRawBufferPointer(rebasing: bytes[head.host.range]))
    }

    /// Changes the version in the request line of a rejected HTTP/2 request from 1.1 to 2.0, because the access log
    /// records that line verbatim.
    static func nameVersion(in bytes: UnsafeMutableRawBufferPointer) {
        guard let end = bytes.firstIndex(of: .carriageReturn), end >= 3, bytes[end - 3] == UInt8(ascii: "1") else {
            return
        }
        bytes[end - 3] = UInt8(ascii: "2")
        bytes[end - 1] = UInt8(ascii: "0")
    }

    mutating func streamClosed(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        let (carrierSlot, carrier) = (client.pointee.carrier, clients[client.pointee.carrier])
        clients.remove(slot)
        streams -= 1
        carrier.pointee.streams -= 1
        guard carrier.pointee.streams == 0, carrier.pointee.state == .carrying else { return }
        awaitStream(carrierSlot, carrier)
    }

    /// Arms the timer of an HTTP/2 connection without streams, which waits either for the next request or for the
    /// client to react to GOAWAY.
    private mutating func awaitStream(_ slot: ConnectionSlot, _ carrier: UnsafeMutablePointer<ClientConnection>) {
        if carrier.pointee.session.endsAfterResponse {
            setTimer(.keepAlive, slot, options.pauses.linger)
        } else if carrier.pointee.isLate {
            setTimer(.lull, slot, options.pauses.lull)
        } else {
            setTimer(.keepAlive, slot, clientTimeouts.keepAlive)
        }
    }

    /// Starts a graceful shutdown with GOAWAY (RFC 9113 section 6.8): the client opens no new streams, and those that
    /// it has opened complete.
    mutating func windDown(_ slot: ConnectionSlot, _ carrier: UnsafeMutablePointer<ClientConnection>) {
        engine.windDown(slot)
        if carrier.pointee.streams == 0 { awaitStream(slot, carrier) }
    }

    /// Closes the connection after the response in flight, or after the next one if it is idle. An HTTP/2 client gets
    /// GOAWAY immediately, because a request that races with an abrupt close would have to be retried.
    mutating func endAfterResponse(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.session.endsAfterResponse = true
        if client.pointee.state == .carrying { windDown(slot, client) }
    }
}
