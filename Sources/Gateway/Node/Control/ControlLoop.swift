import Admin
import Model
import Posix
import Proxy
import Raft
import State
import VirtualIP

/// The control thread's event loop. It turns the replicated state and local observations into routing tables for the
/// workers and targets for the health prober, and makes this node's automatic proposals.
final class ControlLoop {
    enum Event: Sendable {
        /// The consensus thread has published a cluster snapshot with a change of state, role, membership or
        /// connectivity.
        case viewChanged
        /// The health prober's verdict on a backend has changed.
        case verdict(BackendKey, HealthVerdict)
        /// Runs work on the control thread because it would take too long on the thread that posted it.
        case perform(@Sendable () -> Void)
        /// A command has begun to wait for a change, or a peer has asked about one or confirmed it.
        case confirmation
        case reloadCertificates(acceptsRegressions: Bool)
        case stop
    }

    static let mailboxCapacity = 16_384
    /// The longest time between two iterations of the control loop, so that status reports are sent and lost Raft
    /// proposals are retried even without events.
    private static let tickInterval = Nanoseconds.milliseconds(250)
    /// The sleep after a control loop iteration that handled events, which lets further events accumulate into one
    /// batch.
    private static let batchDelay = Nanoseconds.milliseconds(2)
    /// A single change takes several iterations, so this many are not delayed after a quiet time.
    private static let promptIterations: Int = 8
    private static let quietTime: Nanoseconds = .milliseconds(50)

    private let context: NodeContext
    private let reporter: NodeStatusReporter
    private let admin: AdminListeners
    private let proposer: AutomaticProposalSubmitter
    private let proposals: AutomaticProposalController
    private let dataPlane: DataPlaneController
    private let certificates: ACMECertificateController
    private let addresses: VirtualIPMemberConflictFilter
    private let fitness: NodeFitnessController
    private let placement: AddressPlacementController
    private let members: MembershipController
    private let scaling: ScalingController
    private let trust: TrustController
    private let plaintext: PlaintextController
    private let rollback: RollbackController
    private var lastMachine: LastMachineFile
    private let access: AdminAccessController
    private var burst: (iterations: Int, lastAt: Instant) = (0, .zero)
    private var lastTiming: LastTimingFile
    private var levels: LevelController
    private var crashes: CrashMonitor
    private var problems: ProblemController
    private var hostNames: HostNameMonitor
    private var machineAddresses: MachineAddressMonitor

    /// Creates the controllers. Call this on the control thread, to which they are confined.
    init(_ context: NodeContext, _ reporter: NodeStatusReporter, _ admin: AdminListeners) {
        let (node, view, state) = (context.configuration, context.view, context.dataPlane)
        let (raft, mover, report) = (context.raft, context.mover, state.vitals)
        let wake: @Sendable () -> Void = { context.events.post(.perform {}) }
        report.onUrgentChange(wake)
        let names = DNSController(context.names, state)
        let kubernetes = KubernetesController(node, report, wake: wake)
        let issuerKeys = JWTIssuerKeyController(context.workers.tokenKeys)
        (self.context, self.reporter, self.admin) = (context, reporter, admin)
        proposer = AutomaticProposalSubmitter(raft, view, report)
        proposals = AutomaticProposalController(
            context, reporter, proposer, names: names, kubernetes: kubernetes, issuerKeys: issuerKeys)
        addresses = VirtualIPMemberConflictFilter(node: node, view: view, vitals: report) { addresses, ports in
            context.descriptorStore?.addresses = Set(addresses)
            let networks = state.configuration?.addressNetworks ?? [:]
            raft.perform { $0.serve(addresses: addresses, networks: networks, ports: ports) }
        }
        let encryption = EncryptionKeyController(
            node, configPath: context.configPath, state, context.encryptionKeys, propose: proposer.propose,
            send: { raft.send(peerMessage: $0, to: $1) })
        certificates = ACMECertificateController(
            view: view, vitals: report, keys: encryption, tasks: ACMETaskRunner(node) { wake() },
            propose: proposer.propose)
        let anycast = AnycastController(node: node, view: view, dataPlane: state, mover: mover)
        dataPlane = DataPlaneController(
            node: node, view: view, dataPlane: state, workers: context.workers, prober: context.prober,
            names: names, kubernetes: kubernetes, issuerKeys: issuerKeys, encryption: encryption,
            cachePeers: CachePeerTracker(of: node.node.id) { raft.peerAddresses },
            publishTable: context.workers.publish, configureVirtualIP: addresses.configure,
            onConfigurationAdopted: { [proposals, certificates] configuration in
                if let current = view.current { context.exclusiveAddresses.adopt(configuration, current) }
                proposals.replaceBackends(of: configuration)
                certificates.adopt(configuration)
                anycast.adopt(configuration)
                raft.perform { [policy = configuration.withoutQuorum] in $0.loneHolder.adopt(policy) }
            })
        scaling = ScalingController(context, reporter, proposer)
        members = MembershipController(
            node: node, view: view, raft: raft, mover: mover, report: report, setPeers: context.setGuardPeers)
        fitness = NodeFitnessController(
            node: node, view: view, dataPlane: state, mover: mover, addressProblems: context.addressProblems,
            succession: LeaderEligibilityController(raft: raft, mover: mover), anycast: anycast,
            avoid: { nodes in raft.perform { $0.avoid(nodes) } })
        placement = AddressPlacementController(context)
        trust = TrustController(context, proposer, encryption)
        plaintext = PlaintextController(NodeAdminServices(context: context, reporter: reporter))
        lastTiming = LastTimingFile(dataDirectory: node.dataDirectory)
        levels = LevelController(context, proposer)
        crashes = CrashMonitor(context, proposer)
        problems = ProblemController(context, reporter, proposer)
        hostNames = HostNameMonitor(context)
        machineAddresses = MachineAddressMonitor(context)
        rollback = RollbackController(context)
        lastMachine = LastMachineFile(dataDirectory: context.configuration.dataDirectory)
        access = AdminAccessController(context, certificate: admin.remoteCertificate)
    }

