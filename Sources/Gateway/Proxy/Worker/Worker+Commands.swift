import CLinux
import Posix
import Synchronization
import VirtualIP

extension Worker where E: ~Copyable {
    mutating func takeCommands() {
        for command in handle.mailbox.drain() {
            switch command {
            case .publish(let table): adopt(table)
            case .addListener(let listener, let descriptor, let settings): addListener(listener, descriptor, settings)
            case .setSettings(let listener, let settings): listeners.setSettings(listener, settings)
            case .removeListener(let listener): abandon(listener)
            case .finishListener(let listener): if listeners.contains(listener) { engine.finishAccepting(on: listener) }
            case .retire(let addresses, let endsIdle): retire(addresses, endsIdle: endsIdle)
            case .takeVisitor(let descriptor, let listener): takeVisitor(descriptor, listener: listener)
            case .announce(let departing): announce(departing)
            case .depart(let departing): depart(departing)
            case .stayed: stayed()
            case .takeIn(let connections): takeIn(connections)
            case .leaveToNewProcess(let departing, let deadline): leaveToNewProcess(departing, until: deadline)
            case .abandon(let addresses): abandon(addresses)
            case .drain(let deadline): drain(until: deadline)
            case .serve(let waiter, let upstream): serveWaiting(waiter, upstream)
            case .proceed(let request, let end): proceed(request, end)
            }
        }
        reportOldestTable()
    }

    private mutating func adopt(_ table: RoutingTable) {
        tables.adopt(table)
        pool.adopt(table)
        streamPool.grow(to: table.runtimeIDBound)
        while let slot = pool.takeForeign(from: upstreams) { closeUpstream(slot) }
        endForeignSessions()
    }

    func reportOldestTable() {
        handle.oldestGeneration.store(tables.oldestGeneration, ordering: .releasing)
    }

    mutating func beginDraining(until deadline: Instant) {
        isDraining = true
        drainDeadline = deadline
        admissionDeadline = min(admissionDeadline, now + options.pauses.lastRequests)
        for listener in listeners.all { closeListener(listener) }
    }

    private mutating func drain(until deadline: Instant) {
        beginDraining(until: deadline)
        for index in clients.touchedSlots where clients[ConnectionSlot(index)].pointee.isServed {
            endSoon(ConnectionSlot(index), clients[ConnectionSlot(index)])
        }
    }

