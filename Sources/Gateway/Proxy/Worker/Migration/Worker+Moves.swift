import HTTP
import Posix
import VirtualIPConnections

/// Planned moves of virtual addresses: lets requests finish, and ends the client connections that cannot migrate.
///
/// A request may be on its way on any idle connection, so a close is announced in a response or by GOAWAY wherever
/// possible, and an idle connection first gets time for a last request.
extension Worker where E: ~Copyable {
    /// Counts what the move has to wait for while it holds nobody back: requests in flight, and connections that cannot
    /// migrate and therefore get `Connection: close` or GOAWAY. The other clients notice nothing.
    mutating func announceDeparture(_ departing: DepartingConnections) {
        migration.announce(departing)
        var awaited = 0
        for slot in clients.liveSlots {
            let client = clients[slot]
            client.pointee.isAwaitedByMigration = false
            guard isServed(slot), isMovingAway(slot) else { continue }
            let isTunnel = request(on: client)?.pointee.exchange.isTunnel == true
            let needsKeys =
                isTunnel
                ? client.pointee.isSecure && client.pointee.tunnelMobility != .none
                : client.pointee.isMigratableWithKeys
            if needsKeys, !departing.migratesTLS { departing.recordTLSConnectionLeftBehind() }
            if isTunnel { continue }
            checkTLSMobility(slot, client)
            let mustClose = !migration.migrates(client.pointee)
            if mustClose { announceClose(slot, client) }
            let isBusy =
                client.pointee.request != .none || client.pointee.state == .closing
                || client.pointee.afterSend.contains(.nextRequest)
            guard isBusy || mustClose && !client.pointee.isLateArrival else { continue }
            client.pointee.isAwaitedByMigration = true
            awaited += 1
        }
        departing.addInFlight(awaited)
    }

    /// Starts the part of a move during which new connections are held back. Connections that can migrate are detached,
    /// each as soon as it is between requests. Whatever would keep the move waiting in vain is ended.
    mutating func depart(_ departing: DepartingConnections, _ limits: DepartureLimits) {
        migration.depart(departing, idleUntil: limits.idleDeadline)
        // Streams come first, because they need their HTTP/2 connection to send their last frames.
        for wantsStreams in [true, false] {
            for slot in clients.liveSlots {
                guard clients[slot].pointee.isStream == wantsStreams, isServed(slot), isMovingAway(slot) else {
                    continue
                }
                depart(slot, clients[slot], departing, overdueSince: limits.overdueSince)
            }
        }
    }

    /// Ends a move or an upgrade, and continues with the connections whose address has already left.
    mutating func endDeparture() {
        migration.endDeparture()
        guard let departing = migration.background else { return }
        announceDeparture(departing)
        if departing.endsStreams {
            return depart(departing, DepartureLimits(overdueSince: .distantFuture, idleDeadline: now))
        }
        migration.depart(departing, idleUntil: .distantFuture)
        releaseBatch()
    }

    /// Detaches connections that are between requests, and tunnels, until the batch is full.
    mutating func releaseBatch() {
        guard let departing = migration.departure, departing.isBackground, departing.migrates else { return }
        for slot in clients.liveSlots where !departing.isFull {
            let client = clients[slot]
            guard client.pointee.isActive, !client.pointee.isStream, !departIfDue(slot) else { continue }
            if client.pointee.isBetweenRequests, isDueToDepart(slot, client) { detachClient(slot, client) }
        }
    }

