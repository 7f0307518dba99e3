import CLinux
import HTTP
import Model
import Posix
import Synchronization
import VirtualIP

extension Worker where E: ~Copyable {
    mutating func handleCommands() {
        for command in handle.mailbox.drain() {
            switch command {
            case .publish(let table): adoptRoutingTable(table)
            case .addListener(let listener, let descriptor, let settings): addListener(listener, descriptor, settings)
            case .setSettings(let listener, let settings): listeners.setSettings(listener, settings)
            case .removeListener(let listener): removeListener(listener)
            case .finishListener(let listener): if listeners.contains(listener) { engine.finishAccepting(on: listener) }
            case .retire(let addresses, let closesIdle): retireAddresses(addresses, closesIdle: closesIdle)
            case .servePeer(let descriptor, let listener): acceptPeerConnection(descriptor, listener: listener)
            case .announceDeparture(let departing): announceDeparture(departing)
            case .depart(let departing): depart(departing)
            case .endDeparture: endDeparture()
            case .adoptConnections(let connections): adoptConnections(connections)
            case .transferToNewProcess(let departing, let deadline): transferToNewProcess(departing, until: deadline)
            case .dropConnections(let addresses): dropConnections(addresses)
            case .drain(let deadline): drain(until: deadline)
            case .wakeQueued(let waiter, let upstream): handleWakeup(waiter, upstream)
            case .resume(let request, let result): resume(request, result)
            }
        }
        publishOldestGeneration()
    }

    private mutating func adoptRoutingTable(_ table: RoutingTable) {
        tables.adopt(table)
        idlePool.adopt(table)
        http2Pool.grow(to: table.runtimeIDBound)
        while let slot = idlePool.takeObsolete(from: backendConnections) { closeBackendConnection(slot) }
        drainObsoleteHTTP2Connections()
    }

    func publishOldestGeneration() {
        handle.oldestGeneration.store(tables.oldestGeneration, ordering: .releasing)
    }

    mutating func startDraining(until deadline: Instant) {
        isDraining = true
        drainDeadline = deadline
        admissionDeadline = min(admissionDeadline, now + options.timings.drainAdmission)
        for listener in listeners.all { closeListener(listener) }
    }

    private mutating func drain(until deadline: Instant) {
        startDraining(until: deadline)
        for index in clients.touchedSlots where clients[ConnectionSlot(index)].pointee.isActive {
            closeWhenIdle(ConnectionSlot(index), clients[ConnectionSlot(index)])
        }
    }

    private mutating func retireAddresses(_ addresses: Set<IPAddress>, closesIdle: Bool) {
        retiringAddresses = addresses
        acceptsLateArrivals = !addresses.isEmpty && !closesIdle
        if addresses.isEmpty { return }
        for index in clients.touchedSlots {
            let (slot, client) = (ConnectionSlot(index), clients[ConnectionSlot(index)])
            guard client.pointee.isActive, let local = engine.localAddress(slot), addresses.contains(local.ip) else {
                continue
            }
            if !closesIdle {
                closeAfterResponse(slot, client)
            } else if let request = request(on: client), request.pointee.exchange.isTunnel {
                handleEvent(.timeout(.tunnel), request)
            } else if client.pointee.isLateArrival {
                // A client that has only just connected is about to send its request, so serve that first.
                closeAfterResponse(slot, client)
            } else {
                closeWhenIdle(slot, client)
            }
        }
    }

    // MARK: - Listeners and new connections

    private mutating func addListener(_ listener: ListenerID, _ descriptor: Int32, _ settings: ListenerSettings) {
        listeners.add(listener, descriptor: descriptor)
        listeners.setSettings(listener, settings)
        do {
            try engine.accept(on: listener, descriptor: descriptor)
        } catch {
            Log.error("proxy: a worker cannot accept connections: \(error)")
            listeners.close(listener)
        }
        if isDraining { closeListener(listener) }
    }

    /// Closes a listener whose address this node is giving up, so that its clients reconnect to the next holder. Idle
    /// connections close now, and others after the response in flight.
    private mutating func removeListener(_ listener: ListenerID) {
        closeListener(listener)
        for index in clients.touchedSlots {
            let client = clients[ConnectionSlot(index)]
            guard client.pointee.listener == listener, client.pointee.isActive else { continue }
            if client.pointee.state == .http2 {
                closeAfterResponse(ConnectionSlot(index), client)
            } else {
                closeWhenIdle(ConnectionSlot(index), client)
            }
        }
    }