    /// Runs the control loop until it receives `Event.stop`.
    func run() {
        if context.isUpgrade { dataPlane.continueAfterUpgrade() }
        var deadline: Instant = nextDeadline
        while true {
            context.events.wait(until: deadline)
            var hasChanges = false
            var confirmations: Int = 0
            let events = context.events.drain()
            for event in events {
                switch event {
                case .viewChanged: hasChanges = true
                case .verdict(let backend, let verdict):
                    hasChanges = true
                    dataPlane.record(verdict, on: backend)
                    proposals.observe(verdict, on: backend)
                case .perform(let body): body()
                case .confirmation: confirmations += 1
                case .reloadCertificates(let accepts): dataPlane.reloadCertificates(acceptsRegressions: accepts)
                case .stop:
                    scaling.stop()
                    context.confirmations.stop(context)
                    return dataPlane.stop()
                }
            }
            context.limits.update(context.view.current)
            dataPlane.update(isAwaited: context.confirmations.isAwaited)
            context.confirmations.update(inForceThrough: dataPlane.inForceThrough, context)
            let hasOnlyConfirmations: Bool =
                !events.isEmpty && confirmations == events.count && Instant.now() < deadline
            if !hasOnlyConfirmations { updateControllers(hasChanges: hasChanges) }
            deadline = hasOnlyConfirmations ? min(deadline, nextDeadline) : nextDeadline
            if !events.isEmpty { pauseInBurst() }
        }
    }

    private var nextDeadline: Instant {
        min(proposals.nextDeadline, dataPlane.nextDeadline, reporter.nextDeadline, .now() + Self.tickInterval)
    }

    private func updateControllers(hasChanges: Bool) {
        certificates.update()
        addresses.update()
        access.update()
        fitness.update()
        placement.update(ineligible: fitness.succession.eligibility.witnesses, unfit: fitness.unfit)
        let hasLiveChanges: Bool = reporter.updateLive()
        proposals.update()
        levels.update()
        proposer.update()
        members.update(fitness.succession.eligibility)
        trust.update(members.rosters.adopted)
        plaintext.update()
        rollback.update()
        lastMachine.saveIfDue(context, at: .now())
        hostNames.update()
        machineAddresses.update()
        scaling.update()
        crashes.update()
        problems.update()
        lastTiming.saveIfDue(context.configuration.timing, at: .now())
        if hasChanges || hasLiveChanges { admin.notifySubscribers() }
    }

    /// Sleeps briefly, so that thousands of changes per second are batched into a few hundred iterations.
    private func pauseInBurst() {
        let now: Instant = .now()
        burst = (now < burst.lastAt + Self.quietTime ? burst.iterations + 1 : 1, now)
        if burst.iterations > Self.promptIterations { sleep(for: Self.batchDelay) }
    }
}
