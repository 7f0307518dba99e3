import Admin
import Posix
import Proxy
import Raft
import VirtualIP

/// A planned move that migrates open client connections together with the virtual addresses.
///
/// 1. In-flight requests get `timeout` to finish. Clients whose connections cannot migrate are told to reconnect.
/// 2. New connections are held back, and the workers release each connection that is between two requests. Tunnels
/// are released at once if they can move. The others are ended, like overdue requests.
/// 3. All packets for the addresses are dropped, because anything this kernel acknowledged from now on would be lost.
/// 4. The connections are exported from the kernel and recreated on the target node, which does not use them yet.
/// 5. Leadership is handed over, or the addresses are released to the node that borrows them or lent them. The target
/// node claims the addresses and resumes the connections.
///
/// The move can be rolled back until step 5, but not afterwards, because two nodes must never serve the same
/// connection. A later failure ends in a reset by the target node's kernel. After step 5 this kernel discards the
/// connections. If the addresses may return within milliseconds, it discards them before the addresses leave, because
/// it could not import them again otherwise.
extension VirtualIPMover {
    /// Moves the virtual `addresses` to the node `nextHolder` together with their open client connections.
    ///
    /// - Parameters:
    ///   - commit: Hands the addresses to that node, or decides to do so. If it refuses, the migration is rolled back.
    ///   - finish: Completes the move of the addresses after this kernel has discarded the connections.
    /// - Returns: False if the migration did not start or was rolled back before `commit`. The caller must then move
    ///   the addresses without the connections.
    func migrateConnections(
        _ addresses: Set<IPAddress>, to nextHolder: NodeID?, _ commit: (NodeID) -> HandoverOutcome,
        finish: () -> Void = {}
    ) -> Bool {
        guard let exporter, let nextHolder, let view = view.current, view.fence == .kernel,
            view.connected.contains(nextHolder)
        else { return false }
        let tlsObstacle = obstacleToMovingTLS(to: nextHolder)
        let (departing, startedAt) = awaitRequests(to: addresses, migrates: true, migratesTLS: tlsObstacle == nil)
        if let tlsObstacle, departing.hasTLSConnectionsLeftBehind {
            Log.warning("vip: TLS connections end in this move, because \(tlsObstacle)")
        }
        defer { workers.endDeparture() }
        holdNewConnections(departing, announcedAt: startedAt)
        let isComplete = waitUntilIdle(departing)
        guard setHold(.everything, for: addresses) else {
            rollBack(departing)
            return false
        }
        let exported = exporter.export(departing)
        let abandoned = isComplete ? [] : abandonedFlows(to: addresses, excluding: exported)
        reportCutRequests(departing.interruptedCount + abandoned.count)
        let pending = Set(exporter.pendingResets(to: addresses)).subtracting(exported.flows)
        let flowsToReset = abandoned + exported.lostFlows + departing.resetFlows + Array(pending)
        func cancel() {
            if rollBack(exported, addresses, offeredTo: nextHolder, by: exporter) { return }
            exporter.abandon(exported, flowsToReset: flowsToReset, offeredTo: nextHolder)
        }
        guard exporter.offer(exported, flowsToReset: flowsToReset, to: nextHolder) else {
            cancel()
            return false
        }
        exporter.retainRecords(exported, at: nextHolder)
        switch commit(nextHolder) {
        case .started:
            exporter.commit(exported)
            finish()
        case .refused: cancel()
        }
        return true
    }

    /// Returns why the keys of TLS connections cannot go to `node`, or nil if they can.
    private func obstacleToMovingTLS(to node: NodeID) -> String? {
        if raft.status?.peers.first(where: { $0.id == node })?.usesPlaintext != false {
            return "their keys need TLS between the nodes; run `gwnode members secure`"
        }
        if view.current?.lastReports[node]?.reportExtension.adoptsTLS == true { return nil }
        return
            "node \(node) cannot continue them; it runs an older version, or leaves records to libssl as in FIPS mode"
    }

    /// Waits until the workers have released all client connections that are about to migrate, and the clients have
    /// acknowledged all data except that of tunnels. Returns false on timeout.
    private func waitUntilIdle(_ departing: DepartingConnections) -> Bool {
        waitForConnectionCount(departing.addresses, until: .now() + Self.maxHoldTime, ignoringTunnelsOf: departing) {
            open in
            departing.count >= open && departing.descriptors.allSatisfy(Socket.isAllAcknowledged)
        }
    }

    /// Returns the client TCP connections to `addresses` that could not be exported for migration. The node that takes
    /// over the addresses must reset them: no packet leaves this machine any more, so their clients would otherwise
    /// wait for a response forever.
    private func abandonedFlows(to addresses: Set<IPAddress>, excluding exported: ExportedConnections)
        -> [ConnectionRebuildRecord
        .Flow]
    {
        Array(Set(SocketDiagnostics.knownFlows(to: addresses)).subtracting(exported.flows))
    }

    /// Resumes the exported connections here, or returns false if this node has lost their addresses. The offer then
    /// stands, because `nextHolder` may get the addresses anyway.
    private func rollBack(
        _ exported: ExportedConnections, _ addresses: Set<IPAddress>, offeredTo nextHolder: NodeID,
        by exporter: ConnectionExporter
    ) -> Bool {
        func isHeld() -> Bool { addresses.isSubset(of: view.current?.heldAddresses ?? []) }
        let isWithdrawn = isHeld()
        let isOnlyCopy = isWithdrawn && exporter.withdraw(exported, from: nextHolder)
        setHold(.newConnections, for: addresses)
        workers.endDeparture()
        // If the process was stopped, the view may show the loss only now.
        guard isWithdrawn, isHeld() else { return false }
        workers.adoptConnections(exported.resumeLocally(isOnlyCopy: isOnlyCopy))
        workers.adoptTunnels(exported.resumeTunnelsLocally(isOnlyCopy: isOnlyCopy))
        exporter.didResume(exported)
        return true
    }

    private func rollBack(_ departing: DepartingConnections) {
        workers.endDeparture()
        workers.adoptTunnels(departing.takeTunnels())
        workers.adoptConnections(departing.take().compactMap(MigratedConnection.init(owning:)))
    }
}
