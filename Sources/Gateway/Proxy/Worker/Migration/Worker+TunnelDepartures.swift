import HTTP
import Model
import Posix
import Synchronization
import VirtualIPConnections

/// Detaches tunnels that continue on another node or in a new process, and adopts those that arrive. A tunnel leaves at
/// once, with the bytes that this worker holds, because a busy one may never be without any.
extension Worker where E: ~Copyable {
    /// Whether the tunnel moves in the departure that is in progress, provided that its address does.
    func followsDeparture(_ request: UnsafeMutablePointer<Request>) -> Bool {
        let client = clients[request.pointee.client]
        guard let departure = migration.departure, departure.migrates, hasMovableSockets(request),
            !client.pointee.isSecure || departure.migratesTLS && canMigrateTLS(request.pointee.client)
        else { return false }
        guard departure.isUpgrade else { return client.pointee.tunnelMobility != .none }
        // Other WebSockets stay, because the new process may be of a release that cannot adopt tunnels.
        return request.pointee.isTCP || request.pointee.upstream?.pointee.sourceAddress == .virtual
    }

    /// Detaches the client's tunnel if it has to follow a departure in progress, and returns whether it did.
    @discardableResult
    mutating func departIfDue(_ slot: ConnectionSlot) -> Bool {
        guard migration.isDeparting, let request = request(on: clients[slot]), request.pointee.exchange.isTunnel,
            !clients[slot].pointee.isTunnelEnding, followsDeparture(request), migration.admits(engine.descriptor(slot))
        else { return false }
        let backendSlot = request.pointee.backendConnection
        // A socket without a peer has been reset or closed from both sides, so its tunnel is about to end.
        guard !backendConnections[backendSlot].pointee.isSendBroken,
            let client = MigratedConnection(describing: engine.descriptor(slot)),
            let backend = MigratedConnection(describing: engine.descriptor(backendSlot))
        else { return false }
        detachingTunnels[slot.index] = DetachingTunnel(
            backendSlot: backendSlot, tunnel: MigratedTunnel(origin(of: request), client: client, backend: backend))
        let isHalfClosed = request.pointee.exchange.clientEnded || request.pointee.exchange.backendEnded
        if isHalfClosed, migration.departure?.isUpgrade == false {
            // The second FIN would close a socket, which could then not be captured. Its sender retransmits it.
            for end in [client, backend] { try? Socket.dropIncomingPackets(end.socket.descriptor) }
        }
        releaseDepartingTunnel(request)
        storeScanner.withdraw(slot, clients[slot])
        (clients[slot].pointee.state, clients[slot].pointee.timer) = (.closed, .none)
        let connection = backendConnections[backendSlot]
        (connection.pointee.state, connection.pointee.timer, connection.pointee.request) = (.closed, .none, .none)
        connection.pointee.partner = slot
        for end in [slot, backendSlot] { engine.flushSends(end) }
        for end in [slot, backendSlot] { engine.detach(end) }
        return true
    }

    private mutating func releaseDepartingTunnel(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.isTCP { return releaseTCPRequest(request, .handedOver) }
        counters.pointee.activeRequests.change(by: -1)
        scheduler.endAttempt(&request.pointee.attempts)
        clients[request.pointee.client].pointee.request = .none
        releaseRequest(request)
    }

    /// Takes a detached socket from the engine if it belongs to a tunnel, and returns whether it did.
    mutating func takeDetachedTunnelSocket(_ end: ConnectionSlot) -> Bool {
        let slot = clients.contains(end) ? end : backendConnections[end].pointee.partner
        guard var detaching = detachingTunnels.removeValue(forKey: slot.index) else { return false }
        let socket = engine.takeDetached(end)
        if end == slot { detaching.client = socket } else { detaching.backend = socket }
        guard let client = detaching.client, let backend = detaching.backend else {
            detachingTunnels[slot.index] = detaching
            return true
        }
        freeBackendSlot(detaching.backendSlot)
        freeClientSlot(slot)
        var tunnel = detaching.tunnel
        tunnel.client.socket.tls = client.tls
        tunnel.client.socket.tls?.plaintext.insert(contentsOf: backend.unsent, at: 0)
        tunnel.client.socket.unread = client.tls == nil ? backend.unsent + client.unread : client.unread
        tunnel.backend.socket.unread = client.unsent + backend.unread
        let unreadBytes = max(tunnel.client.socket.unread.count, tunnel.backend.socket.unread.count)
        let isTooLarge =
            unreadBytes > MigratedTunnel.maxUnreadBytes || tunnel.client.socket.tls?.isWithinLimits == false
        if client.hasFailed || backend.hasFailed || isTooLarge {
            tunnel.reset()
        } else if let departure = migration.departure(taking: client.descriptor, hasKeys: client.tls != nil) {
            departure.add(tunnel)
        } else {
            adoptTunnel(tunnel)
        }
        return true
    }

