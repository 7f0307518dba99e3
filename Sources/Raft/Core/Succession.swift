import Posix

/// The order in which voters become leader. Safety does not depend on it. It avoids split votes, and keeps leadership
/// away from nodes that are due for maintenance.
extension Raft {
    /// Sets the nodes that should become leader only if no other voter can.
    package mutating func spare(_ nodes: Set<NodeID>) { spared = nodes }

    /// Returns the time at which this node campaigns unless it hears from a leader again.
    ///
    /// If the last leader is known, each candidate picks a random time within its own slot, and slots are separated by
    /// gaps of the same length. All followers receive the same last heartbeat, so identical ranges would occasionally
    /// split the vote, which costs a whole timeout. If no leader is known, the full range is used, as in the Raft paper
    /// (section 5.2).
    mutating func drawElectionDeadline() -> Instant {
        let range = timing.electionMaximum - timing.electionMinimum
        let start = livingPromise.map { $0.term > releasedThrough ? $0.until : now } ?? now
        let shortest = start + timing.electionMinimum + reluctance(after: contact.leader)
        guard let leader = contact.leader, let place = place(after: leader) else {
            return shortest + Nanoseconds(random.next() % (range.count + 1))
        }
        let slot = range.count / (2 * place.candidates - 1)
        return shortest + Nanoseconds(2 * place.rank * slot + random.next() % (slot + 1))
    }

    /// Returns how long this node lets other voters campaign first once `leader` is known to be gone, or nil if this
    /// node cannot succeed it.
    func stagger(after leader: NodeID) -> Nanoseconds? {
        place(after: leader).map { timing.evidenceStagger * $0.rank + reluctance(after: leader) }
    }

    /// The default target of a leadership transfer: the voter with the highest match index, preferring those that are
    /// not deprioritized.
    var closestVoter: NodeID? {
        let others = leadership?.peers.filter { membership.voters.contains($0.id) } ?? []
        let willing = others.filter { !spared.contains($0.id) }
        return (willing.isEmpty ? others : willing).max { ($0.matched, $1.id) < ($1.matched, $0.id) }?.id
    }

    /// Returns this node's rank among the voters that may succeed `leader`, and the number of those voters.
    /// Deprioritized voters rank last.
    private func place(after leader: NodeID) -> (rank: UInt64, candidates: UInt64)? {
        let voters = membership.allVoters
        guard id != leader, voters.contains(id) else { return nil }
        func comesBefore(_ node: NodeID) -> Bool {
            spared.contains(node) == spared.contains(id) ? node < id : spared.contains(id)
        }
        return (
            UInt64(voters.count { $0 != leader && comesBefore($0) }), UInt64(voters.count { $0 != leader })
        )
    }

    /// Returns the extra time that a deprioritized node waits, so that every other voter can campaign first. It is zero
    /// if all other voters are deprioritized too.
    private func reluctance(after leader: NodeID?) -> Nanoseconds {
        guard spared.contains(id) else { return .zero }
        let another = membership.allVoters.contains { $0 != id && $0 != leader && !spared.contains($0) }
        return another ? timing.electionMaximum : .zero
    }
}
