import Admin
import Configuration
import Control
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import TLS
import VirtualIP

/// A running gateway node. It creates the components of the process, wires them together, and stops them.
package final class GatewayNode: Sendable {
    /// The time that in-flight requests get to finish when the node stops.
    private static let drainTimeout = Nanoseconds.seconds(30)

    let configuration: NodeConfiguration
    let view: SharedClusterStateView
    let dataPlane: DataPlaneState
    let workers: WorkerPool
    let prober: HealthProber
    let names: DNSResolverThread
    let raft: RaftNode<GatewayRaftApplication>
    let mover: VirtualIPMover
    let migration: ConnectionMigration?
    let limits: RateLimitController
    private let requests: RequestQueryController
    let admin: AdminListeners
    let notices: ReleaseNoticeListener?
    private let loopbackLink: LoopbackPeerLink?
    private let network: NetworkMonitor?
    /// Set only with the provider `routed`. The consensus thread owns it, and the guard exits when it is freed.
    private nonisolated(unsafe) weak var routeController: (any VirtualIPController)?
    private let events: Mailbox<ControlLoop.Event>
    private let control: Posix.Thread
    private let failure = Lock<RaftNodeError?>(nil)
    let configPath: String
    /// The path of the executable when this process started. An in-place upgrade runs whichever file is at this path by
    /// then.
    let programPath: String
    /// Returns the state and descriptors with which the new process of an in-place upgrade takes over the guard
    /// process, which holds the virtual addresses. Nil if there is no guard process.
    let passGuard: (@Sendable () -> VirtualIPGuardUpgradeHandoff?)?
    /// The progress of an in-place upgrade that replaces this process.
    package let upgradeState = Lock(UpgradeState.none)
    /// False while this process was started by an in-place upgrade that the old process may still roll back.
    private let isProvenFlag: Atomic<Bool>

    /// Starts all components, taking over from `oldProcess` if this is an upgrade. Errors are thrown with a one-line
    /// message.
    package init(
        _ configuration: NodeConfiguration, path: String, seed: SeedConfiguration?,
        oldProcess: UpgradePredecessorProcess?
    ) throws(StartupError) {
        configPath = path
        programPath = installedPath() ?? ""
        isProvenFlag = Atomic(oldProcess == nil)
        let upgrades = UpgradeTrigger()
        let events = try StartupError.wrap { () throws(SystemError) in
            try Mailbox<ControlLoop.Event>(capacity: ControlLoop.mailboxCapacity)
        }
        let adminCredentials = try AdminListeners.Credentials(configuration)
        let renewals = SharedRegistrationRenewals()
        let view = SharedClusterStateView { events.post(.viewChanged) }
        let migrationSetup = try ConnectionMigrationSetup(configuration)
        let limits = try StartupError.wrap { () throws(SystemError) in
            try RateLimitController(dataDirectory: configuration.dataDirectory)
        }
        var proxy = try DataPlaneOptions(configuration, migrationSetup, limits.limiter)
        let cacheSecret = PreSharedKey.random()
        proxy.peerCacheServer = try? TLSServerContext(cacheSecret)
        let dataPlane = DataPlaneState(
            roundRobinOffset: Int(configuration.node.id.number) - 1, workers: proxy.workers, engine: proxy.engine)
        dataPlane.reportExtension.update { [hasPeerCache = proxy.peerCacheServer != nil] in
            $0.isWitness = configuration.isWitness
            $0.adoptsTLS = TLSRecordLayer.forThisMachine == .gwnode
            if hasPeerCache, !configuration.isWitness { $0.cacheSecret = cacheSecret }
        }
        let workers = try StartupError.wrap { [proxy] () throws(SystemError) in
            try WorkerPool(proxy, table: dataPlane.emptyTable())
        }
        let localOffer = UpgradeOffer(
            configuration, workers: workers.count, guardVersion: MessageToVirtualIPGuard.version)
        let inherited = try oldProcess?.takeOver(configuration, localOffer, version: gwnodeVersion)
        workers.inherit(inherited?.listeners.filter { $0.key != configuration.remoteAdmin?.address } ?? [:])
        if inherited?.hadQuorum == false {
            try ForceNewClusterRequest(dataDirectory: configuration.dataDirectory).carryOutIfPending(configPath: path)
        }
        let raft = try Self.makeRaft(configuration, inheriting: inherited?.raft)
        workers.tokenKeys.joinCluster { message, node in raft.send(peerMessage: message, to: node) }
        let addressProblems = VirtualIPProblemReporter(node: configuration.node.name, dataPlane.reportExtension)
        let noticeKey = ReleaseNoticeSigningKey.random()
        let loopbackLink = try VirtualAddressSetup.makeLoopbackLink(configuration, key: noticeKey, view, raft)
        let network = try NetworkMonitor(configuration, view, dataPlane) {
            raft.status?.peers.compactMap(\.resolved) ?? []
        }
        // The virtual address controller is created on this thread so that its errors fail the startup. Only the
        // consensus thread uses it afterwards.
        nonisolated(unsafe) let virtualIP = try VirtualAddressSetup.makeController(
            configuration, workers, migrationSetup.descriptorStore, loopbackLink, inheriting: inherited?.guard,
            isUpgrade: inherited != nil,
            onChange: { raft.perform { _ in } }, reportProblems: addressProblems.report)
        let ownership = AddressOwnershipDriver(
            AddressOwnership(
                timing: RaftTiming(configuration.timing), supportsAnycast: configuration.convergenceTime != nil,
                anycast: (virtualIP as? GuardVirtualIPController)?.anycast ?? .off))
        nonisolated(unsafe) let loneHolder = try StartupError.wrap { () throws(SystemError) in
            try LoneHolderDriver(
                configuration, ownership, virtualIP, dataPlane.reportExtension, wake: { raft.perform { _ in } },
                onControlThread: { events.post(.perform($0)) })
        }
        let migration = try migrationSetup.makeMigration(raft, workers, view, addressProblems)
        let forwarder = try VirtualAddressSetup.makeForwarder(configuration, key: noticeKey, view, raft, dataPlane)
        let mover = try StartupError.wrap { () throws(SystemError) in
            try VirtualIPMover(
                configuration, ownership, raft: raft, workers: workers, view: view, exporter: migration?.exporter,
                forwarder: forwarder)
        }
        passGuard = (virtualIP as? GuardVirtualIPController)?.handOffGuard
        let setGuardPeers = (virtualIP as? GuardVirtualIPController)?.setNoticePeers
        let prober = try Self.makeProber(dataPlane, events)
        let names = try StartupError.wrap { () throws(SystemError) in
            try DNSResolverThread(DNSConfigurationSources(servers: configuration.nameServers)) {
                events.post(.perform {})
            }
        }

        let requests = try StartupError.wrap { () throws(SystemError) in
            try RequestQueryController(configuration, view: view, recent: workers.recentRequests) {
                raft.send(peerMessage: $0, to: $1)
            }
        }

        self.configuration = configuration
        self.requests = requests
        self.view = view
        self.dataPlane = dataPlane
        self.workers = workers
        self.prober = prober
        self.names = names
        self.raft = raft
        self.mover = mover
        self.migration = migration
        self.loopbackLink = loopbackLink
        self.network = network
        routeController = forwarder == nil ? nil : virtualIP
        self.limits = limits
        self.events = events
        notices = VirtualAddressSetup.makeNoticeListener(
            on: raft.listenAddress, inheriting: inherited?.notices, view, raft, migration, network, forwarder)
        let services = NodeAdminServices(
            configuration, view: view, dataPlane: dataPlane, liveStats: LiveTrafficStatsStore(),
            traffic: TrafficMonitor(workers, dataPlane), raft: raft,
            control: { events.post(.perform($0)) }, statistics: { workers.statistics }, renewals: renewals,
            upgrades: upgrades, limiter: limits.limiter, requests: requests)
        let encryptionKeys = EncryptionKeyInbox()
        let admin = try AdminListeners(configuration, adminCredentials, inheriting: inherited, services.adminServices)
        self.admin = admin
        control = try StartupError.wrap { () throws(SystemError) in
            try Posix.Thread(name: "control") {
                GatewayNode.runControl(
                    configuration, seed, events, view, dataPlane, workers, prober, names, raft, mover, renewals,
                    services,
                    migrationSetup.descriptorStore, addressProblems, limits, encryptionKeys,
                    configPath: path, isUpgrade: inherited != nil, adminCertificate: adminCredentials.remoteCertificate,
                    notifyWatchers: { admin.notifySubscribers() }
                ) { peers in
                    setGuardPeers?(ReleaseNoticeRecipients(node: configuration.node.id, key: noticeKey, peers: peers))
                }
            }
        }
        try StartupError.wrap { () throws(SystemError) in
            try limits.start(workers) { message, node in raft.send(peerMessage: message, to: node) }
        }
        oldProcess?.send(.consensusStarted)
        do throws(RaftNodeError) {
            try raft.start(
                makeHost: {
                    GatewayRaftApplication(
                        on: $0, ownership: ownership, virtualIP: virtualIP, loneHolder: loneHolder,
                        noticeKey: noticeKey, view: view,
                        reportExtension: dataPlane.reportExtension, mover: mover, migration: migration,
                        limits: limits, encryptionKeys: encryptionKeys, workers: workers,
                        joins: JoinServer(services), requests: requests,
                        timing: RaftTiming(configuration.timing))
                },
                onExit: { [weak self] reason in self?.failure.withLock { $0 = reason } })
        } catch {
            throw StartupError("\(error)")
        }
        upgrades.setHandler { [weak self] done in
            guard let self else { return done(.failure(.unavailable("this node is stopping"))) }
            upgrade(done: done)
        }
        if let oldProcess, let inherited { try takeOver(from: oldProcess, inherited) }
    }

    var timing: RaftTiming { RaftTiming(configuration.timing) }
    var hasGuard: Bool { passGuard != nil }
    var isProven: Bool { isProvenFlag.load(ordering: .acquiring) }
    func markProven() { isProvenFlag.store(true, ordering: .releasing) }

    func stopControl() {
        loopbackLink?.stop()
        network?.stop()
        events.post(blocking: .stop)
        control.join()
    }

    /// Stops the workers after an upgrade. Connections that could not move to the new process get the drain timeout to
    /// finish.
    package func drainRemainingConnections() { workers.stop(drainingUntil: .now() + GatewayNode.drainTimeout) }

    private static func makeRaft(
        _ configuration: NodeConfiguration, inheriting inherited: InheritedRaftState?
    ) throws(StartupError) -> RaftNode<GatewayRaftApplication> {
        try StartupError.wrap { () throws(SystemError) in try makeDirectories(configuration.dataDirectory) }
        var options = try RaftNodeOptions(configuration)
        options.inherited = inherited
        do throws(RaftNodeError) { return try RaftNode(options) } catch { throw StartupError("\(error)") }
    }

    private static func makeProber(
        _ dataPlane: DataPlaneState, _ events: Mailbox<ControlLoop.Event>
    ) throws(StartupError) -> HealthProber {
        try StartupError.wrap { () throws(SystemError) in
            try HealthProber(seed: .random(in: 0 ... .max)) { observation in
                if observation.result.isSuccess == true { dataPlane.readmit(observation.backend) }
                guard observation.isChange, let verdict = observation.verdict else { return }
                events.post(.verdict(observation.backend, verdict))
            }
        }
    }

    /// The reason why the node must stop: Raft has failed, or the node was removed from the cluster. Nil while the node
    /// can run.
    package var failureReason: RaftNodeError? {
        if let reason = failure.withLock({ $0 }) { return reason }
        let removed = MemberDirectory(of: view.current, configuration).removed
        return removed.contains(configuration.node.id) ? .removed : nil
    }

    /// Releases the virtual addresses and leadership, lets in-flight requests finish, and stops all threads.
    package func stop(finishingWithin timeout: Nanoseconds = GatewayNode.drainTimeout) {
        Log.info("stopping: moving the virtual addresses, then finishing open requests")
        mover.handOverBeforeShutdown()
        limits.stop()
        raft.perform { $0.shutDown() }
        // The guard has to keep announcing a moved address until the routers know its new route.
        withExtendedLifetime(routeController) {
            raft.stop(graceful: true)
            migration?.stop()
            workers.stop(drainingUntil: .now() + timeout)
            mover.forwarder?.finish()
        }
        stopControl()
        prober.stop()
        names.stop()
        notices?.stop()
        requests.stop()
        admin.stop()
    }

    package func reloadCertificates() { _ = events.post(.reloadCertificates) }

    /// Reopens the access log file, for log rotation.
    package func reopenLogs() { workers.reopenAccessLog() }

}
