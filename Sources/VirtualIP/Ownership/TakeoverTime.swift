import Posix
import Raft

extension RaftTiming {
    /// Estimates how long the addresses of a machine that died now would have no holder, from the leader's status. It
    /// leaves out a follower's test of its disk and the write of its vote, and whatever a cloud or a router needs after the claim.
    package func takeoverTime(_ raft: RaftCoreStatus, at now: Instant) -> Nanoseconds {
        var wait: Nanoseconds = max(maxElectionTimeout, raft.lending.maxGrantDuration)
        if let end = raft.longLeaseEnd, now < end {
            wait = waitTime(forLease: max(raft.longLeaseDuration, end - now)) + maxElectionTimeout
        }
        if raft.peers.contains(where: { !$0.granted.isEmpty && (now < $0.longGrantsEnd || raft.longLeaseReason != nil) }
        ) {
            wait = max(wait, raft.lending.maxLongGrantDuration)
        }
        let canElect: Bool = raft.membership.hasMajority { voter in
            raft.peer(voter).map { now - $0.lastContact <= longLeaseDuration } ?? false
        }
        let probes: Nanoseconds = LoneHolderTiming.probeInterval * UInt64(LoneHolderTiming.probeCount)
        // A pre-vote, a vote and a heartbeat come before a leader's claim.
        return wait + (canElect ? raft.roundTrip * 3 : loneHolderWait + probes)
    }
}
