import HTTP
import Model
import Posix

/// The tunnel of a TCP connection differs from that of an upgraded request: it splices bulk data, and
/// sends a FIN only where the other side has sent one.
extension Worker where E: ~Copyable {
    /// After this many bytes at once, the next ones are spliced. Fewer are cheaper to copy, because their receives and
    /// sends share system calls with those of other connections.
    static var bulkBytes: Int { SendBatch.maxSendBytes }

    /// Starts to relay in both directions. The request's backend connection must be established.
    mutating func startTCPTunnel(_ request: UnsafeMutablePointer<Request>) {
        if hasLostBackend(request) { return abortTunnel(request, .backendDown) }
        let (slot, client) = (request.pointee.client, clients[request.pointee.client])
        request.pointee.response.status = 101
        engine.markTunnel(request.pointee.backendConnection)
        // Most connections end sooner, and so save the system calls that turn on keepalive.
        setTimer(.tcpKeepAlive, slot, .seconds(10))
        notifyDepartureOfResponse(client)
        prepareTunnelForFailover(request)
        if departIfDue(slot) { return }
        receiveForTunnel(from: slot, request)
        // A tunnel that has migrated here may have brought sealed records along, which go first.
        guard engine.unsentBytes(slot) > 0 else { return continueTunnel(request.pointee.backendConnection, request) }
        client.pointee.afterSend.insert(.resumeResponse)
        setTunnelTimer(request)
    }

    @inline(__always)
    mutating func receiveForTCP(from slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>, isBulk: Bool) {
        let (client, connection) = (request.pointee.client, tcpConnections[request.pointee.client])
        if slot == client ? request.pointee.exchange.clientEnded : request.pointee.exchange.backendEnded { return }
        if slot == client ? connection.pointee.isClientEOFDeferred : connection.pointee.isBackendEOFDeferred {
            return passEOF(from: slot, request)
        }
        let splices =
            slot == client
            ? connection.pointee.fromClient.splicesNext(afterBulk: isBulk)
            : connection.pointee.fromBackend.splicesNext(afterBulk: isBulk)
        guard splices, !grants.hasAnyExpired(at: now) else {
            return engine.receive(slot, limit: ReceiveBufferLayout.unreadCapacity)
        }
        engine.relay(slot, to: slot == client ? request.pointee.backendConnection : client)
    }

    mutating func handleRelayed(_ slot: ConnectionSlot, _ count: Int) {
        let isBulk = count >= Self.bulkBytes
        guard clients.contains(slot) else {
            let request = requests[backendConnections[slot].pointee.request]
            counters.pointee.bytesSent.increase(by: UInt64(count))
            request.pointee.sentBytes += UInt64(count)
            tcpConnections[request.pointee.client].pointee.counters.countSent(count)
            return continueTunnel(slot, request, isBulk: isBulk)
        }
        let request = requests[clients[slot].pointee.request]
        counters.pointee.bytesReceived.increase(by: UInt64(count))
        request.pointee.receivedBytes += UInt64(count)
        tcpConnections[slot].pointee.counters.countReceived(count)
        setTunnelTimer(request)
        receiveForTunnel(from: slot, request, isBulk: isBulk)
    }

    /// Passes a half-close on, but only once the kernel has taken the bytes before it. The second one closes both
    /// sockets, which would discard the rest of a batched send that turned out to be short.
    mutating func passEOF(from slot: ConnectionSlot, _ request: UnsafeMutablePointer<Request>) {
        let client = request.pointee.client
        // After a send has taken the socket's error, a receive sees only an EOF.
        if slot == client, tcpConnections[client].pointee.isClientReset { return handleEvent(.clientLost, request) }
        let target = slot == client ? request.pointee.backendConnection : client
        engine.flushSendsBeforeFIN(target)
        let mustWait = engine.unsentBytes(target) > 0
        if slot == client {
            tcpConnections[client].pointee.isClientEOFDeferred = mustWait
        } else {
            tcpConnections[client].pointee.isBackendEOFDeferred = mustWait
            if mustWait { clients[client].pointee.afterSend.insert(.resumeResponse) }
        }
        if !mustWait { handleEvent(slot == client ? .clientEOF : .backendEOF(.possiblyReceived), request) }
    }

    /// Handles a client's reset or a failed send to it. If its tunnel has not started, the backend first gets what the
    /// client has sent. A client that closes with a TLS session ticket unread causes a reset without meaning to.
    mutating func handleClientReset(_ slot: ConnectionSlot) {
        if request(on: clients[slot])?.pointee.isStartingScript == true { return }
        guard clients[slot].pointee.isTCP, let request = request(on: clients[slot]), !request.pointee.exchange.isTunnel
        else { return handleClientLost(slot) }
        tcpConnections[slot].pointee.isClientReset = true
    }

    /// The client's socket has keepalive from its listener, but with shorter intervals if it has migrated here.
    func enableTCPKeepAlive(_ client: UnsafeMutablePointer<ClientConnection>) {
        guard let request = request(on: client) else { return }
        for slot in [request.pointee.client, request.pointee.backendConnection] {
            Socket.enableKeepAlive(engine.descriptor(slot))
        }
    }
}
