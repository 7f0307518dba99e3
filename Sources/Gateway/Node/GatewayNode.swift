import Admin
import CLinux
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
    private static let takeOverPollInterval = Nanoseconds.milliseconds(2)
    /// How long the new process of an in-place upgrade must serve before the old process may discard the state that it
    /// keeps for a rollback.
    private static let probationPeriod = UpgradeStateMachine.Timeout.verifying / 2
    /// How long the new process of an in-place upgrade waits for TLS listeners whose certificate files are just being
    /// renewed. After that it takes over without those listeners, which is better than serving none.
    private static let renewalTimeout = UpgradeStateMachine.Timeout.switching / 2

    let context: NodeContext
    let migration: ConnectionMigration?
    let inheritedConnections: InheritedConnectionReceiver
    let admin: AdminListeners
    let notices: ReleaseNoticeListener?
    private let loopbackLink: LoopbackPeerLink?
    private let network: NetworkMonitor?
    let addressHook: AddressHookRunner?
    /// Set only with the provider `routed`. The consensus thread owns it, and the guard exits when it is freed.
    private nonisolated(unsafe) weak var routeController: (any VirtualIPController)?
    private let control: Posix.Thread
    private let failure = Lock<RaftNodeError?>(nil)
    /// The path of the executable when this process started. An in-place upgrade runs whichever file is at this path by
    /// then.
    let programPath: String
    /// The service's variables when this process started, or nil if they are unknown or do not apply.
    let serviceEnvironment: ServiceEnvironment?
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
        oldProcess: UpgradePredecessorProcess?, after wait: StartupWait? = nil
    ) throws(StartupError) {
        let adminSocket: Int32? = wait?.end()
        programPath = installedPath() ?? ""
        serviceEnvironment = try? ServiceEnvironment.read(forNodeFile: path)
        isProvenFlag = Atomic(oldProcess == nil)
        let events = try StartupError.wrap { () throws(SystemError) in
            try Mailbox<ControlLoop.Event>(capacity: ControlLoop.mailboxCapacity)
        }
        let hosts = HostAddressCache(of: configuration)
        HostResolver.install(hosts.lookUp)
        let adminCredentials = try AdminListeners.Credentials(configuration)
        let view = SharedClusterStateView { events.post(.viewChanged) }
        let migrationSetup = try ConnectionMigrationSetup(configuration)
        let limits = try StartupError.wrap { () throws(SystemError) in
            try RateLimitController(dataDirectory: configuration.dataDirectory)
        }
        let previousOffer: UpgradeOffer? = try oldProcess?.offer()
        var proxy = try DataPlaneOptions(
            configuration, migrationSetup, limits.limiter, previousWorkers: Int(previousOffer?.workers ?? 0))
        let cacheSecret = PreSharedKey.random()
        proxy.peerCacheServer = try? TLSServerContext(cacheSecret)
        let dataPlane = DataPlaneState(
            roundRobinOffset: Int(configuration.node.id.number) - 1, workers: proxy.workers)
        dataPlane.vitals.update { [hasPeerCache = proxy.peerCacheServer != nil, isUpgrade = oldProcess != nil] in
            ($0.isWitness, $0.timing) = (configuration.isWitness, configuration.timing.rawValue)
            $0.nodeFile = absolutePath(path)
            $0.isUpgrading = isUpgrade
            // Version 0.4.0 would send keys unsealed to a node that adopts TLS without a public key.
            $0.sessionKey = dataPlane.sessionKeyring.publicKey(at: .now())
            $0.adoptsTLS = TLSRecordLayer.forThisMachine == .gwnode && $0.sessionKey != nil
            if hasPeerCache, !configuration.isWitness { $0.cacheSecret = cacheSecret }
        }
        let workers = try StartupError.wrap { [proxy] () throws(SystemError) in
            try WorkerPool(proxy, table: dataPlane.emptyTable())
        }
        dataPlane.engine.withLock { $0 = workers.engine }
        if workers.engine == .epoll, configuration.virtualAddress.guardTarget != nil { Self.startMemoryHolder() }
        let localOffer = UpgradeOffer(
            configuration, workers: workers.count, guardVersion: MessageToVirtualIPGuard.version)
        let inherited = try oldProcess?.takeOver(configuration, localOffer, version: gwnodeVersion)
        workers.inherit(inherited?.listeners.filter { $0.key != configuration.remoteAdmin?.address } ?? [:])
        if inherited?.hadQuorum == false {
            try ForceNewClusterRequest(dataDirectory: configuration.dataDirectory).carryOutIfPending(configPath: path)
        }
        let raft = try Self.makeRaft(configuration, hosts, inheriting: inherited?.raft)
        workers.tokenKeys.joinCluster { message, node in raft.send(peerMessage: message, to: node) }
        let addressProblems = VirtualIPProblemReporter(node: configuration.node.name, dataPlane.vitals)
        let noticeKey = ReleaseNoticeSigningKey.random()
        let datagrams = try StartupError.wrap { () throws(SystemError) in try ReleaseNoticeSocket() }
        let loopbackLink = try VirtualAddressSetup.makeLoopbackLink(configuration, key: noticeKey, view, raft)
        let network = try NetworkMonitor(configuration, view, dataPlane, workers, raft: raft)
        // The virtual address controller is created on this thread so that its errors fail the startup. Only the
        // consensus thread uses it afterwards.
        nonisolated(unsafe) let virtualIP = try VirtualAddressSetup.makeController(
            configuration, workers, migrationSetup.descriptorStore, loopbackLink, inheriting: inherited?.guard,
            isUpgrade: inherited != nil,
            onChange: { raft.perform { _ in } }, reportProblems: addressProblems.report)
        let ownership = AddressOwnershipDriver(
            AddressOwnership(
                timing: RaftTiming(configuration.timing), supportsAnycast: configuration.convergenceTime != nil,
                anycast: (virtualIP as? GuardVirtualIPController)?.anycast ?? .off, isUpgrade: inherited != nil))
        nonisolated(unsafe) let loneHolder = try StartupError.wrap { () throws(SystemError) in
            try LoneHolderDriver(
                configuration, ownership, virtualIP, dataPlane.vitals, wake: { raft.perform { _ in } },
                onControlThread: { events.post(.perform($0)) })
        }
        let migration = try migrationSetup.makeMigration(
            raft, workers, view, addressProblems, dataPlane, isUpgrade: inherited != nil)
        let forwarder = try VirtualAddressSetup.makeForwarder(configuration, key: noticeKey, view, raft, ownership)
        let mover = try StartupError.wrap { () throws(SystemError) in
            try VirtualIPMover(
                configuration, ownership, raft: raft, workers: workers, view: view, migration: migration,
                forwarder: forwarder, vitals: dataPlane.vitals)
        }
        passGuard = (virtualIP as? GuardVirtualIPController)?.handOffGuard
        let setGuardPeers = (virtualIP as? GuardVirtualIPController)?.setNoticePeers
        let exclusiveAddresses = ExclusiveAddressDriver(mover, claimsAgain: inherited != nil && inherited?.guard == nil)
        let prober = try Self.makeProber(dataPlane, events, exclusiveAddresses)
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

        let probes = try StartupError.wrap { () throws(SystemError) in
            try ProbeController(
                LocalProber(node: configuration, dataPlane: dataPlane, files: workers.files), view: view
            ) {
                raft.send(peerMessage: $0, to: $1)
            }
        }

        let context = NodeContext(
            configuration: configuration, configPath: path, seed: seed, isUpgrade: inherited != nil, events: events,
            view: view, dataPlane: dataPlane, workers: workers, prober: prober, names: names, raft: raft, mover: mover,
            exclusiveAddresses: exclusiveAddresses, limits: limits, hosts: hosts, requests: requests, probes: probes,
            confirmations: ChangeConfirmationController(of: configuration, isTakingOver: inherited != nil) {
                events.post(.confirmation)
            },
            descriptorStore: migrationSetup.descriptorStore,
            crashes: CrashFile(dataDirectory: configuration.dataDirectory), addressProblems: addressProblems
        ) { peers in
            setGuardPeers?(ReleaseNoticeRecipients(node: configuration.node.id, key: noticeKey, peers: peers))
        }
        self.context = context
        self.migration = migration
        inheritedConnections = InheritedConnectionReceiver(workers, dataPlane)
        self.loopbackLink = loopbackLink
        self.network = network
        let addressHook = try StartupError.wrap { () throws(SystemError) in
            try AddressHookRunner(configuration, dataPlane.vitals)
        }
        self.addressHook = addressHook
        if inherited == nil { addressHook?.start(isUpgrade: false) }
        routeController = forwarder == nil ? nil : virtualIP
        notices = VirtualAddressSetup.makeNoticeListener(
            on: raft.listenAddress, inheriting: inherited?.notices, view, raft, migration, network, forwarder)
        let services = NodeAdminServices(context: context, reporter: NodeStatusReporter(context))
        let admin = try AdminListeners(
            configuration, adminCredentials, inheriting: inherited, openSocket: adminSocket, services)
        self.admin = admin
        control = try StartupError.wrap { () throws(SystemError) in
            try Posix.Thread(name: "control") {
                let loop = ControlLoop(context, services.reporter, admin)
                FileDeadline.enforce(loop.run)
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
                        addressHook: addressHook, noticeKey: noticeKey, datagrams: datagrams, view: view,
                        vitals: dataPlane.vitals, mover: mover, migration: migration,
                        limits: limits, encryptionKeys: context.encryptionKeys, workers: workers,
                        joins: JoinServer(services), requests: requests, probes: probes,
                        confirmations: context.confirmations,
                        timing: RaftTiming(configuration.timing), isUpgrade: context.isUpgrade)
                },
                onExit: { [weak self] reason in self?.failure.withLock { $0 = reason } })
        } catch {
            throw StartupError("\(error)")
        }
        context.upgrades.setHandler { [weak self] done in
            guard let self else { return done(.failure(.unavailable("this node is stopping"))) }
            upgrade(done: done)
        }
        if let oldProcess, let inherited { try takeOver(from: oldProcess, inherited) }
    }

    var configuration: NodeConfiguration { context.configuration }
    var view: SharedClusterStateView { context.view }
    var dataPlane: DataPlaneState { context.dataPlane }
    var workers: WorkerPool { context.workers }
    var raft: RaftNode<GatewayRaftApplication> { context.raft }
    var mover: VirtualIPMover { context.mover }
    var timing: RaftTiming { RaftTiming(configuration.timing) }
    var hasGuard: Bool { passGuard != nil }
    var isProven: Bool { isProvenFlag.load(ordering: .acquiring) }

    func stopControl() {
        loopbackLink?.stop()
        network?.stop()
        context.events.post(blocking: .stop)
        control.join()
        BackgroundFileWriter.shared.stop()
    }

    /// Stops the workers after an upgrade. Connections that could not move to the new process get the drain timeout to
    /// finish.
    package func drainRemainingConnections() {
        workers.stop(drainingUntil: .now() + GatewayNode.drainTimeout)
        addressHook?.finish()
    }

    /// The guard learns that this process was killed when the kernel closes its sockets. Without the memory holder, the
    /// kernel first frees the AIO contexts of `EpollEngine`, which takes two RCU grace periods, or about 25 ms.
    private static func startMemoryHolder() {
        if clinux_start_memory_holder() == 0 { return }
        let error = SystemError("start the memory holder")
        Log.warning("vip: a failover takes about 25 ms longer if this process is killed: \(error)")
    }

    private static func makeRaft(
        _ configuration: NodeConfiguration, _ hosts: HostAddressCache, inheriting inherited: InheritedRaftState?
    ) throws(StartupError) -> RaftNode<GatewayRaftApplication> {
        try StartupError.wrap { () throws(SystemError) in try makeDirectories(configuration.dataDirectory) }
        var options = try RaftNodeOptions(configuration, lastKnownHosts: hosts.lastKnown)
        options.inherited = inherited
        do throws(RaftNodeError) { return try RaftNode(options) } catch { throw StartupError("\(error)") }
    }

    private static func makeProber(
        _ dataPlane: DataPlaneState, _ events: Mailbox<ControlLoop.Event>, _ exclusiveAddresses: ExclusiveAddressDriver
    ) throws(StartupError) -> HealthProber {
        try StartupError.wrap { () throws(SystemError) in
            try HealthProber(seed: .random(in: 0 ... .max)) { observation in
                exclusiveAddresses.record(observation)
                dataPlane.withState { $0.failover.record(observation) }
                if observation.result.isSuccess == true { dataPlane.readmit(observation.backend) }
                if observation.isStopped { dataPlane.recordStopped(observation.backend) }
                guard observation.isChange, let verdict = observation.verdict else { return }
                events.post(.verdict(observation.backend, verdict))
            } avoid: { backend, end in
                dataPlane.avoid(backend, until: end)
            } activity: { backend in
                dataPlane.activity(of: backend)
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
        context.problems.isStopping.store(true, ordering: .relaxed)
        // The old process of an unconfirmed upgrade must go on, and waits for this one to exit before it rolls back.
        let stopsReplacedProcesses: Bool = isProven
        if stopsReplacedProcesses { dataPlane.replacedProcesses.withLock { $0.terminate() } }
        // `members remove` on this node learns of its success when the admin API is gone.
        let isRemoved = failureReason == .removed
        if isRemoved { admin.stop() }
        let stop = NodeStop(context)
        let keepsVoting: Bool = !isRemoved && isProven && view.current?.raft.survivesAStop == true
        stop.depart(mayAwaitVoters: keepsVoting)
        context.limits.stop()
        raft.perform { $0.shutDown() }
        // No packet reaches these connections any more, so they would only hold up the drain.
        if hasGuard { workers.dropConnections(Set(dataPlane.configuration?.virtualAddresses ?? [])) }
        func haveReplacedProcessesEnded() -> Bool {
            !stopsReplacedProcesses || dataPlane.replacedProcesses.withLock { $0.running.isEmpty }
        }
        // Losing the last channel counts as the old process's exit, which would confirm an unconfirmed upgrade.
        if stopsReplacedProcesses { _ = inheritedConnections.takeChannels() }
        var drainEnd: Instant = min(.now() + timeout, stop.deadline)
        // With hooks, clients arrive until Raft has stopped and the last hook has run, so the listeners must stay open.
        if keepsVoting, hasGuard {
            drainEnd = stop.drain(until: drainEnd) { workers.haveExited && haveReplacedProcessesEnded() }
        }
        // The guard has to keep announcing a moved address until the routers know its new route.
        withExtendedLifetime(routeController) {
            raft.stop(graceful: true)
            migration?.stop(isUpgrade: false)
            workers.stop(drainingUntil: drainEnd)
            sleep(until: drainEnd + .seconds(1), checkingEvery: .milliseconds(20)) { haveReplacedProcessesEnded() }
            mover.forwarder?.finish()
        }
        if isProven, !isRemoved { stop.reportCutConnections() }
        if !isProven { addressHook?.suspend() }
        addressHook?.finish()
        stopControl()
        context.prober.stop()
        context.names.stop()
        notices?.stop()
        context.requests.stop()
        context.probes.stop()
        // The process that rolls the upgrade back needs the socket's file.
        if !isRemoved, !isProven { admin.releaseListeners() }
        if !isRemoved { admin.stop() }
    }

    package func reloadCertificates(acceptsRegressions: Bool) {
        _ = context.events.post(.reloadCertificates(acceptsRegressions: acceptsRegressions))
    }

    /// Reopens the access log file, for log rotation.
    package func reopenLogs() { workers.reopenAccessLog() }

    // MARK: Taking over from the old process of an upgrade

    /// Starts the thread that reports this process's progress in an in-place upgrade to the old process, and receives
    /// that process's client connections.
    private func takeOver(from oldProcess: UpgradePredecessorProcess, _ inherited: InheritedNodeState)
        throws(StartupError)
    {
        let thread = try StartupError.wrap { () throws(SystemError) in
            try Posix.Thread(name: "take-over", stackBytes: 1 << 20) { [self] in
                let renewalDeadline = Instant.now() + Self.renewalTimeout
                while !isFullyServing(inherited, renewalsUntil: renewalDeadline) {
                    sleep(for: Self.takeOverPollInterval)
                }
                oldProcess.send(.serving)
                addressHook?.start(isUpgrade: true)
                workers.closeUnusedInherited()
                receiveConnections(from: oldProcess)
            }
        }
        thread.detach()
    }

    /// Returns whether this process has fully replaced the old one: it sees a quorum if the old process did, and it
    /// serves the same listeners. The old process waits only a limited time for this.
    private func isFullyServing(_ inherited: InheritedNodeState, renewalsUntil renewalDeadline: Instant) -> Bool {
        guard let raft = view.current?.raft, raft.hasQuorum || !inherited.hadQuorum else { return false }
        var missing = workers.inherited
        // A follower is not expected to reopen the old process's listeners on virtual addresses, except on those that
        // it has borrowed from the leader.
        let virtual = Set(dataPlane.configuration?.virtualAddresses ?? [])
        let borrowed = Set(raft.borrowed?.resources.map(IPAddress.init) ?? [])
        if raft.role != .leader { missing = missing.filter { !virtual.subtracting(borrowed).contains($0.ip) } }
        if Instant.now() >= renewalDeadline {
            let settings = dataPlane.withState { $0.settings }
            missing = missing.filter { settings.settings(at: $0) != nil }
        }
        return missing.isEmpty
    }

    private func receiveConnections(from oldProcess: UpgradePredecessorProcess) {
        let probationEnd = Instant.now() + Self.probationPeriod
        if let channel = oldProcess.channel { inheritedConnections.add(channel) }
        while inheritedConnections.receive(until: isProven ? .distantFuture : probationEnd) {
            if !isProven, Instant.now() >= probationEnd, view.current?.raft.hasQuorum == true || failureReason == nil {
                confirmUpgrade(to: oldProcess)
            }
        }
        // The old process has ended, perhaps because it was killed, so the upgrade can no longer be rolled back and
        // counts as confirmed.
        if !isProven { confirmUpgrade(to: oldProcess) }
    }

    private func confirmUpgrade(to oldProcess: UpgradePredecessorProcess) {
        announce(isUpgrading: false)
        context.confirmations.didTakeOver()
        oldProcess.confirm()
        isProvenFlag.store(true, ordering: .releasing)
    }
}
