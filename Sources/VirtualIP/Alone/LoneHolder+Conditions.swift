import Posix
import Raft

extension LoneHolder {
    /// A snapshot of the inputs from which `LoneHolder` decides.
    package struct Conditions: Sendable {
        package var now: Instant
        package var raft: RaftCoreStatus
        /// The lease and the addresses that Raft gives this node.
        package var regular: (lease: LeaderLease?, share: VirtualIPsToHold)
        /// The addresses that are on this machine.
        package var held: [IPAddress]
        package var connected: [NodeID]
        /// The nodes that take the last slots.
        package var avoided: Set<NodeID>
        /// False while this node has no guard that knows local leases, or is stopping.
        package var canHold: Bool
        /// Whether committed changes have failed to take effect on this node.
        package var isStale: Bool
        /// Whether an upgrade is about to replace this process.
        package var isUpgrading: Bool
        /// The exclusive addresses whose needs this node does not meet.
        package var withheld: Set<IPAddress>

        package init(
            now: Instant, raft: RaftCoreStatus, regular: (lease: LeaderLease?, share: VirtualIPsToHold),
            held: [IPAddress], connected: [NodeID], avoided: Set<NodeID> = [], canHold: Bool = true,
            isStale: Bool = false, isUpgrading: Bool = false, withheld: Set<IPAddress> = []
        ) {
            self.now = now
            self.raft = raft
            self.regular = regular
            self.held = held
            self.connected = connected
            self.avoided = avoided
            self.canHold = canHold
            self.isStale = isStale
            self.isUpgrading = isUpgrading
            self.withheld = withheld
        }
    }

    package struct Decision: Sendable {
        package var lease: LeaderLease?
        package var share: VirtualIPsToHold
        package var packets: [Packet] = []
        package var deadline = Instant.distantFuture
    }

    /// An ARP or neighbour discovery packet to send.
    package enum Packet: Equatable, Sendable {
        case probe(IPAddress)
        case announcement(IPAddress)
        /// A query to the routers on the interfaces of all addresses.
        case routerQuery
    }

    /// This node's observations of a virtual address.
    package enum Observation: Equatable, Sendable {
        /// A router on the address's interface has answered.
        case routerAnswer
        /// Another machine has answered for the address or announced it.
        case holder(mac: [UInt8])
        /// Another machine has probed for the address.
        case probe
        /// The guard of this node has removed the address from its machine.
        case releaseNotice(NodeID)
    }

    /// The knowledge that this node's data directory is an older copy, which may lack committed changes.
    package enum Rollback: Equatable, Sendable {
        /// A running peer says so. That peer has the newer state, so not even an operator's order counts.
        case reported
        /// The peer that said so is silent.
        case remembered
    }

    /// The reason why a node without a quorum does not try to take any address.
    package enum Refusal: Equatable, Sendable {
        case notEnabled, released, notVoter, cannotHold, outdatedState, rolledBack
    }

    /// The reason why this node does not or could not hold one address alone.
    package enum Obstacle: Equatable, Sendable {
        case noRouter
        case heldElsewhere(mac: [UInt8])
    }

    package struct Status: Equatable, Sendable {
        /// The addresses that this node holds without a quorum.
        package var held: [IPAddress] = []
        package var refusal: Refusal?
        package var obstacles: [IPAddress: Obstacle] = [:]

        package init() {}
    }
}

extension LoneHolder.Conditions {
    /// The leader lease, if it is valid and the leader may act on it.
    var leaderLease: LeaderLease? {
        guard raft.role == .leader, regular.share.tenure != .borrowed else { return nil }
        return regular.lease.flatMap { $0.isHeld(at: now) ? $0 : nil }
    }

    var heldUnderLeaderLease: Set<IPAddress> { leaderLease == nil ? [] : Set(regular.share.wanted(of: held)) }

    var followsLeader: Bool { raft.leader != nil && raft.role != .leader }

    /// Whether this node's log has every committed entry, because no majority exists without it.
    var hasEveryCommit: Bool { !raft.membership.hasMajority { $0 != raft.id } }

    /// Whether the only other voter can be elected by nobody but this node.
    var isOneOfTwoVoters: Bool {
        [raft.membership, raft.committedMembership].allSatisfy {
            $0.voters.count == 2 && !$0.isJoint && $0.isVoter(raft.id)
        }
    }

    func precedes(_ node: NodeID) -> Bool {
        avoided.contains(node) == avoided.contains(raft.id) ? node < raft.id : avoided.contains(raft.id)
    }

    var slot: Nanoseconds { LoneHolderTiming.slot * UInt64(raft.membership.allVoters.count(where: precedes)) }

    /// Returns whether this node succeeds `node` at once. The connected voters must be too few to elect a leader, and
    /// only the first of them may, because all have received the same notice.
    func succeeds(_ node: NodeID) -> Bool {
        let others = connected.filter { $0 != node && raft.membership.isVoter($0) }
        return !raft.membership.hasMajority { $0 == raft.id || others.contains($0) }
            && !others.contains(where: precedes)
    }
}
