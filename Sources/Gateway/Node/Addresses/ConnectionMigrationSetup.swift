import Admin
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import VirtualIP

/// Sets up the features that let client connections outlive this process, as far as the node file enables them and the
/// kernel supports them.
struct ConnectionMigrationSetup {
    private let configuration: NodeConfiguration
    /// The network interface whose connections migrate with its virtual addresses. Nil if connections close when
    /// addresses move.
    private let interface: String?
    /// Stores the descriptors of idle client connections in the separate guard process, so that the connections survive
    /// if this process is killed.
    let descriptorStore: DescriptorStore?
    /// Stops the kernel from resetting the client connections of a dead node while this node is rebuilding them.
    private let resetFilter: OutgoingTCPResetFilter?
    /// Shares the TCP state of client connections with other nodes, so that they can rebuild the connections if this
    /// machine dies.
    let sharing: ConnectionRebuildPublisher?

    init(_ configuration: NodeConfiguration) throws(StartupError) {
        let interface = Self.migrationInterface(configuration)
        let resetFilter = interface.flatMap(Self.makeResetFilter(on:))
        self.configuration = configuration
        self.interface = interface
        self.resetFilter = resetFilter
        descriptorStore = try StartupError.wrap { () throws(SystemError) in
            interface == nil ? nil : try DescriptorStore(resetFilter)
        }
        sharing = interface != nil && configuration.rebuildsConnections ? ConnectionRebuildPublisher() : nil
    }

    private static func migrationInterface(_ configuration: NodeConfiguration) -> String? {
        guard configuration.movesConnections, case .netlink(let interface, _) = configuration.virtualAddress else {
            return nil
        }
        guard let reason = TCPRepairSocket.unavailabilityReason() else { return interface }
        Log.warning(
            "vip: open connections close when addresses move, because this process cannot hand them over: \(reason)")
        return nil
    }

    private static func makeResetFilter(on interface: String) -> OutgoingTCPResetFilter? {
        do throws(SystemError) { return try OutgoingTCPResetFilter(interface: interface) } catch {
            Log.warning(
                "vip: clients of a failed machine may be reset before their connections are restored: \(error)")
            return nil
        }
    }

    /// Creates the service that migrates open client connections between nodes. Returns nil if migration is disabled or
    /// unsupported.
    func makeMigration(
        _ raft: RaftNode<GatewayRaftApplication>, _ workers: WorkerPool, _ view: SharedClusterStateView,
        _ problems: VirtualIPProblemReporter, _ dataPlane: DataPlaneState, isUpgrade: Bool
    ) throws(StartupError) -> ConnectionMigration? {
        let (obstacle, report) = (forwardingObstacle, dataPlane.vitals)
        if case .netlink = configuration.virtualAddress {
            var status = ForwardingStatus()
            status.obstacle = obstacle
            report.update { $0.forwarding = status }
        }
        guard let interface else { return nil }
        let host = MigrationHostAdapter(
            raft: raft, workers: workers, cluster: view, problems: problems, dataPlane: dataPlane,
            moveTimeout: configuration.moveTimeout.map { max($0, PlannedMove.maxBlockTime) })
        let forwarding = ConnectionForwarder.Options(
            interface: interface, timing: RaftTiming(configuration.timing), isUpgrade: isUpgrade, host: host)
        if obstacle == nil { workers.makeListenersTransparent() }
        return try StartupError.wrap { () throws(SystemError) in
            try ConnectionMigration(
                on: interface, host, sharing: sharing, resetFilter: resetFilter,
                forwarding: obstacle == nil ? forwarding : nil, moves: workers.moves, rebuilds: workers.rebuilds)
        }
    }

    private var forwardingObstacle: String? {
        if !configuration.movesConnections { return "moveConnections is false" }
        if !configuration.forwardsConnections { return "forwardConnections is false" }
        guard let interface, let resetFilter else { return "it cannot use TCP_REPAIR or nftables" }
        return ConnectionForwarder.obstacle(on: interface, resetFilter)
    }

    private struct MigrationHostAdapter: ConnectionForwardingDelegate {
        /// Workers take microseconds for each connection, unless they have stopped.
        private static let dropTimeout = Nanoseconds.seconds(2)

