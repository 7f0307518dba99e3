import Glibc
import HTTP
import Model
import Posix
import VirtualIPConnections

/// Connection migration: detaches client connections that continue on another node or in a new process, and adopts
/// those that arrive.
extension Worker where E: ~Copyable {
    /// Hands all migratable connections to the new process of an in-place upgrade, and drains the others until
    /// `deadline`.
    mutating func transferToNewProcess(_ departing: DepartingConnections, until deadline: Instant) {
        startDraining(until: deadline)
        releaseToNewProcess(departing)
    }

    /// Detaches the connections that are between requests now, and the others as soon as they are. Tunnels that
    /// cannot migrate stay, and the clients of other connections that cannot migrate get `Connection: close` or GOAWAY.
    private mutating func releaseToNewProcess(_ departing: DepartingConnections) {
        migration.depart(departing, idleUntil: .distantFuture)
        for slot in clients.liveSlots {
            let client = clients[slot]
            guard client.pointee.isActive, !departIfDue(slot), request(on: client)?.pointee.exchange.isTunnel != true
            else { continue }
            checkTLSMobility(slot, client)
            if !migration.migrates(client.pointee) {
                closeAfterResponse(slot, client)
            } else if client.pointee.isBetweenRequests {
                detachClient(slot, client)
            }
        }
    }

    /// Closes every connection of a draining worker that could still start a request, because the worker's routes and
    /// credentials are no longer updated. In-flight requests and tunnels continue, and so do new HTTP clients, which would
    /// not repeat their first request.
    mutating func stopAdmittingRequests() {
        drain.stopAdmitting(at: now)
        // Hand connections to the new process of an in-place upgrade once more: one that the kernel accepted just
        // before its listener closed has missed the first pass.
        if let departure = migration.departure, departure.isUpgrade { releaseToNewProcess(departure) }
        for slot in clients.liveSlots {
            let client = clients[slot]
            guard client.pointee.isActive, client.pointee.request == .none else { continue }
            let leavesAfterSend =
                migration.isDeparting && migration.migrates(client.pointee) && client.pointee.afterSend == .nextRequest
            if leavesAfterSend { continue }
            if client.pointee.hasBeenUsed || listeners.settings(client.pointee.listener).forwardsTCP {
                closeWhenIdle(slot, client)
            } else {
                client.pointee.session.closesAfterResponse = true
                if client.pointee.timer == .keepAlive { setTimer(.keepAlive, slot, clientTimeouts.requestHead) }
            }
        }
    }

    /// Detaches the connection if it is due to migrate to another node or process. Call this at the end of an exchange
    /// while a migration is in progress.
    ///
    /// - Returns: True if the connection is leaving, so that no further request may be read from it.
    mutating func detachIfDeparting(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) -> Bool {
        checkTLSMobility(slot, client)
        // A connection that cannot migrate is awaited until it closes.
        guard migration.migrates(client.pointee) else { return false }
        notifyDepartureOfResponse(client)
        guard isDueToDepart(slot, client) else { return false }
        detachClient(slot, client)
        return true
    }

    /// Whether the connection has to leave as soon as it is between requests.
    func isDueToDepart(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) -> Bool {
        guard migration.isDeparting, migration.migrates(client.pointee), migration.admits(engine.descriptor(slot))
        else { return false }
        // A half-closed connection cannot be captured, and can finish here if it is forwarded.
        return migration.isBlockingClients || !TCPRepairSocket.hasReceivedFIN(engine.descriptor(slot))
    }

    func notifyDepartureOfResponse(_ client: UnsafeMutablePointer<ClientConnection>) {
        guard client.pointee.isAwaitedByMigration else { return }
        client.pointee.isAwaitedByMigration = false
        migration.departure?.recordCompletedRequest()
    }

    mutating func detachClient(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        if engine.isAwaitingHandshake(slot) { return awaitHandshakeToDepart(slot, client) }
        engine.flushSends(slot)
        if engine.unsentBytes(slot) > 0 {
            client.pointee.afterSend = .nextRequest
            return armWriteTimer(slot, client)
        }
        storeScanner.withdraw(slot, client)
        client.pointee.state = .closed
        client.pointee.timer = .none
        timers.cancel(slot)
        engine.detach(slot)
    }

    mutating func dropConnections(_ selection: ConnectionSelection) {
        let slots = clients.liveSlots.filter { slot in
            let client = clients[slot].pointee
            guard isServed(slot), let own = flow(of: slot) else { return false }
            let isPlain = client.isMigratable && !client.isStream
            let isRebuildable = isPlain && !hasDeliveredPartOfResponse(slot) || client.tunnelMobility == .movable
            return selection.includes(own, isRebuildable: isRebuildable)
        }
        let connections = slots.filter { !clients[$0].pointee.isStream }
        for slot in connections {
            TCPRepairSocket.abandon(engine.descriptor(slot))
            if let backend = backendConnections.virtualConnection(of: request(on: clients[slot])) {
                TCPRepairSocket.abandon(engine.descriptor(backend))
            }
        }
        // If these requests counted as ones whose clients gave up, the node would report an outage of their upstream.
        for slot in slots where clients[slot].pointee.state == .open {
            guard let request = request(on: clients[slot]), !request.pointee.exchange.isFinished else { continue }
            perform(request.pointee.exchange.abandonForMove(), request)
        }
        for slot in connections where clients[slot].pointee.isActive { handleClientLost(slot) }
    }

    /// Such a client matches no record of an idle connection, so no other node can have rebuilt it.
    private func hasDeliveredPartOfResponse(_ slot: ConnectionSlot) -> Bool {
        guard let request = request(on: clients[slot]),
            let queues = try? TCPRepairSocket.queueLengths(of: engine.descriptor(slot))
        else { return false }
        return request.pointee.sentBytes > UInt64(engine.unsentBytes(slot) + queues.unacknowledged)
    }

    mutating func handleDetached(_ slot: ConnectionSlot) {
        if takeDetachedTunnelSocket(slot) { return }
        let socket = engine.takeDetached(slot)
        let departure = migration.departure(taking: socket.descriptor, hasKeys: socket.tls != nil)
        departure?.add(socket)
        freeClientSlot(slot)
        if departure == nil, let connection = MigratedConnection(owning: socket) { adoptConnections([connection]) }
    }

    /// Continues serving client connections that have migrated here from another node or process, or that return after
    /// a canceled migration.
    mutating func adoptConnections(_ connections: [MigratedConnection]) {
        for connection in connections {
            let (descriptor, tls) = (connection.socket.descriptor, connection.socket.tls)
            guard let listener = listeners.listener(for: connection.local) else {
                // A reset would discard the end of the last response, which may still be in the send queue.
                counters.pointee.connectionsRefused.increase()
                close(descriptor)
                continue
            }
            let settings = listeners.settings(listener)
            guard tls == nil ? settings.allowsMigration : settings.allowsMigrationWithKeys else {
                refuseConnection(descriptor)
                continue
            }
            let slot = admitClient(
                descriptor, by: settings, on: listener, from: connection.peer, continuing: connection)
            guard let slot else { continue }
            if settings.acceptsHTTP2 || tls != nil { clients[slot].pointee.state = .detectingProtocol }
            connection.socket.unread.withUnsafeBytes { engine.unreadFromSocket(slot, $0) }
            // The connection has already lasted, so the other nodes learn of it in the next scan.
            if tls != nil { clients[slot].pointee.sharedState.markLongLived() }
            awaitNextRequest(slot, clients[slot])
        }
    }
}
