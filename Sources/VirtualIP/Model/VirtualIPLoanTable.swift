import Posix
import Raft

/// Records that the leader has lent a virtual address to a node. Loans are replicated, so that a new leader knows who
/// may hold which address.
package struct VirtualIPLoan: Equatable, Sendable {
    package var node: NodeID
    /// Whether the leader wants the lent virtual address back, once the borrower has migrated its clients or told them
    /// to reconnect.
    package var isRecalled: Bool
    /// Whether the leader may let the borrower use the virtual address for a longer time without a renewal, so that the
    /// loan outlasts a slowdown, or an in-place upgrade of either node.
    package var allowsLongGrants: Bool
    /// The version of this virtual address loan. It is unique over the cluster's lifetime, so that a delayed change
    /// applies to the intended loan or not at all.
    package var number: UInt64

    package init(_ node: NodeID, isRecalled: Bool = false, allowsLongGrants: Bool = false, number: UInt64) {
        self.node = node
        self.isRecalled = isRecalled
        self.allowsLongGrants = allowsLongGrants
        self.number = number
    }
}

/// The state into which an `VirtualIPLoanChange` puts a virtual address.
package enum DesiredVirtualIPLoanState: Equatable, Sendable {
    /// The address is not lent, so the leader holds it. This is the initial state.
    case withLeader
    case lent(NodeID)
    case recalled(NodeID)
    /// Keeps the virtual address with its borrower, and allows long grants.
    case long
    /// Keeps the virtual address with its borrower, and returns to short grants after the long ones have expired.
    case short
}

/// A leader's compare-and-swap update of which node a virtual address is lent to. It has no effect if another change
/// came first or if it is appended to the log in a later term.
package struct VirtualIPLoanChange: Equatable, Sendable {
    package var address: IPAddress
    package var from: VirtualIPLoan?
    package var to: DesiredVirtualIPLoanState
    /// The Raft term in which the leader verified that no other node can still hold the virtual address. The change is
    /// refused if it is appended in another term.
    package var term: Term
    /// The wall-clock time of the change, set by the proposer.
    package var at = WallTime(millisecondsSince1970: 0)

    package init(_ address: IPAddress, from: VirtualIPLoan?, to: DesiredVirtualIPLoanState, term: Term) {
        self.address = address
        self.from = from
        self.to = to
        self.term = term
    }
}

/// The replicated table of a cluster's virtual address loans.
package struct VirtualIPLoanTable: Equatable, Sendable {
    package private(set) var all: [IPAddress: VirtualIPLoan]
    /// The number of changes to virtual address loans so far, from which each loan takes its unique version number.
    package private(set) var changeCount: UInt64

    package init(_ all: [IPAddress: VirtualIPLoan] = [:], changeCount: UInt64 = 0) {
        self.all = all
        self.changeCount = changeCount
    }

    /// Applies a change to a virtual address loan, or returns false if another change came first. The caller must have
    /// checked that it was appended to the log in `change.term`.
    package mutating func apply(_ change: VirtualIPLoanChange) -> Bool {
        let previous = change.from
        guard all[change.address] == previous else { return false }
        changeCount += 1
        switch change.to {
        case .withLeader: all[change.address] = nil
        case .lent(let node): all[change.address] = VirtualIPLoan(node, number: changeCount)
        case .recalled(let node):
            all[change.address] = VirtualIPLoan(
                node, isRecalled: true, allowsLongGrants: previous?.allowsLongGrants ?? false, number: changeCount)
        case .long: setAllowsLongGrants(true, change.address)
        case .short: setAllowsLongGrants(false, change.address)
        }
        return true
    }

    private mutating func setAllowsLongGrants(_ allowsLongGrants: Bool, _ address: IPAddress) {
        all[address]?.allowsLongGrants = allowsLongGrants
        all[address]?.number = changeCount
    }

    /// Returns whether `node` may hand `addresses` to the node with the status `raft`. Either `node` is the leader,
    /// which transfers leadership or lends the addresses, or it is their borrower and returns them to the leader.
    package func permitsHandover(_ addresses: Set<IPAddress>, from node: NodeID, to raft: RaftCoreStatus) -> Bool {
        if raft.leader == node { return raft.id != node }
        return raft.role == .leader && addresses.allSatisfy { all[$0]?.node == node }
    }

    package mutating func clear() { all = [:] }
}

extension LendableResourceID {
    package init(_ address: IPAddress) { self.init(high: address.high, low: address.low) }
}

extension IPAddress {
    package init(_ right: LendableResourceID) { self.init(high: right.high, low: right.low) }
}
