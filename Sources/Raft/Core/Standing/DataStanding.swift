import Posix

/// Tracks rollbacks and divergence of this node's data and its peers'. Raft assumes that no disk is rolled back.
///
/// It takes the peers' introductions, their refusals and comparisons of logs. From those it decides whom the node admits
/// (RollbackRecovery.swift), whose entries it accepts (LogComparison.swift), and its part in elections
/// (CampaignDeferral.swift).
package struct DataStanding: Hashable, Sendable {
    /// The verdicts on this node's own data, which must survive a restart. A node can have both, because a peer with
    /// newer data may refuse it while a leader with older data contradicts it. Without either, it is intact.
    package struct Record: Hashable, Sendable {
        /// Set if the node was rolled back. It may then lack entries that it has acknowledged, so it does not campaign,
        /// and votes only for these peers, which have found that out.
        package var newerPeers: Set<NodeID>?
        /// Set if the node and a leader have committed different entries at or before this index. The node then keeps
        /// its data, and accepts neither entries nor snapshots.
        package var divergedThrough: LogIndex?

        package init(newerPeers: Set<NodeID>? = nil, divergedThrough: LogIndex? = nil) {
            self.newerPeers = newerPeers
            self.divergedThrough = divergedThrough
        }

        package var isRolledBack: Bool { newerPeers != nil }
    }

    package enum Event: Hashable, Sendable {
        /// The peer was refused as rolled back, and its next connection is admitted.
        case readmitted(NodeID)
        case restoresAllVoters
        case caughtUp
        case defersCampaign(to: NodeID)
    }

    struct CatchUpRead: Hashable, Sendable {
        let id: LinearizableReadID
        /// Whether no peer has refused this node since the read began.
        var isUncontested: Bool
    }

    fileprivate static let catchUpInterval: Nanoseconds = .seconds(1)

    package internal(set) var record: Record
    /// The peers' newest known starts and commits, which must survive a restart too.
    package internal(set) var peerStarts: PeerStartHistoryFile
    var refusals: [NodeID: RollbackRefusal] = [:]
    /// The peers that have committed other entries than this node, at or before these indexes.
    var conflicts: [NodeID: LogIndex] = [:]
    var comparison: LogComparison = LogComparison()
    var deferral: CampaignDeferral = CampaignDeferral()
    fileprivate var isRefused: Bool = false
    fileprivate var catchUpRead: CatchUpRead?
    fileprivate var nextCatchUpRead: Instant = .zero

    package init(_ record: Record = Record(), peerStarts: PeerStartHistoryFile = PeerStartHistoryFile()) {
        self.record = record
        self.peerStarts = peerStarts
    }

    var isRolledBack: Bool { record.isRolledBack }

    func mayVote(for candidate: NodeID) -> Bool { record.newerPeers?.contains(candidate) ?? true }
}

/// The verdict that this node was rolled back. A refused node still hears the leader, so only a linearizable read proves
/// that it is admitted again and has every commit.
extension Raft {
    /// Reports the peers that now refuse this node as rolled back. Call this before the messages that arrived with a
    /// refusal, because an election could be over a moment later.
    package mutating func setRefusingPeers(_ peers: [NodeID]) {
        standing.isRefused = !peers.isEmpty
        guard standing.isRefused else { return }
        if !standing.isRolledBack { (campaign, deposedLeadership) = (nil, nil) }
        standing.record.newerPeers = (standing.record.newerPeers ?? []).union(peers)
        standing.catchUpRead?.isUncontested = false
    }

    /// Returns the query to send to the leader now, if any. Call this at least once per second.
    package mutating func reviewStanding(at now: Instant) -> (LogComparisonMessage, leader: NodeID)? {
        advanceClock(to: now)
        if standing.isRolledBack, leader != nil, self.now >= standing.nextCatchUpRead {
            let id: LinearizableReadID = LinearizableReadID(boot: random.next(), sequence: 0)
            standing.catchUpRead = DataStanding.CatchUpRead(id: id, isUncontested: !standing.isRefused)
            standing.nextCatchUpRead = self.now + DataStanding.catchUpInterval
            read(id, at: now)
        }
        return takeComparisonQuery(at: now)
    }

    mutating func checkCatchUpRead() {
        guard let read = standing.catchUpRead, let position = output.servedReads.firstIndex(where: { $0.id == read.id })
        else { return }
        output.servedReads.remove(at: position)
        standing.catchUpRead = nil
        // The verdicts on others rest on the data that this node had before. They end even while it is refused, because
        // two rolled-back nodes can refuse each other.
        readmit(standing.refusals.keys.sorted())
        guard read.isUncontested else { return }
        standing.record.newerPeers = nil
        output.standingEvents.append(.caughtUp)
    }
}
