import Posix

/// The peers whose logs were newer than this node's when it heard from them, since it last had a leader.
struct CampaignDeferral: Hashable, Sendable {
    fileprivate var newerLogs: [NodeID: LogPosition] = [:]
    /// Each gets one chance, because it may be unable to lead.
    fileprivate var awaited: Set<NodeID> = []
    fileprivate var until: Instant = .zero

    mutating func forget(_ peer: NodeID) { newerLogs[peer] = nil }

    mutating func reset() {
        if !newerLogs.isEmpty || !awaited.isEmpty { self = CampaignDeferral() }
    }
}

/// Lets the newest log win the first election after a revert. Snapshots of running machines leave no trace for which a
/// peer would be refused, so a majority with older logs could elect one of its own, and undo commits that a connected
/// voter still has. A node that defers its campaign votes as usual.
extension Raft {
    mutating func recordLogEnd(_ end: LogPosition, of peer: NodeID) {
        if leadership == nil, end > log.last { standing.deferral.newerLogs[peer] = end }
    }

    /// Returns true if this node, which has won `preVote`, should first let a voter with a newer log campaign.
    mutating func defersCampaign(after preVote: ElectionCampaign) -> Bool {
        // Only a voter that has had no leader since its start can have been reverted unnoticed.
        guard preVote.hasNewlyStartedVoter else { return false }
        if now >= standing.deferral.until {
            let newer: [NodeID] = membership.allVoters.filter { voter in
                standing.deferral.newerLogs[voter] ?? .zero > log.last && !standing.deferral.awaited.contains(voter)
            }
            guard let voter = newer.first else { return false }
            standing.deferral.awaited.insert(voter)
            // That voter may just have started with a stored promise, and may be drained.
            standing.deferral.until = now + timing.longLeaseWaitTime + timing.maxElectionTimeout * 3
            output.standingEvents.append(.defersCampaign(to: voter))
        }
        electionDeadline = standing.deferral.until
        return true
    }
}
