import Admin
import Control
import Model
import Posix
import Proxy
import Raft
import VirtualIP

/// The components of a running node that its threads share. `GatewayNode` creates and stops them.
struct NodeContext: Sendable {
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