    private mutating func depart(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ departing: DepartingConnections,
        overdueSince: Instant
    ) {
        if departIfDue(slot) { return }
        let request = request(on: client)
        let isTunnel = request?.pointee.exchange.isTunnel == true
        // A tunnel that could move, but has not, is delivering its last bytes.
        if let request, isTunnel, followsDeparture(request) { return }
        let isOverdue = client.pointee.isAwaitedByMigration && client.pointee.lastRequestAt < overdueSince
        if isTunnel && client.pointee.isTCP || (isTunnel || isOverdue) && isBacklogged(slot) {
            if client.pointee.state != .http2 { departing.recordInterruptedRequest() }
            return resetForMove(slot, client, departing)
        }
        if let request, isTunnel { return endTunnelForMove(request) }
        if let request, isOverdue {
            departing.recordInterruptedRequest()
            client.pointee.session.closesAfterResponse = true
            return perform(request.pointee.exchange.interruptForMove(), request)
        }
        guard client.pointee.isActive else { return }
        checkTLSMobility(slot, client)
        if migration.migrates(client.pointee) {
            if client.pointee.isBetweenRequests { detachClient(slot, client) }
        } else if isOverdue, client.pointee.hasBeenUsed, client.pointee.openStreams == 0, !client.pointee.isStream {
            closeClientGracefully(slot, client)
        } else {
            announceClose(slot, client)
        }
    }

    /// Whether the client still expects something of this connection or stream.
    func isServed(_ slot: ConnectionSlot) -> Bool {
        let client = clients[slot]
        return client.pointee.isActive
            || client.pointee.state == .closing && !client.pointee.isStream && engine.unsentBytes(slot) > 0
    }

    func isMovingAway(_ slot: ConnectionSlot) -> Bool { migration.isMovingAway(engine.descriptor(slot)) }

    /// Marks a connection that was accepted, or turned out to be HTTP/2, while its address is moving without it.
    func markIfLateArrival(_ client: inout ClientConnection, _ descriptor: Int32) {
        guard !migration.migrates(client), migration.isMovingAway(descriptor) else { return }
        client.isLateArrival = true
        // An HTTP/2 client that got GOAWAY at once would reconnect here for every request, so it stays until it is
        // briefly idle or new connections are held back.
        client.session.closesAfterResponse = client.state != .http2 || migration.isDeparting
    }

    /// Announces the close of an idle connection whose address is moving without it, and limits the wait for its last
    /// request. Call this after arming the connection's usual timer.
    @inline(never)
    mutating func limitWaitIfMoving(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        guard !migration.migrates(client.pointee), isMovingAway(slot) else { return }
        if client.pointee.isLateArrival, client.pointee.lastRequestAt == .zero, !migration.isDeparting { return }
        awaitLastRequest(slot, client)
    }

    private mutating func announceClose(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        guard client.pointee.isActive, !client.pointee.isStream else { return }
        if let request = request(on: client) {
            // A response head that has been sent has promised the client another request.
            if request.pointee.response.status < 200 { client.pointee.session.closesAfterResponse = true }
            return
        }
        if client.pointee.state == .http2 { closeAfterResponse(slot, client) }
        if client.pointee.openStreams == 0, client.pointee.afterSend.isEmpty { awaitLastRequest(slot, client) }
    }

    mutating func awaitLastRequest(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.session.closesAfterResponse = true
        if client.pointee.timer == .requestHead, !migration.isDeparting { return }
        // Nobody waits for an owner, so a slow new client keeps its usual time for the first request.
        if !client.pointee.hasBeenUsed, migration.departure?.endsStreams == false { return }
        client.pointee.timer = .keepAlive
        timers.set(slot, at: min(now + options.timings.lastRequest, migration.idleDeadline))
    }

    /// Whether output is queued that the client is not taking, so that a FIN behind it would not arrive in time.
    private mutating func isBacklogged(_ slot: ConnectionSlot) -> Bool {
        let client = clients[slot]
        let isWaitingForClient = !client.pointee.afterSend.isEmpty || client.pointee.state == .closing
        if client.pointee.isStream { return isWaitingForClient }
        return isWaitingForClient && engine.unsentBytes(slot) > 0 || Socket.unsentBytes(engine.descriptor(slot)) > 0
    }

    private mutating func resetForMove(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ departing: DepartingConnections
    ) {
        if !client.pointee.isStream, let flow = flow(of: slot) { departing.recordReset(flow) }
        if let request = request(on: client) {
            if client.pointee.tunnelMobility != .none, let flow = flow(of: request.pointee.backendConnection) {
                departing.recordReset(flow)
            }
            perform(request.pointee.exchange.abandonForMove(), request)
        } else {
            closeClient(slot, .reset)
        }
    }
}
