import Admin
import Control
import Model
import Posix
import Proxy
import Raft
import VirtualIP

/// The components of a running node that its threads share. `GatewayNode` creates and stops them.
final class NodeContext: Sendable {
    let configuration: NodeConfiguration
    let configPath: String
    let seed: SeedConfiguration?
    /// Whether this process took over from another one in an in-place upgrade.
    let isUpgrade: Bool
    let events: Mailbox<ControlLoop.Event>
    let view: SharedClusterStateView
    let dataPlane: DataPlaneState
    let workers: WorkerPool
    let prober: HealthProber
    let names: DNSResolverThread
    let raft: RaftNode<GatewayRaftApplication>
    let mover: VirtualIPMover
    let exclusiveAddresses: ExclusiveAddressDriver
    let limits: RateLimitController
    let hosts: HostAddressCache
    let requests: RequestQueryController
    let probes: ProbeController
    let confirmations: ChangeConfirmationController
    let descriptorStore: DescriptorStore?
    let crashes: CrashFile
    let addressProblems: VirtualIPProblemReporter
    /// Tells the guard process, if there is one, the Raft addresses to which it sends release notices.
    let setGuardPeers: @Sendable ([SocketAddress]) -> Void
    let upgrades = UpgradeTrigger()
    let renewals = SharedRegistrationRenewals()
    let encryptionKeys = EncryptionKeyInbox()
    let problems: SharedProblemState = SharedProblemState()
    /// Runs the work for preview tokens. One thread bounds the processor time that they can take.
    let previews: DiskThreadPool = DiskThreadPool(maxThreads: 1, maxQueuedJobs: 32)

    init(
        configuration: NodeConfiguration, configPath: String, seed: SeedConfiguration?, isUpgrade: Bool,
        events: Mailbox<ControlLoop.Event>, view: SharedClusterStateView, dataPlane: DataPlaneState,
        workers: WorkerPool, prober: HealthProber, names: DNSResolverThread, raft: RaftNode<GatewayRaftApplication>,
        mover: VirtualIPMover, exclusiveAddresses: ExclusiveAddressDriver, limits: RateLimitController,
        hosts: HostAddressCache, requests: RequestQueryController, probes: ProbeController,
        confirmations: ChangeConfirmationController, descriptorStore: DescriptorStore?, crashes: CrashFile,
        addressProblems: VirtualIPProblemReporter, setGuardPeers: @escaping @Sendable ([SocketAddress]) -> Void
    ) {
        self.configuration = configuration
        self.configPath = configPath
        self.seed = seed
        self.isUpgrade = isUpgrade
        self.events = events
        self.view = view
        self.dataPlane = dataPlane
        self.workers = workers
        self.prober = prober
        self.names = names
        self.raft = raft
        self.mover = mover
        self.exclusiveAddresses = exclusiveAddresses
        self.limits = limits
        self.hosts = hosts
        self.requests = requests
        self.probes = probes
        self.confirmations = confirmations
        self.descriptorStore = descriptorStore
        self.crashes = crashes
        self.addressProblems = addressProblems
        self.setGuardPeers = setGuardPeers
    }

    /// Completes an admin operation on the control thread, because its work would delay the consensus thread.
    func complete<Value>(
        _ completion: @escaping AdminCompletion<Value>,
        with work: @escaping @Sendable () -> Result<Value, AdminError>
    ) {
        if !events.post(.perform { completion(work()) }) { completion(.failure(.overloaded)) }
    }
}

extension RaftNode {
    var peerAddresses: [NodeID: SocketAddress] {
        var addresses: [NodeID: SocketAddress] = [:]
        for peer in status?.peers ?? [] { addresses[peer.id] = addresses[peer.id] ?? peer.resolved }
        return addresses
    }
}
