/// Rejects terms and indexes that are further ahead than a cluster could have advanced since this node last heard from
/// it. A bogus number would be permanent, because an adopted value is persisted and all later values count up from it.
struct TermAndIndexJumpCheck: Hashable, Sendable {
    /// How far a peer's term may exceed the local one before it is considered bogus. At one election every 25 ms, such
    /// a gap would take 800 years.
    static let maxTermJump: UInt64 = 1 << 40
    /// How far a log index in a message may exceed the local log before it is considered bogus. At 100,000 entries per
    /// second, such a gap would take 80 years.
    static let maxIndexJump: UInt64 = 1 << 48

    /// The implausibly high term that each peer has claimed.
    fileprivate(set) var claims: [NodeID: Term] = [:]
}

extension Raft {
    /// The peers whose messages are ignored, with the implausibly high terms that they claim.
    package var implausibleTerms: [NodeID: Term] { plausibility.claims }

    /// Returns whether `message` should be processed at all, and records which peers claim an implausibly high term.
    /// Such a term is accepted only if a majority of the voters claims one, or if this node is joining and knows no
    /// voters yet.
    mutating func checkPlausibility(_ message: RaftMessage, from sender: NodeID) -> Bool {
        guard isPlausible(message.highestIndex) else { return false }
        let limit = Term(term.number + TermAndIndexJumpCheck.maxTermJump)
        guard let claimed = message.highestTerm, claimed > limit else {
            plausibility.claims[sender] = nil
            return true
        }
        guard claimed.number < RaftCodingLimits.maxTerm else { return false }
        if membership.voters.isEmpty { return true }
        plausibility.claims[sender] = claimed
        let claims = plausibility.claims
        guard membership.hasMajority(where: { $0 != id && claims[$0] != nil }) else { return false }
        plausibility.claims = [:]
        return true
    }

    func isPlausible(_ index: LogIndex) -> Bool {
        index.number <= log.last.index.number + TermAndIndexJumpCheck.maxIndexJump
    }

    func isPlausible(_ term: Term) -> Bool { term.number <= self.term.number + TermAndIndexJumpCheck.maxTermJump }
}

extension RaftMessage {
    fileprivate var highestTerm: Term? {
        switch self {
        case .preVoteRequest(let request), .voteRequest(let request): max(request.term, request.releasedThrough)
        case .heartbeat, .heartbeatReply, .appendRequest, .appendReply, .snapshotChunk, .snapshotReply, .preVoteReply,
            .voteReply, .newerTerm, .leaseReleased, .timeoutNow, .longLeaseRequest, .longLeaseGrant, .proposal,
            .proposalRefused,
            .readRequest, .readReply:
            adoptedTerm
        }
    }

    /// The highest log index in the message that the receiver might adopt.
    fileprivate var highestIndex: LogIndex {
        switch self {
        case .preVoteRequest(let request), .voteRequest(let request): request.last.index
        case .heartbeat(let heartbeat): heartbeat.commit
        case .appendRequest(let request): max(request.previous.index, request.commit)
        case .snapshotChunk(let chunk): chunk.last.index
        case .readReply(let reply):
            if case .index(let index) = reply.outcome { index } else { .zero }
        case .heartbeatReply, .appendReply, .snapshotReply, .preVoteReply, .voteReply, .newerTerm, .leaseReleased,
            .timeoutNow, .longLeaseRequest, .longLeaseGrant, .proposal, .proposalRefused, .readRequest:
            .zero
        }
    }

    /// The term that the receiver adopts if it is newer than its own. It is nil for vote requests, which are evaluated
    /// first: a voter that hears from its leader ignores them (Raft thesis section 4.2.3), and a pre-vote changes no
    /// state.
    var adoptedTerm: Term? {
        switch self {
        case .preVoteRequest, .voteRequest: nil
        case .proposal, .proposalRefused, .readRequest, .readReply: nil
        case .preVoteReply(let reply), .voteReply(let reply): reply.term
        case .heartbeat(let heartbeat): heartbeat.term
        case .heartbeatReply(let reply): reply.term
        case .appendRequest(let request): request.term
        case .appendReply(let reply): reply.term
        case .snapshotChunk(let chunk): chunk.term
        case .snapshotReply(let reply): reply.term
        case .newerTerm(let notice): notice.term
        case .leaseReleased(let released): released.term
        case .timeoutNow(let order): order.term
        case .longLeaseRequest(let request): request.term
        case .longLeaseGrant(let grant): grant.term
        }
    }
}
