import Posix
import Raft

/// Tells who else may have held an address since it left this node, and so may have rebuilt its connections.
struct SuccessorEvidence {
    typealias Conditions = ConnectionForwarding.Conditions

    enum Successor {
        case nobody
        /// Only one node, whose reply lists the connections that it has rebuilt.
        case direct
        /// No reply can tell which connections continue elsewhere, so all that could have been rebuilt must be reset.
        case unknown
    }

    /// A holder that grants the address. Its term is zero unless it leads.
    struct Holder: Equatable {
        var node: NodeID
        var leaderTerm: Term
    }

    /// No node takes an address without a quorum sooner.
    private static let minLoneTakeover: Nanoseconds =
        LoneHolderTiming.probeInterval * UInt64(LoneHolderTiming.probeCount)

    /// The term of a leader that takes the address directly from this node.
    private var directTerm: Term?
    /// When this node heard of another holder.
    var seenAt: Instant?
    private(set) var holder: Holder?
    /// The send time of the last report that a holder has granted.
    private(set) var confirmedAt: Instant = .zero

    /// Call this in each turn in which the address is on this node.
    mutating func recordTerm(holding address: IPAddress, _ raft: RaftCoreStatus) {
        if raft.holdsAlone {
            directTerm = nil
        } else if raft.lease != nil {
            directTerm = raft.term.next
        } else if raft.borrowed?.resources.map(IPAddress.init).contains(address) == true {
            directTerm = raft.term
        }
    }

    mutating func recordGrant(by grantor: Holder, ofReportSentAt sentAt: Instant) {
        (holder, confirmedAt) = (grantor, max(confirmedAt, sentAt))
    }

    mutating func forgetHolders() { (holder, seenAt) = (nil, nil) }

    /// The answer for a node whose lease has lapsed.
    ///
    /// - Parameters:
    ///   - grantor: The holder whose grant has just arrived, if any.
    ///   - grantWait: The time in which a holder that this node has heard of would have granted the address.
    func successor(suspendedSince: Instant, grantor: Holder?, grantWait: Nanoseconds, _ conditions: Conditions)
        -> Successor
    {
        // A lone holder's tenure is in no log, and its process may be gone.
        if conditions.allowsLoneHolders, conditions.now - suspendedSince >= Self.minLoneTakeover { return .unknown }
        if let term = grantor?.leaderTerm { return term != .zero && term <= directTerm ?? .zero ? .direct : .unknown }
        guard let seenAt else { return .nobody }
        return conditions.now - seenAt > grantWait ? .unknown : .direct
    }

    /// The answer for a node whose connections a holder has accepted. They are safe until that holder gives the node up.
    func successor(owningSince: Instant, grantor: Holder?, _ conditions: Conditions) -> Successor {
        // The holder's clock may be faster.
        let maxSilence: Nanoseconds = ConnectionForwarding.maxSilence(conditions)
        guard conditions.now - max(confirmedAt, owningSince) >= maxSilence - maxSilence / 16 else { return .nobody }
        // Only the holder itself knows what it has rebuilt. With loans, or without a quorum, it can change within a term.
        let raft: RaftCoreStatus = conditions.cluster.raft
        guard let holder, grantor == nil || grantor == holder, raft.leader == nil || raft.leader == holder.node,
            !conditions.policy.lendsAddresses, !conditions.allowsLoneHolders, raft.membership.voters.count > 2
        else { return .unknown }
        return .direct
    }
}
