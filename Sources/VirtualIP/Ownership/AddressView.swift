import Posix
import Raft

/// The state of the cluster and of this node's addresses that the consensus thread published last. The threads that
/// move addresses and connections act on it.
package struct AddressView: Sendable {
    package typealias Report = (heldAddresses: [IPAddress], at: Instant)

    var raft: RaftCoreStatus
    var loans: VirtualIPLoanTable
    var isDrained: Bool
    var connectedPeers: [NodeID]
    var heldAddresses: [IPAddress]
    var isAnycast: Bool
    var ingressBlock: IngressBlockLevel
    var fence: VirtualIPFenceKind
    /// The addresses that each other node last reported holding, with the time of the report.
    var reports: [NodeID: Report]
    /// How long the stop of each peer has taken so far, or took before the peer left.
    var stops: [NodeID: Nanoseconds]

    package init(
        raft: RaftCoreStatus, loans: VirtualIPLoanTable, isDrained: Bool, connectedPeers: [NodeID],
        heldAddresses: [IPAddress], isAnycast: Bool, ingressBlock: IngressBlockLevel, fence: VirtualIPFenceKind,
        reports: [NodeID: Report], stops: [NodeID: Nanoseconds] = [:]
    ) {
        self.raft = raft
        self.loans = loans
        self.isDrained = isDrained
        self.connectedPeers = connectedPeers
        self.heldAddresses = heldAddresses
        self.isAnycast = isAnycast
        self.ingressBlock = ingressBlock
        self.fence = fence
        self.reports = reports
        self.stops = stops
    }

    func holds(_ addresses: Set<IPAddress>) -> Bool { addresses.isSubset(of: heldAddresses) }

    /// A leader whose lease has only lapsed resumes its term.
    var mayStillLead: Bool { raft.role == .leader || raft.role == .preCandidate }

    /// Whether the addresses would return with the lease, or with the next renewal of a loan.
    func mayRegain(_ addresses: Set<IPAddress>) -> Bool {
        mayStillLead || addresses.contains { address in loans.all[address]?.node == raft.id }
    }

    func areHeld(_ addresses: Set<IPAddress>, by nodes: some Sequence<NodeID>) -> Bool {
        addresses.isSubset(of: nodes.flatMap { reports[$0]?.heldAddresses ?? [] })
    }

    /// Whether this node hears a leader, and no node says that it holds the address. That proves nothing for safety.
    func isVacant(_ address: IPAddress) -> Bool {
        guard let leader = raft.leader, leader == raft.id || connectedPeers.contains(leader) else { return false }
        return !holds([address]) && !areHeld([address], by: connectedPeers)
    }

    /// `node` must be entitled to hand over the addresses, and this node must not hold any of them yet.
    package func acceptsOffer(from node: NodeID, for addresses: Set<IPAddress>) -> Bool {
        addresses.isDisjoint(with: heldAddresses) && loans.permitsHandover(addresses, from: node, to: raft)
    }

    package func isHeldElsewhere(_ address: IPAddress, except offering: NodeID, since: Instant) -> Bool {
        reports.contains { $0.key != offering && $0.value.at >= since && $0.value.heldAddresses.contains(address) }
    }
}
