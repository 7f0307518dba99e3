import Posix
import Raft

/// The change by which addresses leave this node.
enum AddressHandover: Equatable, Sendable {
    /// Without a target, Raft chooses the most up-to-date voter.
    case leadership(to: NodeID?)
    case loan(LoanMove)
    /// A stopping follower gives back all that it has borrowed.
    case returnToLeader(NodeID?)
    /// The node stops announcing anycast addresses.
    case withdrawal

    func addresses(in cluster: AddressView) -> Set<IPAddress> {
        switch self {
        case .leadership: cluster.isAnycast || cluster.raft.role != .leader ? [] : Set(cluster.heldAddresses)
        case .loan(let move): move.addresses
        case .returnToLeader, .withdrawal: Set(cluster.heldAddresses)
        }
    }

    func recipient(in cluster: AddressView) -> NodeID? {
        switch self {
        case .leadership(let target): target ?? cluster.raft.nextLeader
        case .loan(let move): move.nextHolder
        case .returnToLeader(let leader): leader
        case .withdrawal: nil
        }
    }

    /// Whether the addresses would still go to the node that has been prepared for their connections.
    func isWanted(_ conditions: PlannedMove.Conditions) -> Bool {
        switch self {
        case .leadership, .withdrawal: true
        case .loan(let move): conditions.requestedLoanMove.includes(move)
        case .returnToLeader(let leader): conditions.cluster.raft.leader == leader
        }
    }

    func action(preparedNode: NodeID?) -> PlannedMove.Action {
        switch self {
        case .leadership(let target): .transferLeadership(to: preparedNode ?? target)
        case .loan(let move): .report(.released(move.addresses))
        case .returnToLeader: .report(.stoppedBorrowing)
        case .withdrawal: .report(.withdrawn)
        }
    }

    func isComplete(for addresses: Set<IPAddress>, _ conditions: PlannedMove.Conditions) -> Bool {
        let cluster: AddressView = conditions.cluster
        return switch self {
        case .leadership: cluster.raft.role != .leader
        case .loan: conditions.releasing.isEmpty
        case .returnToLeader: cluster.heldAddresses.isEmpty && cluster.areHeld(addresses, by: cluster.reports.keys)
        case .withdrawal: cluster.heldAddresses.isEmpty
        }
    }
}
