import CLinux
import HTTP
import Model
import Posix
import Synchronization
import VirtualIPConnections

/// The commands that other threads post to a worker.
extension Worker where E: ~Copyable {
    mutating func handleCommands() {
        for command in handle.mailbox.drain() {
            switch command {
            case .publish(let table): adoptRoutingTable(table)
            case .closeTunnelsOfLostBackends: closeTunnelsOfLostBackends()
            case .sweepAdmissions: admissionSweep.schedule(at: now)
            case .addListener(let listener, let descriptor, let settings): addListener(listener, descriptor, settings)
            case .setSettings(let listener, let settings): listeners.replaceSettings(listener, settings)
            case .setListeners(let settings): applyCertificatePolicies(of: settings)
            case .removeListener(let listener): removeListener(listener)
            case .finishListener(let listener): if listeners.contains(listener) { engine.finishAccepting(on: listener) }
            case .admitConnections: for connection in handle.inbox.take() { handleAccepted(connection) }
            case .servePeer(let descriptor, let listener): acceptPeerConnection(descriptor, listener: listener)
            case .announceDeparture(let departing): announceDeparture(departing)
            case .depart(let departing, let limits): depart(departing, limits)
            case .endDeparture: endDeparture()
            case .setBackgroundDeparture(let departing): if migration.setBackground(departing) { endDeparture() }
            case .releaseBatch: releaseBatch()
            case .setGrants(let ends): setGrants(ends)
            case .adoptConnections(let connections): adoptConnections(connections)
            case .adoptTunnels(let tunnels): for tunnel in tunnels { adoptTunnel(tunnel) }
            case .transferToNewProcess(let departing, let deadline): transferToNewProcess(departing, until: deadline)
            case .dropConnections(let selection, let done):
                dropConnections(selection)
                done()
            case .drain(let deadline): drainClients(until: deadline)
            case .finishBufferJob(let job): finishBufferJob(job)
            case .fileJobFinished(let request, let result): finishFileJob(request, result)
            case .wakeQueued(let waiter, let upstream): handleWakeup(waiter, upstream)
            case .resume(let request, let result): resume(request, result)
            }
        }
        publishOldestGeneration()
    }

    private mutating func adoptRoutingTable(_ table: RoutingTable) {
        tables.detachStreams(among: requests)
        tables.adopt(table)
        idlePool.adopt(table)
        http2Pool.grow(to: table.runtimeIDBound)
        while let slot = idlePool.takeObsolete(from: backendConnections) { closeBackendConnection(slot) }
        closeObsoletePrivateConnections()
        drainObsoleteHTTP2Connections()
    }

    func publishOldestGeneration() {
        handle.oldestGeneration.store(tables.oldestGeneration, ordering: .releasing)
    }

    mutating func startDraining(until deadline: Instant) {
        drain.start(until: deadline, admittingUntil: now + options.timings.drainAdmission)
        for listener in listeners.all { closeListener(listener) }
    }

    private mutating func drainClients(until deadline: Instant) {
        startDraining(until: deadline)
        for slot in clients.liveSlots where clients[slot].pointee.isActive {
            closeWhenIdle(slot, clients[slot])
        }
    }

    // MARK: - Listeners

    private mutating func addListener(_ listener: ListenerID, _ descriptor: Int32, _ settings: ListenerSettings) {
        // If nearly all IDs are in use, a delayed worker may still be emptying the queue of the last one with this ID.
        closeListener(listener)
        listeners.add(listener, descriptor: descriptor)
        listeners.setSettings(listener, settings)
        do {
            try engine.accept(on: listener, descriptor: descriptor)
            handle.inbox.open(listener)
        } catch {
            Log.error("proxy: a worker cannot accept connections: \(error)")
            listeners.close(listener)
        }
        if drain.isActive { closeListener(listener) }
    }

    /// Closes a listener whose virtual address this node is giving up, so that its clients reconnect to the node that
    /// takes it over. Idle connections close now, and others after the response in flight.
    private mutating func removeListener(_ listener: ListenerID) {
        closeListener(listener)
        for slot in clients.liveSlots {
            let client = clients[slot]
            guard client.pointee.listener == listener, client.pointee.isActive else { continue }
            // A client that has connected during a planned move is about to send its request.
            if client.pointee.state == .http2 || client.pointee.isLateArrival {
                closeAfterResponse(slot, client)
            } else {
                closeWhenIdle(slot, client)
            }
        }
    }

    mutating func closeListener(_ listener: ListenerID) {
        guard listeners.contains(listener) else { return }
        handle.inbox.close(listener)
        for connection in handle.inbox.take() { handleAccepted(connection) }
        engine.removeListener(listener)
        listeners.close(listener)
    }
}
