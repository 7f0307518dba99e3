import Posix

/// At 20 % loss, TCP's backoff silences a connection for longer than even the long lease. The small messages that keep
/// or replace a leader therefore also go out as datagrams. Raft tolerates their loss, duplication and reordering.
extension Raft {
    private static let heartbeatsPerDatagram: UInt64 = 4

    package func needsDatagramCopy(of message: RaftMessage) -> Bool {
        switch message {
        case .heartbeat(let heartbeat): needsDatagramCopy(ofRound: heartbeat.stamp.round)
        case .heartbeatReply(let reply): needsDatagramCopy(ofRound: reply.stamp.round)
        default: message.mayBeDatagram && sendsDatagrams
        }
    }

    func needsDatagramCopy(ofRound round: UInt64) -> Bool {
        round.isMultiple(of: Self.heartbeatsPerDatagram) && sendsDatagrams
    }

    private var sendsDatagrams: Bool { activePromise != nil || slowdowns.slowdown(at: now) != nil }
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
