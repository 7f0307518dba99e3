import Admin
import Model
import Posix
import Raft
import VirtualIP

/// Connects the `LoneHolder` of `AddressOwnership` with the network, the disk and the node's status. Confined to the consensus
/// thread.
final class LoneHolderDriver {
    private static let saveInterval = Nanoseconds.seconds(30)

    private let ownership: AddressOwnershipDriver
    private let virtualIP: any VirtualIPController
    /// Nil unless the provider is `netlink`.
    private let watcher: NeighbourWatcher?
    private let file: LastQuorumContactFile
    private let onControlThread: (@escaping @Sendable () -> Void) -> Void
    private var reporter: LoneHolderReporter
    private var watched: [IPAddress] = []
    private var savedExpiry = Instant.zero

    /// - Parameter wake: Wakes the consensus thread from another thread.
    init(
        _ node: NodeConfiguration, _ ownership: AddressOwnershipDriver, _ virtualIP: any VirtualIPController,
        _ vitals: LocalNodeVitals,
        wake: @escaping @Sendable () -> Void, onControlThread: @escaping (@escaping @Sendable () -> Void) -> Void
    ) throws(SystemError) {
        self.ownership = ownership
        self.virtualIP = virtualIP
        self.onControlThread = onControlThread
        file = LastQuorumContactFile(dataDirectory: node.dataDirectory)
        var holder = LoneHolder(timing: RaftTiming(node.timing), stateExpiry: file.load())
        if RollbackFile(dataDirectory: node.dataDirectory).load() != nil { holder.rollback = .remembered }
        reporter = LoneHolderReporter(vitals)
        if case .netlink(let interface, let probe) = node.virtualAddress {
            watcher = try NeighbourWatcher(interface: interface, probe: probe, onHeard: wake)
        } else {
            watcher = nil
        }
        if let inherited = (virtualIP as? GuardVirtualIPController)?.heldAlone {
            holder.adopt(inherited.addresses, until: inherited.until, at: .now())
        }
        update { $0 = holder }
    }

    deinit { watcher?.stop() }

    private var holder: LoneHolder { ownership.withState { $0.loneHolder } }

    private func update(_ change: (inout LoneHolder) -> Void) { ownership.withState { change(&$0.loneHolder) } }

    func adopt(_ policy: WithoutQuorumPolicy) { update { $0.isEnabled = policy == .hold } }

    func setNetworks(_ networks: [IPAddress: AddressNetwork]) { watcher?.setNetworks(networks) }

    func setRollback(_ rollback: LoneHolder.Rollback?) { update { $0.rollback = rollback } }

    func handleReleaseNotice(from node: NodeID, of addresses: [IPAddress]) {
        for address in addresses { update { $0.record(.releaseNotice(node), of: address, at: .now()) } }
    }

    /// Accepts an operator's order, or returns why it cannot be followed.
    func follow(_ order: LoneHolderOrder, _ raft: RaftCoreStatus) -> String? {
        if raft.hasQuorum {
            return "the cluster has a quorum, so its leader decides which node holds the virtual addresses; "
                + "to move them, use `gwnode leader transfer`"
        }
        if order == .hold, let obstacle = reasonAgainstHolding(raft) { return obstacle }
        update { $0.order = order }
        return nil
    }

    private func reasonAgainstHolding(_ raft: RaftCoreStatus) -> String? {
        if !holder.hasAddresses { return "this node knows no virtual address; see `gwnode config show --stale`" }
        if !raft.membership.isVoter(raft.id) { return "this node is not a voter; choose one that is" }
        if !virtualIP.canHoldAddresses { return "this node never holds virtual addresses; choose another one" }
        if holder.rollback == .reported {
            return "this node's data was rolled back, and a node with newer data is running; see `gwnode status`"
        }
        return providerProblem
    }

    private var providerProblem: String? {
        guard virtualIP.canHoldAddresses, !virtualIP.canHoldAlone else { return nil }
        if watcher == nil { return "only the provider \"netlink\" can hold addresses without a quorum" }
        return "this node cannot hold addresses without a quorum, because its guard process is not running; "
            + "drain the node, then restart it"
    }

    /// Call this before each turn of the ownership.
    func recordObservations() {
        if watched.isEmpty { return }
        for heard in watcher?.takeHeard() ?? [] {
            update { $0.record(heard.observation, of: heard.address, at: heard.at) }
        }
    }

    func send(_ packets: [LoneHolder.Packet]) { watcher?.send(packets, at: .now()) }

    /// Call this after each turn of the ownership, before sending its packets.
    func didTurn() {
        let holder = holder
        if holder.watched != watched {
            watched = holder.watched
            watcher?.watch(watched)
        }
        if holder.isEnabled, holder.stateExpiry > savedExpiry + Self.saveInterval {
            savedExpiry = holder.stateExpiry
            onControlThread { [file, savedExpiry] in file.save(recentUntil: savedExpiry) }
        }
        // The other providers have no router to check.
        let status = watcher == nil ? LoneHolder.Status() : holder.status
        reporter.update(status, providerProblem: holder.isEnabled ? providerProblem : nil) { watcher?.path(of: $0) }
    }
}
