import Admin
import Model
import Posix
import Proxy
import Raft
import Synchronization
import VirtualIP

/// Runs each `Departure` that `AddressOwnership` starts, on a thread of its own, and takes other threads' requests.
final class VirtualIPMover: Sendable {
    private enum Message: Sendable {
        case event(PlannedMove.Event)
        case peer(ConnectionMigrationMessage, from: NodeID)
    }

    /// A move with the connections that the workers have given to it. Confined to the mover thread.
    private struct Run {
        var move: Departure
        var events: [PlannedMove.Event] = []
        var departing = DepartingConnections(addresses: [], workers: 0)
        var recipient: NodeID?
        var tlsObstacle: String?
        var exported: ExportedConnections?
    }

    let settings: PlannedMove.Settings
    /// Passes packets to the next holder of routed addresses. Nil with other providers.
    let forwarder: RoutedPacketForwarder?
    private let ownership: AddressOwnershipDriver
    private let raft: RaftNode<GatewayRaftApplication>
    private let workers: WorkerPool
    private let view: SharedClusterStateView
    private let vitals: LocalNodeVitals
    /// Nil if connection migration is disabled or unsupported.
    private let exporter: ConnectionExporter?
    /// Nil if connections must leave with their addresses.
    private let connections: ConnectionForwarder?
    private let mailbox: Mailbox<Message>
    private let viewChanged: WakeEvent
    private let completion = Lock<Callback<@Sendable () -> Void>?>(nil)

    init(
        _ node: NodeConfiguration, _ ownership: AddressOwnershipDriver, raft: RaftNode<GatewayRaftApplication>,
        workers: WorkerPool, view: SharedClusterStateView, migration: ConnectionMigration?,
        forwarder: RoutedPacketForwarder?, vitals: LocalNodeVitals
    ) throws(SystemError) {
        (exporter, connections) = (migration?.exporter, migration?.forwarder)
        settings = PlannedMove.Settings(
            migratesConnections: exporter != nil, forwardsConnections: connections != nil,
            moveTimeout: node.moveTimeout ?? NodeConfiguration.defaultMoveTimeout,
            drainTimeout: node.moveTimeout ?? NodeConfiguration.defaultDrainTimeout,
            maxUnblockedWait: NodeConfiguration.defaultMoveTimeout, convergenceTime: node.convergenceTime)
        self.ownership = ownership
        self.raft = raft
        self.workers = workers
        self.view = view
        self.forwarder = forwarder
        self.vitals = vitals
        // An offer has at most 512 chunks, each of which is acknowledged.
        mailbox = try Mailbox(capacity: 1024)
        viewChanged = try WakeEvent()
        connections?.setMoveHandler { [mailbox] in mailbox.post(.event(.forwarding(move: $0, isReady: $1))) }
        try Posix.Thread(name: "mover", stackBytes: 256 << 10) { [self] in run() }.detach()
    }

    // MARK: Called on other threads

    var anycast: AnycastMode { ownership.withState { $0.anycast } }

    /// Changes the ownership, and lets the consensus thread act on it.
    @discardableResult
    func request<Result: Sendable>(_ change: (inout AddressOwnership) -> Result) -> Result {
        defer { raft.perform { _ in } }
        return ownership.withState(change)
    }

    /// Starts handing leadership to `target`, unless a move or an upgrade is in progress. `done` is called when the
    /// transfer has succeeded or failed.
    func handOver(to target: NodeID, done: @escaping @Sendable () -> Void = {}) {
        let hasStarted = completion.withLock { completion in
            guard request({ $0.startTransfer(to: target) }) else { return false }
            completion = Callback(done)
            return true
        }
        if hasStarted { return }
        Log.info("members: a leadership transfer is already in progress")
        done()
    }

    /// Hands leadership to `successor` once Raft has found that it could be elected.
    func makeWay(for successor: NodeID) { raft.makeWay(for: successor) }

    var isReadyToStop: Bool { ownership.withState { $0.isReadyToStop } }

