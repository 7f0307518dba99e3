import Glibc
import HTTP
import Model
import Posix

/// The PROXY protocol: reads headers from proxies in front of the gateway, and sends headers to backends.
extension Worker where E: ~Copyable {
    // MARK: - From proxies

    mutating func awaitProxyHeader(_ slot: ConnectionSlot) {
        setTimer(.proxyHeader, slot, clientTimeouts.requestHead)
        if migration.isDeparting { limitWaitIfMoving(slot, clients[slot]) }
        engine.receive(slot, limit: ReceiveBufferLayout.headCapacity)
    }

    mutating func readProxyHeader(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        let source = UnsafeRawBufferPointer(bytes)
        switch ProxyHeaderParser.parse(source.bytes) {
        case .incomplete:
            engine.unread(slot, source)
            engine.receiveMore(slot)
        case .invalid(let error): rejectProxyHeader(error, slot)
        case .complete(let header):
            // Put back the bytes after the PROXY header, so that they are received again, through TLS if the listener
            // uses it.
            engine.unread(slot, UnsafeRawBufferPointer(rebasing: source[header.byteCount...]))
            client.pointee.receivedBytes = 0
            acceptProxiedClient(slot, client, header.client)
        }
    }

    private mutating func acceptProxiedClient(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ clientAddress: SocketAddress?
    ) {
        if let clientAddress { client.pointee.peer = clientAddress }
        guard acquirePeerLimit(of: &client.pointee) else {
            counters.pointee.connectionsRefused.increase()
            return closeClient(slot, .reset)
        }
        counters.pointee.proxyHeaders.accepted.increase()
        client.pointee.state = .open
        if client.pointee.isSecure {
            guard let server = listeners.settings(client.pointee.listener).tlsServer else {
                return closeClient(slot, .reset)
            }
            engine.startTLS(slot, with: server, peer: client.pointee.peer)
        }
        awaitFirstRequest(slot)
    }

    /// Handles a connection that ends before its PROXY header is complete. If nothing was sent, it is a load balancer's
    /// TCP health check and not an error.
    mutating func handleEOFBeforeProxyHeader(_ slot: ConnectionSlot) {
        if clients[slot].pointee.receivedBytes == 0 { return closeClient(slot, .graceful) }
        rejectProxyHeader(.aborted, slot)
    }

    mutating func rejectProxyHeader(_ error: ProxyHeaderError, _ slot: ConnectionSlot) {
        recordProxyHeaderError(error, from: clients[slot].pointee.peer)
        closeClient(slot, .reset)
    }

    mutating func rejectProxyHeader(_ error: ProxyHeaderError, _ descriptor: Int32, from peer: SocketAddress) {
        recordProxyHeaderError(error, from: peer)
        Socket.resetOnClose(descriptor)
        close(descriptor)
    }

    private mutating func recordProxyHeaderError(_ error: ProxyHeaderError, from peer: SocketAddress) {
        counters.pointee.proxyHeaders.refused[error].pointee.increase()
        guard let suppressedSuffix = proxyHeaderLogThrottle.next(at: now) else { return }
        Log.info(
            "proxy: refused a connection from \(peer) without an acceptable PROXY header: \(error.name)\(suppressedSuffix)"
        )
    }

    // MARK: - To backends

    /// Returns the bytes that precede the request on a new backend connection: a PROXY header, if the upstream requires
    /// one, or the preface of a connection to another node's cache.
    func preamble(of request: UnsafeMutablePointer<Request>) -> UnsafeRawBufferPointer {
        if let subrequest = request.pointee.subrequest { return subrequest.pointee.preamble.bytes }
        return proxyHeader(request.pointee.upstream?.pointee.proxyProtocol, for: request)
    }

    /// Sends the PROXY header or other preamble on a new plaintext backend connection; the TLS layer sends it on a TLS
    /// connection. Returns false if it cannot be sent at once.
    mutating func sendPreamble(_ request: UnsafeMutablePointer<Request>, to slot: ConnectionSlot) -> Bool {
        let connection = backendConnections[slot]
        if connection.pointee.tlsClient != nil { return true }
        let preamble = preamble(of: request)
        if preamble.isEmpty { return true }
        connection.pointee.sentBytes += UInt64(preamble.count)
        switch engine.send(slot, preamble) {
        case .done: return true
        case .pending, .failed: return false
        }
    }

    /// Writes a PROXY header for the client of `request` into `scratch.head`. The result is empty if `version` is nil.
    func proxyHeader(_ version: ProxyHeaderVersion?, for request: UnsafeMutablePointer<Request>)
        -> UnsafeRawBufferPointer
    {
        guard let version else { return .empty }
        let peer = clients[request.pointee.client].pointee.peer
        let address = request.pointee.clientAddress
        // The port of a client whose address came from a trusted proxy's forwarding field is unknown.
        let port = address == peer.ip ? peer.port : 0
        let local = engine.localAddress(request.pointee.client) ?? SocketAddress(ip: IPAddress(v4: 0), port: 0)
        let count = ProxyHeaderWriter.write(
            version, client: SocketAddress(ip: address, port: port), server: local, into: scratch.head)
        return UnsafeRawBufferPointer(rebasing: scratch.head[..<count])
    }
}