        let raft: RaftNode<GatewayRaftApplication>
        let workers: WorkerPool
        let cluster: SharedClusterStateView
        let problems: VirtualIPProblemReporter
        let dataPlane: DataPlaneState
        let moveTimeout: Nanoseconds?

        var keyring: SessionKeyring { dataPlane.sessionKeyring }
        var view: AddressView? { cluster.current?.addressView }

        func publicKey(of node: NodeID) -> [UInt8]? { cluster.current?.lastReports[node]?.vitals.sessionKey }

        func send(_ message: ConnectionMigrationMessage, to nodes: [NodeID]) {
            let bytes = message.encoded()
            for node in nodes {
                raft.send(peerMessage: bytes, to: node, requiresTLS: message.containsKeys, series: message.series)
            }
        }

        func adopt(_ connections: [MigratedConnection]) { workers.adoptConnections(connections) }
        func adopt(tunnels: [MigratedTunnel]) { workers.adoptTunnels(tunnels) }
        func abandon(_ addresses: Set<IPAddress>) { workers.dropConnections(addresses) }
        func reportResetFilter(failure: SystemError?) { problems.reportResetFilter(failure: failure) }
        func reportForwardingRules(failure: SystemError?) { problems.reportForwardingRules(failure: failure) }

        var forwardingPolicy: ConnectionForwarding.Policy {
            let view = cluster.current
            let stopTimeout = moveTimeout ?? NodeConfiguration.defaultDrainTimeout
            var timeout = moveTimeout ?? ConnectionForwarding.maxOwnership
            if let view, view.state.drained.contains(view.raft.id) {
                let waits = view.state.drainedWithoutTimeout.contains(view.raft.id)
                timeout = waits ? max(timeout, ConnectionForwarding.maxOwnership) : stopTimeout
            }
            if let view, view.state.desiredRoles[view.raft.id] == .removed {
                timeout = min(timeout, RemovalDelay.drainTimeout)
            }
            let isOmitted = dataPlane.omitsPauseTolerance.load(ordering: .relaxed)
            var policy = ConnectionForwarding.Policy(
                pauseTolerance: view?.state.pauseTolerance(isOmittedFromFile: isOmitted) ?? .zero,
                ownerTimeout: timeout,
                stopTimeout: stopTimeout, isStale: view?.isStale == true)
            policy.holdsWithoutQuorum = dataPlane.holdsWithoutQuorum.load(ordering: .relaxed)
            guard let view, let configuration = view.state.configuration else { return policy }
            policy.lendsAddresses = configuration.spreadsAddresses || configuration.hasAddressRules
            for (node, report) in view.lastReports {
                if report.vitals.isWitness { policy.witnesses.insert(node) }
                policy.unusableInterfaces[node] = report.vitals.impairments[.unusableInterface]
                guard let forwarding = report.vitals.forwarding, forwarding.obstacle == nil else { continue }
                if !report.vitals.impairments.contains(.noCarrier) { policy.forwardingPeers.insert(node) }
            }
            return policy
        }

        var plainHTTPPorts: ServedPorts {
            var ports: ServedPorts = []
            for listener in dataPlane.configuration?.listeners ?? []
            where listener.tls == nil && listener.forwarding == nil {
                ports.insert(listener.ports, on: listener.addresses)
            }
            return ports
        }

        func acceptsKeys(_ node: NodeID) -> Bool? {
            guard cluster.current?.lastReports[node]?.vitals.forwarding != nil else { return nil }
            return raft.obstacleToMovingTLS(to: node, cluster) == nil
        }

        func setGrants(_ grants: [IPAddress: Instant]) {
            workers.setGrants(grants)
            dataPlane.replacedProcesses.withLock { $0.send(grants: grants) }
        }

        func setBackgroundDeparture(_ departing: DepartingConnections?) { workers.setBackgroundDeparture(departing) }
        func reserveConnections(_ count: Int) -> (any Sendable)? { workers.reserveConnections(count) }
        func releaseNextBatch() { workers.releaseBatch() }
        func drop(_ selection: ConnectionSelection) { workers.drop(selection, waitingUntil: .now() + Self.dropTimeout) }
        func report(_ status: ForwardingStatus) { dataPlane.vitals.update { $0.forwarding = status } }
    }
}
