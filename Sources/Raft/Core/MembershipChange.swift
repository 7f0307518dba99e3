import Posix

/// Membership changes. They happen one at a time, and use joint consensus when the voters change (Raft thesis sections
/// 4.1 and 4.3). A membership takes effect when its entry is appended and is reverted if the entry is truncated.
extension Raft {
    package mutating func changeMembership(
        _ change: MembershipChange, at now: Instant
    ) throws(MembershipChangeError) {
        advanceClock(to: now)
        guard leadership != nil else { throw .notLeader(leader: leader) }
        guard canChangeMembership else { throw .changeInProgress }
        append(try membership(after: change))
    }

    /// Whether a membership change may start. Only one runs at a time, and none starts before the first commit of this
    /// term, because it could overlap a change of an earlier leader (see the raft-dev thread on the bug in
    /// single-server membership changes).
    private var canChangeMembership: Bool {
        guard let leadership, leadership.handover == nil, commit >= leadership.firstIndexOfTerm else { return false }
        return !membership.isJoint && log.membershipIndex <= commit
    }

    private func membership(after change: MembershipChange) throws(MembershipChangeError) -> Membership {
        var new = membership
        switch change {
        case .addLearner(let node):
            try checkCanAdd(for: node)
            new.learners = (new.learners + [node]).sorted()
        case .addVoter(let node):
            try checkCanAdd(for: node)
            new.joining = (new.joining + [node]).sorted()
        case .promote(let node):
            guard membership.contains(node), !membership.isVoter(node) else { throw .notMember }
            guard hasCaughtUp(node) else { throw .notCaughtUp }
            new = membership(promoting: node)
        case .demote(let node):
            new = try membership(after: .remove(node))
            new.learners = (new.learners + [node]).sorted()
        case .remove(let node):
            guard membership.contains(node) else { throw .notMember }
            new = membership.without(node)
            guard !new.voters.isEmpty else { throw .lastVoter }
            if new.voters != membership.voters { new.outgoingVoters = membership.voters }
        }
        return new
    }

    private func checkCanAdd(for node: NodeID) throws(MembershipChangeError) {
        if membership.contains(node) { throw .alreadyMember }
        if membership.allMembers.count >= limits.maxMembers { throw .tooManyMembers }
    }

    private func membership(promoting node: NodeID) -> Membership {
        var new = membership.without(node)
        new.outgoingVoters = new.voters
        new.voters = (new.voters + [node]).sorted()
        return new
    }

    /// Returns whether `node` is responsive and within one append message of the commit index, so that a quorum that
    /// includes it will not stall.
    private func hasCaughtUp(_ node: NodeID) -> Bool {
        guard let peer = leadership?.progress(of: node), peer.matched > .zero else { return false }
        let isNear = peer.matched.number + UInt64(limits.maxEntriesPerAppend) >= commit.number
        return isNear && now - peer.lastContact <= timing.minElectionTimeout
    }

    /// Takes the next step of a membership change once the current membership is committed. It leaves a joint
    /// configuration, even one that an earlier leader entered, steps down if this leader is no longer a voter, or
    /// promotes a joining member that has caught up.
    mutating func continueMembershipChange() {
        guard let leadership, commit >= leadership.firstIndexOfTerm, log.membershipIndex <= commit else { return }
        if membership.isJoint {
            var new = membership
            new.outgoingVoters = []
            if isLongLeaseHonored(by: new) { append(new) }
        } else if !membership.isVoter(id) {
            stepDown(at: now)
        } else if canChangeMembership, let node = membership.joining.first(where: hasCaughtUp) {
            append(membership(promoting: node))
        }
    }

    private mutating func append(_ membership: Membership) {
        appendAsLeader(.membership(membership))
        let known = leadership?.peers ?? []
        var peers = membership.allMembers.filter { $0 != id }.map { node in
            var peer = known.first { $0.id == node } ?? ReplicationProgress(id: node, next: log.last.index.next)
            peer.removal = nil
            return peer
        }
        for var peer in known where !membership.contains(peer.id) {
            let end = now + timing.maxElectionTimeout * Self.removalNoticeTimeouts
            peer.removal = peer.removal ?? ReplicationProgress.PendingRemoval(through: log.last.index, at: end)
            peers.append(peer)
        }
        leadership?.peers = peers
    }

    /// The number of election timeouts for which the leader keeps contacting a removed node, so that the node learns of
    /// its removal and can stop.
    private static var removalNoticeTimeouts: UInt64 { 4 }

    mutating func dropRemovedPeers() {
        let now = self.now
        // Keep tracking a removed node as long as it may still be using virtual addresses that were lent to it, so that
        // no other node takes them yet.
        leadership?.peers.removeAll { peer in
            peer.removal.map { $0.at <= now && !peer.loans.isActive } ?? false
        }
    }
}

extension Membership {
    fileprivate func without(_ node: NodeID) -> Membership {
        Membership(
            voters: voters.filter { $0 != node }, learners: learners.filter { $0 != node },
            joining: joining.filter { $0 != node })
    }
}
