import Posix

/// The latest refusal of a peer whose data was rolled back.
struct RollbackRefusal: Hashable, Sendable {
    /// A refused node dials again every second. One that has stopped may return with other data.
    fileprivate static let maxAge: Nanoseconds = .seconds(3)

    var at: Instant
    /// In how many refusals in a row this node has had all of the peer's entries.
    var containedLogs: Int
}

/// Decides which peers are refused because they have lost what they acknowledged, and when they are admitted again.
extension Raft {
    /// Judges the introduction on a new control connection.
    package mutating func admits(
        _ peer: NodeID, incarnation: UInt64, _ introduction: NodeStartHistoryMessage, at now: Instant
    ) -> Bool {
        advanceClock(to: now)
        // A running process may have acknowledged more since it wrote the introduction, but a new one has not.
        if standing.peerStarts.nodes[peer]?.start != introduction.history.newest { recordPeerCommits() }
        if standing.peerStarts.register(peer, incarnation: incarnation, introduction) {
            standing.refusals[peer] = nil
            return true
        }
        recordRefusal(of: peer, logEnd: introduction.logEnd ?? .empty)
        return false
    }

    /// Notes how far each follower has stored the committed log, so that a later rollback of its disk is detected.
    package mutating func recordPeerCommits() {
        for peer in leadership?.peers ?? [] {
            standing.peerStarts.recordCommit(peer.id, through: min(peer.matched, commit))
        }
    }

    private mutating func recordRefusal(of peer: NodeID, logEnd: LogSummary) {
        let count: Int = hasEntries(of: logEnd) ? recentContainedLogs(of: peer) + 1 : 0
        standing.refusals[peer] = RollbackRefusal(at: now, containedLogs: count)
        if learnerMayAccept(logEnd) { return readmit([peer]) }
        let others: [NodeID] = membership.allVoters.filter { $0 != id }
        guard others.contains(peer), isOnlyIntactVoter(beside: others) else { return }
        // The former term counts on acknowledgements of entries that the voters have lost, so it must not continue.
        deposedLeadership = nil
        output.standingEvents.append(.restoresAllVoters)
        readmit(others)
    }

    private func recentContainedLogs(of peer: NodeID) -> Int {
        guard let refusal = standing.refusals[peer], now - refusal.at < RollbackRefusal.maxAge else { return 0 }
        return refusal.containedLogs
    }

    /// Whether this node is a learner, and a refused peer has all that the current leader has committed. The learner's
    /// verdict would otherwise keep the peer from campaigning after the voters have restored it.
    private func learnerMayAccept(_ logEnd: LogSummary) -> Bool {
        guard !membership.isVoter(id), leader != nil else { return false }
        return log.term(at: commit) == term && logEnd.range.last >= commit && hasEntries(of: logEnd)
    }

    /// Refusing all other voters protects nothing, as after a revert of all machines to snapshots of different ages: no
    /// quorum can form, and no voter has an entry that this one lacks. They do not campaign, so this node wins the
    /// election and brings them up to date.
    private func isOnlyIntactVoter(beside others: [NodeID]) -> Bool {
        // The first verdict may reach a peer too late to stop an election. Only its next log shows that.
        mayCampaign && role != .leader && others.allSatisfy { recentContainedLogs(of: $0) >= 2 }
    }

    mutating func readmit(_ peers: [NodeID]) {
        for peer in peers {
            standing.refusals[peer] = nil
            standing.peerStarts.forget(peer)
            output.standingEvents.append(.readmitted(peer))
        }
    }
}
