import Posix
import Raft

extension VirtualIPSpreader {
    /// A snapshot of the inputs from which `VirtualIPSpreader` decides which virtual addresses this node holds and
    /// which it lends to other nodes.
    package struct Conditions: Sendable {
        package var now: Instant
        package var raft: RaftCoreStatus
        package var addresses: [IPAddress]
        package var isSpread: Bool
        package var loans: [IPAddress: VirtualIPLoan]
        /// The nodes that should hold no address as long as other nodes can.
        package var drained: Set<NodeID>
        /// The virtual addresses that may still be assigned on this machine.
        package var occupied: Set<IPAddress>
        /// The virtual addresses in `Decision.departing` whose clients have been migrated or told to reconnect, so that
        /// the addresses can leave this node.
        package var evacuated: Set<IPAddress>
        /// The virtual addresses that this machine failed to claim.
        package var refused: Set<IPAddress>
        package var canHold: Bool
        /// Whether an upgrade is about to replace this process.
        package var isUpgrading: Bool
        /// The virtual addresses that this node holds without a quorum. It keeps them when it becomes the leader.
        package var heldAlone: [IPAddress]
        /// Nil if no address has `needs` or `prefer`, and empty until this process has evaluated them.
        package var placements: [IPAddress: AddressPlacement]?
        /// The nodes that would count as drained, but are the only ones that are ready for some addresses.
        package var unfit: Set<NodeID> = []

        package init(
            now: Instant, raft: RaftCoreStatus, addresses: [IPAddress], isSpread: Bool,
            loans: [IPAddress: VirtualIPLoan],
            drained: Set<NodeID> = [], occupied: Set<IPAddress>,
            evacuated: Set<IPAddress> = [], refused: Set<IPAddress> = [], canHold: Bool = true,
            isUpgrading: Bool = false, heldAlone: [IPAddress] = []
        ) {
            self.now = now
            self.raft = raft
            self.addresses = addresses
            self.isSpread = isSpread
            self.loans = loans
            self.drained = drained
            self.occupied = occupied
            self.evacuated = evacuated
            self.refused = refused
            self.canHold = canHold
            self.isUpgrading = isUpgrading
            self.heldAlone = heldAlone
        }
    }

    package struct Decision: Sendable {
        /// The lease under which this node holds its virtual addresses, either as the leader or on loan from the
        /// leader. Nil if it has none.
        package var lease: LeaderLease?
        package var share = VirtualIPsToHold.all
        package var lent: [NodeID: [LendableResourceID]] = [:]
        package var longGrantees: Set<NodeID> = []
        /// The message that tells the leader whether this node accepts lent virtual addresses and which it returns, or
        /// nil if it takes no part in lending.
        package var request: LoanPreferences?
        /// The changes to virtual address loans that the leader should propose to Raft. A change that is not applied is
        /// returned again later.
        package var changes: [VirtualIPLoanChange] = []
        /// The addresses that are about to leave this node. Their clients must be migrated or told to reconnect.
        package var departing: Set<IPAddress> = []
        /// The node that will hold the `departing` addresses, or nil while that is unknown.
        package var nextHolder: NodeID?
        /// The node to which leadership should go instead of these addresses alone.
        package var successor: NodeID?
        package var deadline = Instant.distantFuture
    }
}

extension VirtualIPSpreader.Conditions {
    var usesLoans: Bool { isSpread || placements != nil }

    func needsLongGrants(_ node: NodeID) -> Bool {
        node != raft.id && (isUpgrading || raft.longLeaseReason != nil || raft.peer(node)?.wantsLongGrant == true)
    }

    func isWanted(_ loan: VirtualIPLoan, of address: IPAddress) -> Bool {
        if unfit.contains(loan.node) { return placements?[address]?.ready.contains(loan.node) == true }
        return isSpread || placements?.isEmpty == true || placements?[address] != nil
    }

    /// Returns whether `address` may move to `node` merely to even out the load.
    func mayBalance(_ address: IPAddress, to node: NodeID) -> Bool {
        guard !unfit.contains(node), placements?.isEmpty != true else { return false }
        return placements?[address].map { $0.preferred == nil && $0.ready.contains(node) } ?? true
    }

    /// The loans of virtual addresses to other nodes, sorted by address so that their order is deterministic.
    var sortedLoans: [(address: IPAddress, loan: VirtualIPLoan)] {
        loans.sorted { LendableResourceID($0.key) < LendableResourceID($1.key) }.map { ($0.key, $0.value) }
    }
}

extension RaftCoreStatus {
    func peer(_ node: NodeID) -> PeerReplicationStatus? { peers.first { $0.id == node } }

    func isClaimed(_ address: IPAddress) -> Bool {
        peers.contains { $0.claims.contains(LendableResourceID(address)) }
    }

    func isGranted(_ address: IPAddress) -> Bool {
        peers.contains { $0.granted.contains(LendableResourceID(address)) }
    }
}
