import Glibc
import Posix

/// The PROXY protocol: reads headers from proxies in front of the gateway, and sends headers to backends.
extension Worker where E: ~Copyable {
    // MARK: - From proxies

    mutating func awaitIntroduction(_ slot: ConnectionSlot) {
        setTimer(.introduction, slot, clientTimeouts.requestHead)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
    }

    mutating func readIntroduction(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let source = UnsafeRawBufferPointer(bytes)
        switch ProxyHeaderParser.parse(source.bytes) {
        case .incomplete:
            engine.unread(slot, source)
            engine.receiveMore(slot)
        case .invalid(let fault): refuseIntroduction(fault, slot)
        case .complete(let header):
            // Put back the bytes after the header, so that they are received again, through TLS if the listener uses
            // it.
            engine.unread(slot, UnsafeRawBufferPointer(rebasing: source[header.byteCount...]))
            client.pointee.receivedBytes = 0
            serveIntroduced(slot, client, header.client)
        }
    }

    private mutating func serveIntroduced(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ named: SocketAddress?
    ) {
        if let named { client.pointee.peer = named }
        guard countPeer(of: &client.pointee) else {
            counters.pointee.connectionsRefused.increase()
            return closeClient(slot, .reset)
        }
        counters.pointee.introductions.accepted.increase()
        client.pointee.state = .open
        if client.pointee.isSecure {
            guard let server = listeners.settings(client.pointee.listener).server else {
                return closeClient(slot, .reset)
            }
            engine.secure(slot, with: server, peer: client.pointee.peer)
        }
        awaitFirstRequest(slot)
    }

    /// Handles a connection that ends before its PROXY header is complete. If nothing was sent, it is a load balancer's
    /// TCP health check and not an error.
    mutating func introductionEnded(_ slot: ConnectionSlot) {
        if clients[slot].pointee.receivedBytes == 0 { return closeClient(slot, .orderly) }
        refuseIntroduction(.aborted, slot)
    }

    mutating func refuseIntroduction(_ fault: ProxyHeaderError, _ slot: ConnectionSlot) {
        note(fault, from: clients[slot].pointee.peer)
        closeClient(slot, .reset)
    }

    mutating func refuseIntroduction(_ fault: ProxyHeaderError, _ descriptor: Int32, from peer: SocketAddress) {
        note(fault, from: peer)
        Socket.resetWhenClosed(descriptor)
        close(descriptor)
    }

    private mutating func note(_ fault: ProxyHeaderError, from peer: SocketAddress) {
        counters.pointee.introductions.refused[fault].pointee.increase()
        guard let others = introductionPace.next(at: now) else { return }
        Log.info(
            "proxy: refused a connection from \(peer) without an acceptable PROXY header: \(fault.name)\(others)")
    }

    // MARK: - To backends

    /// Sends the PROXY header on a new backend connection if the upstream requires one. On a TLS connection, the TLS
    /// layer has already sent it. Returns false if the header cannot be sent at once.
    mutating func introduce(_ request: UnsafeMutablePointer<Request>, to slot: ConnectionSlot) -> Bool {
        let upstream = upstreams[slot]
        if upstream.pointee.security != nil { return true }
        let header = introduction(of: request)
        if header.isEmpty { return true }
        upstream.pointee.sentBytes += UInt64(header.count)
        switch engine.send(slot, header) {
        case .done: return true
        case .pending, .failed: return false
        }
    }

    /// Writes the PROXY header for the request's backend into `headBuffer`. The result is empty if the upstream does
    /// not use the PROXY protocol.
    func introduction(of request: UnsafeMutablePointer<Request>) -> UnsafeRawBufferPointer {
        guard let version = request.pointee.route?.pointee.introduces else { return .empty }
        let peer = clients[request.pointee.client].pointee.peer
        let address = request.pointee.address
        // The port of a client whose address came from a trusted proxy's forwarding field is unknown.
        let port = address == peer.ip ? peer.port : 0
        let own = engine.localAddress(request.pointee.client) ?? SocketAddress(ip: IPAddress(v4: 0), port: 0)
        let count = ProxyHeaderWriter.write(
            version, client: SocketAddress(ip: address, port: port), server: own, into: headBuffer)
        return UnsafeRawBufferPointer(rebasing: headBuffer[..<count])
    }
}