    /// Call this after each turn of the consensus loop.
    func didPublishView() { if ownership.withState({ $0.move != nil }) { viewChanged.signal() } }

    func handle(_ message: ConnectionMigrationMessage, from node: NodeID) {
        switch message {
        case .acknowledgement, .tunnelsReceived, .discarded, .neverReceived: mailbox.post(.peer(message, from: node))
        case .offer, .tunnels, .tunnelsWithKeys, .withdrawn, .shared, .abandoned, .forwarding, .batch: break
        }
    }

    // MARK: The mover thread

    private func run() {
        // Clients wait while their connections are frozen, and busy workers must not prolong that.
        ThreadPriority.raiseBelowConsensus()
        while !isReadyToStop {
            _ = wait(until: .distantFuture)
            guard let goal = ownership.withState({ $0.move }) else { continue }
            var run = Run(move: Departure(goal, seed: .random(in: 0 ..< .max / 2), settings, at: .now()))
            while !run.move.hasEnded { turn(&run) }
            if case .leadership = goal, view.current?.raft.role == .leader {
                vitals.update { report in report.failedTransfers += 1 }
            }
        }
    }

    private func turn(_ run: inout Run) {
        let event: PlannedMove.Event? =
            run.events.isEmpty
            ? run.move.attempt?.awaitedClients.flatMap { check($0, of: run.departing) } : run.events.removeFirst()
        let owned: Int = connections?.ownedConnections ?? 0
        if let cluster = view.current?.addressView,
            let actions = run.move.turn(
                event, ownership.withState { $0.moveConditions(cluster, settings, owned: owned, at: .now()) })
        {
            for action in actions { perform(action, &run) }
        } else if run.events.isEmpty {
            for message in wait(until: run.move.nextTurn(after: .now())) { handle(message, &run) }
        }
    }

    private func wait(until deadline: Instant) -> [Message] {
        Poll.wait(forInput: [viewChanged.raw, mailbox.descriptor], until: deadline)
        viewChanged.clear()
        return mailbox.drain()
    }

    private func handle(_ message: Message, _ run: inout Run) {
        switch message {
        case .event(let event): run.events.append(event)
        case .peer(.acknowledgement(let move, let count), let node):
            if move == run.move.id, let offered = run.exported?.count, count < offered {
                Log.warning("vip: node \(node) took over \(count) of \(offered) open connections")
            }
            run.events.append(.acknowledged(move: move, by: node))
        case .peer(.tunnelsReceived(let move, let bytes), let node):
            guard move == run.move.id, run.move.attempt?.state == .migrating(.offering, to: node) else { return }
            exporter?.offer(&run.exported!, to: node, receivedBytes: bytes)
        case .peer(.discarded(let move), let node): run.events.append(.discarded(move: move, by: node))
        case .peer(.neverReceived(let move), let node): run.events.append(.neverReceived(move: move, by: node))
        case .peer: break
        }
    }

    private func check(_ state: PlannedMove.ClientState, of departing: DepartingConnections) -> PlannedMove.Event? {
        if state == .requestsFinished { return departing.isDrained ? .clientsReady : nil }
        do throws(SystemError) {
            let open = try SocketDiagnostics(ofGatewayWith: ownership.ports).connectionCount(
                to: departing.addresses, excluding: departing.tunnelFlows)
            let isReady =
                state == .connectionsClosed
                ? open == 0 : departing.count >= open && departing.descriptors.allSatisfy(Socket.isAllAcknowledged)
            return isReady ? .clientsReady : nil
        } catch {
            Log.warning("vip: cannot list open connections: \(error)")
            return .clientsUnknown
        }
    }

