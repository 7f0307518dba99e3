import Posix
import Raft

/// Records that the leader has lent a virtual address to a node. Loans are replicated, so that a new leader knows who
/// may hold which address.
package struct AddressLoan: Equatable, Sendable {
    package var node: NodeID
    /// Whether the leader wants the address back once its clients have been evacuated.
    package var isRecalled: Bool
    /// Whether long grants are allowed, because the leader or the borrower is being upgraded or just was.
    package var isLong: Bool
    /// A version number that is unique over the cluster's lifetime, so that a delayed change applies to the intended
    /// loan or not at all.
    package var number: UInt64

    package init(_ node: NodeID, isRecalled: Bool = false, isLong: Bool = false, number: UInt64) {
        self.node = node
        self.isRecalled = isRecalled
        self.isLong = isLong
        self.number = number
    }
}

/// The state into which an `AddressLoanChange` puts a virtual address.
package enum DesiredLoanState: Equatable, Sendable {
    /// The address is not lent, so the leader holds it. This is the initial state.
    case withLeader
    case lent(NodeID)
    case recalled(NodeID)
    /// Keeps the loan and allows long grants for it.
    case long
    /// Keeps the loan and disallows long grants, all of which have expired.
    case short
}

/// A leader's compare-and-swap update of a loan. It has no effect if another change came first or if it is appended in
/// a later term.
package struct AddressLoanChange: Equatable, Sendable {
    package var address: IPAddress
    package var from: AddressLoan?
    package var to: DesiredLoanState
    /// The term in which the leader established that no third node may hold the address.
    package var term: Term
    /// The wall-clock time of the change, set by the proposer.
    package var at = WallTime(millisecondsSince1970: 0)

    package init(_ address: IPAddress, from: AddressLoan?, to: DesiredLoanState, term: Term) {
        self.address = address
        self.from = from
        self.to = to
        self.term = term
    }
}

/// The replicated table of a cluster's virtual address loans.
package struct AddressLoanTable: Equatable, Sendable {
    package private(set) var all: [IPAddress: AddressLoan]
    /// The number of changes applied so far, from which loan numbers are taken.
    package private(set) var changeCount: UInt64

    package init(_ all: [IPAddress: AddressLoan] = [:], changeCount: UInt64 = 0) {
        self.all = all
        self.changeCount = changeCount
    }

    /// Applies the change, or returns false if another change came first. The caller must have checked that the change
    /// was appended in its own term.
    package mutating func apply(_ change: AddressLoanChange) -> Bool {
        let previous = change.from
        guard all[change.address] == previous else { return false }
        changeCount += 1
        switch change.to {
        case .withLeader: all[change.address] = nil
        case .lent(let node): all[change.address] = AddressLoan(node, number: changeCount)
        case .recalled(let node):
            all[change.address] = AddressLoan(
                node, isRecalled: true, isLong: previous?.isLong ?? false, number: changeCount)
        case .long: setLong(true, change.address)
        case .short: setLong(false, change.address)
        }
        return true
    }

    private mutating func setLong(_ isLong: Bool, _ address: IPAddress) {
        all[address]?.isLong = isLong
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

extension LendableResource {
    package init(_ address: IPAddress) { self.init(high: address.high, low: address.low) }
}

extension IPAddress {
    package init(_ right: LendableResource) { self.init(high: right.high, low: right.low) }
}