    /// Continues a tunnel from another node or process, or one that returns after a canceled migration. A WebSocket
    /// continues as plain TCP, because its request and its frame boundaries are unknown here.
    mutating func adoptTunnel(_ tunnel: MigratedTunnel) {
        guard let (listener, state) = listener(for: tunnel), connectionBudget.canOpen else { return refuse(tunnel) }
        let target = tunnelDirectory.targets[tunnel.origin.upstream] ?? -1
        let address = CompiledBackendAddress.tcp(tunnel.backend.peer)
        guard let backendSlot = backendConnections.insert(BackendConnection(continuing: address)) else {
            return refuse(tunnel)
        }
        guard let slot = admitTunnelClient(tunnel, on: listener) else {
            backendConnections.remove(backendSlot)
            return refuseConnection(tunnel.backend.socket.descriptor)
        }
        // The engine closes the socket if it fails.
        Socket.resetOnClose(tunnel.backend.socket.descriptor)
        do { try engine.adopt(tunnel.backend.socket.descriptor, as: backendSlot) } catch {
            backendConnections.remove(backendSlot)
            return closeClient(slot, .reset)
        }
        // The sockets may still be set as their previous owner needed them.
        for descriptor in tunnel.descriptors {
            try? TCPRepairSocket.acceptIncomingPackets(descriptor)
            // An end may have been reset while the tunnel was on its way. The usual intervals replace these shortly.
            Socket.enableKeepAlive(descriptor, idleSeconds: 2, intervalSeconds: 2, probes: 30)
        }
        counters.pointee.backendConnections.change(by: 1)
        registerTCPConnection(slot, on: state, tcpListener(of: slot))
        tcpConnections.keepAdmission(tunnel.origin.admission, of: slot)
        let request = allocateTCPRequest(on: slot, target: target)
        scheduler.continueAttempt(
            &request.pointee.attempts, at: address, onAnyPort: tcpConnections[slot].pointee.keepsPort, on: backendSlot,
            now: now)
        _ = request.pointee.exchange.handle(.connected)
        let connection = backendConnections[backendSlot]
        connection.pointee.request = request.pointee.slot
        connection.pointee.isFromVirtualAddress = virtualAddress(of: slot, toReach: address) == tunnel.backend.local.ip
        engine.markTunnel(slot)
        tunnel.client.socket.unread.withUnsafeBytes { engine.unreadFromSocket(slot, $0) }
        tunnel.backend.socket.unread.withUnsafeBytes { engine.unread(backendSlot, $0) }
        if hasLostBackend(request) { return abortTunnel(request, .backendDown) }
        if endIfNoLongerAdmitted(request) { return }
        startTCPTunnel(request)
        // The tunnel has already lasted, so the other nodes learn of it in the next scan.
        clients[slot].pointee.sharedState.markLongLived()
    }

    private func listener(for tunnel: MigratedTunnel) -> (ListenerID, Unmanaged<TCPListenerState>)? {
        let (compiled, target) = (tables.current.pointee.tcpListeners, tunnelDirectory.targets[tunnel.origin.upstream])
        guard let (listener, forwarding) = listeners.listener(for: tunnel, to: target, among: compiled) else {
            return nil
        }
        return (listener, forwarding?.state ?? .passUnretained(tunnelDirectory.continuedWebSockets))
    }

    private mutating func admitTunnelClient(_ tunnel: MigratedTunnel, on listener: ListenerID) -> ConnectionSlot? {
        let (descriptor, settings) = (tunnel.client.socket.descriptor, listeners.settings(listener))
        let slot = admitClient(
            descriptor, by: settings, on: listener, from: tunnel.origin.client, continuing: tunnel.client)
        guard let slot else { return nil }
        let client = clients[slot]
        if client.pointee.state == .awaitingProxyHeader { _ = acquirePeerLimit(of: &client.pointee) }
        client.pointee.state = .open
        (client.pointee.isMigratable, client.pointee.isMigratableWithKeys) = (false, false)
        client.pointee.isContinuedWebSocket = !tunnel.origin.isTCP
        return slot
    }

    private func refuse(_ tunnel: MigratedTunnel) {
        counters.pointee.connectionsRefused.increase()
        tunnel.reset()
    }
}