    private mutating func retire(_ addresses: Set<IPAddress>, endsIdle: Bool) {
        retiring = addresses
        takesLateClients = !addresses.isEmpty && !endsIdle
        if addresses.isEmpty { return }
        for index in clients.touchedSlots {
            let (slot, client) = (ConnectionSlot(index), clients[ConnectionSlot(index)])
            guard client.pointee.isServed, let own = engine.localAddress(slot), addresses.contains(own.ip) else {
                continue
            }
            if !endsIdle {
                endAfterResponse(slot, client)
            } else if let request = request(on: client), request.pointee.exchange.isTunnel {
                report(.timeout(.tunnel), request)
            } else if client.pointee.isLate {
                // A client that has only just connected is about to send its request, so serve that first.
                endAfterResponse(slot, client)
            } else {
                endSoon(slot, client)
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
            Log.error("proxy: a worker can not accept connections: \(error)")
            listeners.close(listener)
        }
        if isDraining { closeListener(listener) }
    }

    /// Closes a listener whose address this node is giving up, so that its clients reconnect to the next holder. Idle
    /// connections close now, and others after the response in flight.
    private mutating func abandon(_ listener: ListenerID) {
        closeListener(listener)
        for index in clients.touchedSlots {
            let client = clients[ConnectionSlot(index)]
            guard client.pointee.listener == listener, client.pointee.isServed else { continue }
            if client.pointee.state == .carrying {
                endAfterResponse(ConnectionSlot(index), client)
            } else {
                endSoon(ConnectionSlot(index), client)
            }
        }
    }

    mutating func closeListener(_ listener: ListenerID) {
        guard listeners.contains(listener) else { return }
        engine.removeListener(listener)
        listeners.close(listener)
    }

    mutating func accepted(_ descriptor: Int32, on listener: ListenerID, from peer: SocketAddress) {
        let settings = listeners.settings(listener)
        if isDeparting, settings.arePortable, leavesAtOnce(descriptor) { return }
        if !settings.believe(peer.ip) { return refuseIntroduction(.untrustedSource, descriptor, from: peer) }
        guard let slot = enter(descriptor, by: settings, on: listener, from: peer) else { return }
        if settings.proxies.isEmpty { awaitFirstRequest(slot) } else { awaitIntroduction(slot) }
    }

    mutating func awaitFirstRequest(_ slot: ConnectionSlot) {
        // A client that sends nothing or does not finish its TLS handshake is closed silently, like an idle connection.
        // Trusted proxies get more time, because they open connections in advance.
        let isProxy = tables.current.pointee.clients.trustedField(of: clients[slot].pointee.peer.ip) != nil
        let (head, keepAlive) = (clientTimeouts.requestHead, clientTimeouts.keepAlive)
        setTimer(.keepAlive, slot, isProxy ? max(head, keepAlive) : head)
        if listeners.settings(clients[slot].pointee.listener).takesHTTP2 { clients[slot].pointee.state = .greeting }
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
    }

    /// Checks the connection limits and gives a client's socket a slot. Returns nil if the connection was refused.
    mutating func enter(
        _ descriptor: Int32, by settings: ListenerSettings, on listener: ListenerID, from peer: SocketAddress
    ) -> ConnectionSlot? {
        guard admission.enter() else {
            refuse(descriptor)
            return nil
        }
        var client = ClientConnection(peer: peer, listener: listener)
        client.isSecure = settings.server != nil
        client.redirectPort = settings.redirectPort
        client.listenerName = settings.name
        client.isPortable = settings.arePortable
        // With the PROXY protocol, the connection is counted later, against the client address in its header.
        if !settings.proxies.isEmpty {
            client.state = .introducing
        } else if !countPeer(of: &client) {
            admission.leave()
            refuse(descriptor)
            return nil
        }
        if isLate(descriptor) {
            client.isLate = true
            client.session.endsAfterResponse = true
        }
        guard let slot = clients.insert(client) else { preconditionFailure("no slot for an admitted client") }
        hasUnsettled = true
        do {
            try engine.adopt(descriptor, as: slot)
        } catch {
            leave(clients[slot])
            clients.remove(slot)
            counters.pointee.connectionsRefused.increase()
            return nil
        }
        if let server = settings.server, settings.proxies.isEmpty { engine.secure(slot, with: server, peer: peer) }
        counters.pointee.connectionsAccepted.increase()
        counters.pointee.clientConnections.change(by: 1)
        return slot
    }

    /// Whether a new connection arrived on a virtual address that is moving to another node, and cannot migrate with
    /// it.
    private func isLate(_ descriptor: Int32) -> Bool {
        guard !retiring.isEmpty || isDeparting, let own = Socket.localAddress(of: descriptor)?.ip else { return false }
        return retiring.contains(own) || (isDeparting && departure?.addresses.contains(own) == true)
    }

    /// Counts the connection against the limit of its peer's address, and returns false if that limit is reached. A
    /// trusted proxy's connection is exempt, because its requests are counted per client instead.
    func countPeer(of client: inout ClientConnection) -> Bool {
        let settings = tables.current.pointee.clients
        if settings.trustedField(of: client.peer.ip) != nil { return true }
        client.isPeerCounted = admission.enter(from: client.peer.ip, limit: settings.connectionsPerAddress)
        return client.isPeerCounted
    }

    func leave(_ client: UnsafeMutablePointer<ClientConnection>) {
        admission.leave()
        if client.pointee.isPeerCounted { admission.leave(from: client.pointee.peer.ip) }
    }

    func refuse(_ descriptor: Int32) {
        counters.pointee.connectionsRefused.increase()
        Socket.resetWhenClosed(descriptor)
        close(descriptor)
    }

    /// Pauses a listener after a failed accept. A shortage of descriptors or memory is temporary, so accepting resumes
    /// after a delay. A listener that was shut down stays paused until the command to close it arrives.
    mutating func acceptFailed(_ listener: ListenerID, _ code: Int32) {
        engine.pauseAccepting(on: listener)
        switch code {
        case EMFILE, ENFILE, ENOBUFS, ENOMEM:
            if listeners.resumeAt == .distantFuture {
                Log.warning("proxy: temporarily not accepting connections: \(SystemError.message(for: code))")
            }
            listeners.pause(listener, until: now + options.pauses.accept)
        default: break
        }
    }

    mutating func resumeListeners() {
        for listener in listeners.takeResumable(now: now) { engine.resumeAccepting(on: listener) }
    }
}