    mutating func closeListener(_ listener: ListenerID) {
        guard listeners.contains(listener) else { return }
        engine.removeListener(listener)
        listeners.close(listener)
    }

    mutating func handleAccepted(_ descriptor: Int32, on listener: ListenerID, from peer: SocketAddress) {
        let settings = listeners.settings(listener)
        if isDeparting, settings.allowsMigration, divertToDeparture(descriptor) { return }
        if !settings.allowsPeer(peer.ip) { return rejectProxyHeader(.untrustedSource, descriptor, from: peer) }
        guard let slot = admitClient(descriptor, by: settings, on: listener, from: peer) else { return }
        if settings.proxies.isEmpty { awaitFirstRequest(slot) } else { awaitProxyHeader(slot) }
    }

    mutating func awaitFirstRequest(_ slot: ConnectionSlot) {
        // A client that sends nothing or does not finish its TLS handshake is closed silently, like an idle connection.
        // Trusted proxies get more time, because they open connections in advance.
        let isProxy = tables.current.pointee.clients.trustedField(of: clients[slot].pointee.peer.ip) != nil
        let (head, keepAlive) = (clientTimeouts.requestHead, clientTimeouts.keepAlive)
        setTimer(.keepAlive, slot, isProxy ? max(head, keepAlive) : head)
        if listeners.settings(clients[slot].pointee.listener).acceptsHTTP2 {
            clients[slot].pointee.state = .detectingProtocol
        }
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
    }

    /// Checks the connection limits and gives a client's socket a slot. Returns nil if the connection was refused.
    mutating func admitClient(
        _ descriptor: Int32, by settings: ListenerSettings, on listener: ListenerID, from peer: SocketAddress
    ) -> ConnectionSlot? {
        guard admission.tryAcquire() else {
            refuseConnection(descriptor)
            return nil
        }
        var client = ClientConnection(peer: peer, listener: listener)
        client.isSecure = settings.tlsServer != nil
        client.redirectPort = settings.redirectPort
        client.listenerNameHash = settings.nameHash
        client.isMigratable = settings.allowsMigration
        // With the PROXY protocol, the connection is counted later, against the client address in its header.
        if !settings.proxies.isEmpty {
            client.state = .awaitingProxyHeader
        } else if !acquirePeerLimit(of: &client) {
            admission.release()
            refuseConnection(descriptor)
            return nil
        }
        if isLateArrival(descriptor) {
            client.isLateArrival = true
            client.session.closesAfterResponse = true
        }
        guard let slot = clients.insert(client) else { preconditionFailure("no slot for an admitted client") }
        hasNewActivity = true
        do {
            try engine.adopt(descriptor, as: slot)
        } catch {
            releaseConnectionLimits(clients[slot])
            clients.remove(slot)
            counters.pointee.connectionsRefused.increase()
            return nil
        }
        if let server = settings.tlsServer, settings.proxies.isEmpty { engine.startTLS(slot, with: server, peer: peer) }
        counters.pointee.connectionsAccepted.increase()
        counters.pointee.clientConnections.change(by: 1)
        return slot
    }

    /// Whether a new connection arrived on a virtual address that is moving to another node, and cannot migrate with
    /// it.
    private func isLateArrival(_ descriptor: Int32) -> Bool {
        guard !retiringAddresses.isEmpty || isDeparting, let local = Socket.localAddress(of: descriptor)?.ip else {
            return false
        }
        return retiringAddresses.contains(local) || (isDeparting && departure?.addresses.contains(local) == true)
    }

    /// Counts the connection against the limit of its peer's address, and returns false if that limit is reached. A
    /// trusted proxy's connection is exempt, because its requests are counted per client instead.
    func acquirePeerLimit(of client: inout ClientConnection) -> Bool {
        let settings = tables.current.pointee.clients
        if settings.trustedField(of: client.peer.ip) != nil { return true }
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
            if listeners.resumeAt == .distantFuture {
                Log.warning("proxy: temporarily not accepting connections: \(SystemError.message(for: code))")
            }
            listeners.pause(listener, until: now + options.timings.acceptBackoff)
        default: break
        }
    }

    mutating func resumeListeners() {
        for listener in listeners.takeResumable(now: now) { engine.resumeAccepting(on: listener) }
    }
}
