import CLinux
import HTTP
import Model
import Posix
import Synchronization
import VirtualIPConnections

/// Accepting client connections. This is where the path of a request starts; it continues in `Worker+Requests.swift`.
extension Worker where E: ~Copyable {
    mutating func handleAccepted(_ connection: AcceptedConnection) {
        let (descriptor, listener, peer) = (connection.descriptor, connection.listener, connection.peer)
        if admission.occupancy != .low { evictIdleConnections() }
        let settings = listeners.settings(listener)
        handle.arrivals.record(descriptor, from: peer)
        if settings.allowsMigration, migration.divertToDeparture(descriptor) { return }
        if !settings.allowsPeer(peer.ip) { return rejectProxyHeader(.untrustedSource, descriptor, from: peer) }
        guard let slot = admitClient(descriptor, by: settings, on: listener, from: peer) else { return }
        if settings.proxyProtocolSources.isEmpty { awaitFirstRequest(slot) } else { awaitProxyHeader(slot) }
    }

    mutating func awaitFirstRequest(_ slot: ConnectionSlot) {
        let settings = listeners.settings(clients[slot].pointee.listener)
        if settings.forwardsTCP { return startTCPConnection(slot) }
        // A client that sends nothing or does not finish its TLS handshake is closed silently, like an idle connection.
        // Trusted proxies get more time, because they open connections in advance.
        let isProxy =
            tables.current.pointee.clients.proxies(of: settings.nameHash).trustedField(
                of: clients[slot].pointee.peer.ip) != nil
        let (head, keepAlive) = (clientTimeouts.requestHead, clientTimeouts.keepAlive)
        setTimer(.keepAlive, slot, isProxy ? max(head, keepAlive) : head)
        if settings.acceptsHTTP2 { clients[slot].pointee.state = .detectingProtocol }
        if migration.isDeparting {
            limitWaitIfMoving(slot, clients[slot])
            if clients[slot].pointee.isSecure, isDueToDepart(slot, clients[slot]) {
                awaitHandshakeToDepart(slot, clients[slot])
            }
        }
        engine.receive(slot, limit: ReceiveBufferLayout.headCapacity)
    }

    /// Checks the connection limits and gives a client's socket a slot. Returns nil if the connection was refused.
    ///
    /// - Parameter session: The TLS session of a connection that has migrated here.
    mutating func admitClient(
        _ descriptor: Int32, by settings: ListenerSettings, on listener: ListenerID, from peer: SocketAddress,
        continuing migrated: MigratedConnection? = nil
    ) -> ConnectionSlot? {
        let isReserved = migrated?.reservation != nil
        guard admission.tryAcquire(isReserved: isReserved) else {
            overload.count(.connectionLimit)
            refuseConnection(descriptor)
            return nil
        }
        var client = ClientConnection(peer: peer, listener: listener)
        client.isSecure = settings.tlsServer != nil
        client.redirectPort = settings.redirectPort
        client.listenerNameHash = settings.nameHash
        client.isMigratable = settings.allowsMigration
        client.isMigratableWithKeys = settings.allowsMigrationWithKeys
        // With the PROXY protocol, the connection is counted against the per-address limit later, using the client
        // address in its header.
        if !settings.proxyProtocolSources.isEmpty {
            client.state = .awaitingProxyHeader
        } else if !acquirePeerLimit(of: &client), !isReserved {
            admission.release()
            refuseConnection(descriptor)
            return nil
        }
        markIfLateArrival(&client, descriptor)
        guard let slot = clients.insert(client) else { preconditionFailure("no slot for an admitted client") }
        storeScanner.recordActivity()
        do {
            try engine.adopt(descriptor, as: slot)
        } catch {
            releaseConnectionLimits(clients[slot])
            clients.remove(slot)
            counters.pointee.connectionsRefused.increase()
            return nil
        }
        counters.pointee.connectionsAccepted.increase()
        counters.pointee.clientConnections.change(by: 1)
        guard let server = settings.tlsServer else { return slot }
        guard let session = migrated?.socket.tls else {
            if settings.proxyProtocolSources.isEmpty { engine.startTLS(slot, with: server, peer: peer) }
            return slot
        }
        if engine.continueTLS(slot, session, with: server, peer: peer) { return slot }
        counters.pointee.connectionsRefused.increase()
        closeClient(slot, .reset)
        return nil
    }

    /// Counts the connection against the limit of its peer's address, and returns false if that limit is reached. A
    /// trusted proxy's connection is exempt, because its requests are counted per client instead.
    func acquirePeerLimit(of client: inout ClientConnection) -> Bool {
        let settings = tables.current.pointee.clients
        if settings.proxies(of: client.listenerNameHash).trustedField(of: client.peer.ip) != nil { return true }
        client.isPeerCounted = admission.tryAcquire(from: client.peer.ip, limit: settings.maxConnectionsPerAddress)
        return client.isPeerCounted
    }

    func releaseConnectionLimits(_ client: UnsafeMutablePointer<ClientConnection>) {
        admission.release()
        if client.pointee.isPeerCounted { admission.release(from: client.pointee.peer.ip) }
    }

    func refuseConnection(_ descriptor: Int32) {
        counters.pointee.connectionsRefused.increase()
        Socket.resetOnClose(descriptor)
        close(descriptor)
    }

    /// Pauses a listener after a failed accept. A shortage of descriptors or memory is temporary, so accepting resumes
    /// after a delay. A listener that was shut down stays paused until the command to close it arrives.
    mutating func handleAcceptFailed(_ listener: ListenerID, _ code: Int32) {
        engine.pauseAccepting(on: listener)
        switch code {
        case EMFILE, ENFILE, ENOBUFS, ENOMEM:
            counters.pointee.shortage.store(code, ordering: .relaxed)
            listeners.pause(listener, until: now + options.timings.acceptBackoff)
        default: break
        }
    }

    mutating func resumeListeners() {
        for listener in listeners.takeResumable(now: now) { engine.resumeAccepting(on: listener) }
    }
}
