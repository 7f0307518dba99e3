import Glibc
import Posix
import VirtualIP

/// Connection migration: detaches client connections that continue on another node or in a new process, and adopts
/// those that arrive.
extension Worker where E: ~Copyable {
    /// Marks the in-flight requests on departing connections, so that the migration can wait for them. Clients with
    /// migratable connections notice nothing; the others get `Connection: close` or GOAWAY.
    mutating func announce(_ departing: DepartingConnections) {
        departure = departing
        isDeparting = false
        var requests = 0
        for index in clients.touchedSlots {
            let client = clients[ConnectionSlot(index)]
            client.pointee.isAwaited = false
            guard client.pointee.isServed, belongs(ConnectionSlot(index), to: departing) else { continue }
            if !client.pointee.isPortable { endAfterResponse(ConnectionSlot(index), client) }
            guard let request = request(on: client), !request.pointee.exchange.isTunnel else { continue }
            client.pointee.isAwaited = true
            requests += 1
        }
        departing.await(requests)
    }

    /// Detaches the departing connections that are between requests now, and the others as soon as they are. When
    /// moving to another node, tunnels are closed because their backend connection is here, and so are connections
    /// whose state cannot be migrated.
    mutating func depart(_ departing: DepartingConnections) {
        departure = departing
        isDeparting = true
        for index in clients.touchedSlots {
            let (slot, client) = (ConnectionSlot(index), clients[ConnectionSlot(index)])
            guard client.pointee.isServed, belongs(slot, to: departing) else { continue }
            if let request = request(on: client), request.pointee.exchange.isTunnel {
                if !departing.areForNewProcess { report(.timeout(.tunnel), request) }
            } else if !client.pointee.isPortable, departing.areForNewProcess {
                endAfterResponse(slot, client)
            } else if !client.pointee.isPortable {
                endSoon(slot, client)
            } else if client.pointee.isBetweenRequests {
                letGo(slot, client)
            }
        }
    }

    /// Hands all migratable connections to the new process of an upgrade, and drains the others until `deadline`.
    mutating func leaveToNewProcess(_ departing: DepartingConnections, until deadline: Instant) {
        beginDraining(until: deadline)
        depart(departing)
    }

    /// Closes every connection that could still start a request here, because outdated routes and credentials would
    /// decide it. In-flight requests and tunnels continue.
    mutating func stopAdmittingRequests() {
        admitsRequests = false
        admissionDeadline = .distantFuture
        // A connection that the kernel accepted just before its listener closed has missed the departure.
        if let departure, departure.areForNewProcess { depart(departure) }
        for index in clients.touchedSlots {
            let (slot, client) = (ConnectionSlot(index), clients[ConnectionSlot(index)])
            guard client.pointee.isServed, client.pointee.request == .none else { continue }
            let leavesAfterSend = isDeparting && client.pointee.isPortable && client.pointee.afterSend == .nextRequest
            if !leavesAfterSend { endSoon(slot, client) }
        }
    }

    mutating func stayed() {
        departure = nil
        isDeparting = false
    }

    /// Detaches the connection if it is due to migrate. Call this at the end of an exchange while a departure is in
    /// progress.
    ///
    /// - Returns: True if the connection is leaving, so that no further request may be read from it.
    mutating func isLeaving(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) -> Bool {
        noteAnswered(client)
        guard isDeparting, client.pointee.isPortable, let departure, belongs(slot, to: departure) else { return false }
        letGo(slot, client)
        return true
    }

    func noteAnswered(_ client: UnsafeMutablePointer<ClientConnection>) {
        guard client.pointee.isAwaited else { return }
        client.pointee.isAwaited = false
        departure?.answered()
    }

    private mutating func letGo(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        engine.settle(slot)
        if engine.unsentBytes(slot) > 0 {
            client.pointee.afterSend = .nextRequest
            return awaitSend(slot, client)
        }
        withdraw(slot)
        client.pointee.state = .closed
        client.pointee.timer = .none
        timers.cancel(slot)
        engine.detach(slot)
    }

    mutating func abandon(_ addresses: Set<IPAddress>) {
        for index in clients.touchedSlots {
            let slot = ConnectionSlot(index)
            // HTTP/2 streams are skipped, because they end with their connection.
            guard clients[slot].pointee.isServed, !clients[slot].pointee.isStream,
                let own = engine.localAddress(slot), addresses.contains(own.ip)
            else { continue }
            TCPRepairSocket.abandon(engine.descriptor(slot))
            clientLost(slot)
        }
    }

    mutating func detached(_ slot: ConnectionSlot) {
        let socket = engine.takeDetached(slot)
        if let departure {
            departure.add(socket)
        } else {
            close(socket.descriptor)
        }
        clientClosed(slot)
    }

    /// Hands a newly accepted socket straight to the departure if its local address is migrating. Returns false if the
    /// connection stays here.
    func leavesAtOnce(_ descriptor: Int32) -> Bool {
        guard isDeparting, let departure, let own = Socket.localAddress(of: descriptor)?.ip,
            departure.addresses.contains(own)
        else { return false }
        departure.add(DetachedSocket(descriptor: descriptor, unread: []))
        return true
    }

    private func belongs(_ slot: ConnectionSlot, to departing: DepartingConnections) -> Bool {
        if departing.areForNewProcess { return true }
        return engine.localAddress(slot).map { departing.addresses.contains($0.ip) } ?? false
    }

    /// Continues serving connections that have migrated here, or that return after a canceled migration.
    mutating func takeIn(_ connections: [MigratedConnection]) {
        for connection in connections {
            let descriptor = connection.socket.descriptor
            guard let listener = listeners.listener(onPort: connection.local.port),
                listeners.settings(listener).arePortable
            else {
                refuse(descriptor)
                continue
            }
            let settings = listeners.settings(listener)
            guard let slot = enter(descriptor, by: settings, on: listener, from: connection.peer) else { continue }
            if settings.takesHTTP2 { clients[slot].pointee.state = .greeting }
            connection.socket.unread.withUnsafeBytes { engine.unread(slot, $0) }
            nextRequest(slot, clients[slot])
        }
    }
}