    private func perform(_ action: PlannedMove.Action, _ run: inout Run) {
        let (id, addresses) = (run.move.id, run.move.addresses)
        switch action {
        case .announce(let recipient):
            run.recipient = recipient
            run.tlsObstacle = recipient.flatMap { raft.obstacleToMovingTLS(to: $0, view) }
            run.departing = workers.announceDeparture(
                from: addresses, migrates: recipient != nil, migratesTLS: recipient != nil && run.tlsObstacle == nil)
        case .forwarding(let request): connections?.handle(.move(request))
        case .blockIngress(let level, let addresses): raft.perform { $0.blockIngress(level, for: addresses) }
        case .releaseConnections(let overdueSince, let idleDeadline):
            if let obstacle = run.tlsObstacle, run.departing.hasTLSConnectionsLeftBehind {
                Log.warning("vip: TLS connections end in this move, because \(obstacle)")
            }
            workers.depart(run.departing, DepartureLimits(overdueSince: overdueSince, idleDeadline: idleDeadline))
        case .endRelease: workers.endDeparture()
        case .resumeReleased:
            workers.adoptTunnels(run.departing.takeTunnels())
            workers.adoptConnections(run.departing.take().compactMap(MigratedConnection.init(owning:)))
        case .export(let resetsOpenConnections):
            guard let exporter else { preconditionFailure("connections migrate only with an exporter") }
            let (exported, summary) = exporter.export(
                run.departing, move: id, to: run.recipient, resetsOpenConnections: resetsOpenConnections)
            run.exported = exported
            run.events.append(.exported(summary))
        case .exported(let action):
            if action == .resume(isOnlyCopy: false), run.exported?.hasKeys == true, let node = run.recipient {
                Log.warning("vip: resetting open TLS connections, because node \(node) may still have their keys")
            }
            run.exported = run.exported.take().flatMap { exporter?.perform(action, on: $0) }
        case .dropConnections(let addresses): workers.dropConnections(addresses)
        case .transferLeadership(let target):
            raft.transferLeadership(to: target) { [mailbox] refusal in
                guard let refusal else { return }
                Log.warning("members: leadership transfer refused: \(refusal)")
                mailbox.post(.event(.transferRefused(move: id)))
            }
        case .startRoutedForwarding(let addresses): forwarder?.beginMove(of: addresses)
        case .stopRoutedForwarding: forwarder?.endMove()
        case .addLocalRoutes(let addresses): LocalRoutes.add(addresses)
        case .removeLocalRoutes(let addresses): LocalRoutes.remove(addresses)
        case .report(let progress):
            let done = progress == .ended ? completion.withLock { $0.take() } : nil
            request { $0.record(progress) }
            done?.call()
        case .countLost(let count): workers.moves.addLost(count)
        case .reportCutRequests(let includesOpenConnections):
            let open = SocketDiagnostics.knownFlows(
                to: includesOpenConnections ? addresses : [], ofGatewayWith: ownership.ports)
            let count = run.departing.interruptedCount + Set(open).subtracting(run.exported?.flows ?? []).count
            guard count > 0, let wait = run.move.requestWait else { return }
            let timeout: Nanoseconds = wait.upperBound - wait.lowerBound
            workers.moves.addLost(count)
            Log.warning(
                "vip: the move cuts requests that are still in flight: \(count); moveTimeout is \(timeout)")
        case .warn(let warning): Log.warning("vip: \(warning)")
        case .reportWaitForVoter:
            Log.info("stopping: waiting for another voter to return, because the quorum needs this node")
        }
    }
}

extension RaftNode<GatewayRaftApplication> {
    /// Returns why the keys of TLS connections cannot go to `node`, or nil if they can.
    func obstacleToMovingTLS(to node: NodeID, _ view: SharedClusterStateView) -> String? {
        if status?.peers.first(where: { $0.id == node })?.usesPlaintext != false {
            return "their keys need TLS between the nodes; run `gwnode members secure`"
        }
        let peer: NodeVitals? = view.current?.lastReports[node]?.vitals
        if peer?.adoptsTLS == true, peer?.sessionKey != nil { return nil }
        return
            "node \(node) cannot continue them; it has just started, or leaves records to libssl as in FIPS mode"
    }
}

extension NodeConfiguration {
    /// The time that routers need to follow a withdrawal. Nil unless the provider is `routed`.
    var convergenceTime: Nanoseconds? {
        if case .routed(let settings) = virtualAddress { settings.convergenceTime } else { nil }
    }
}
