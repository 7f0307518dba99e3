import Posix

/// At 20 % loss, TCP's backoff silences a connection for longer than even the long lease. The small messages that keep
/// or replace a leader therefore also go out as datagrams. Raft tolerates their loss, duplication and reordering.
extension Raft {
    private static let heartbeatsPerDatagram: UInt64 = 4

    package mutating func stepDatagram(_ message: RaftMessage, from sender: NodeID, at now: Instant) {
        // Only a leader, deposed or not, starts an exchange, or two followers could keep each other answering.
        if sender == contact.leader { answersByDatagramUntil = now + overdueTime }
        step(message, from: sender, at: now)
    }

    package func needsDatagramCopy(of message: RaftMessage) -> Bool {
        switch message {
        case .heartbeat(let heartbeat): needsDatagramCopy(ofRound: heartbeat.stamp.round)
        case .heartbeatReply(let reply): needsDatagramCopy(ofRound: reply.stamp.round)
        // This grant must not overtake the deposed leader's own request, to which the candidate yields.
        case .preVoteReply(let reply) where reply.granted && deposedLeadership != nil: false
        default: message.mayBeDatagram && (suspectsStall || isSlowOrBound)
        }
    }

    func needsDatagramCopy(ofRound round: UInt64) -> Bool {
        suspectsStall || round.isMultiple(of: Self.heartbeatsPerDatagram) && isSlowOrBound
    }

    private var overdueTime: Nanoseconds { timing.heartbeatInterval * 3 / 2 }

    /// The first stall must not move the addresses, because their connections would then cross the lossy link too.
    private var suspectsStall: Bool {
        guard let heardAt = leadership?.majorityHeardAt else {
            return deposedLeadership != nil || now < answersByDatagramUntil
        }
        return now - heardAt > overdueTime && adaptsLease
    }

    private var isSlowOrBound: Bool { activePromise != nil || slowdowns.slowdown(at: now) != nil }
}

extension RaftMessage {
    /// Datagrams are not encrypted, so they carry no entries. A repeated refusal could make a proposal apply twice.
    package var mayBeDatagram: Bool {
        switch self {
        case .preVoteRequest, .preVoteReply, .voteRequest, .voteReply, .heartbeat, .heartbeatReply, .newerTerm,
            .leaseReleased, .timeoutNow, .longLeaseRequest, .longLeaseGrant, .readRequest, .readReply:
            true
        case .appendRequest, .appendReply, .snapshotChunk, .snapshotReply, .proposal, .proposalRefused: false
        }
    }
}
