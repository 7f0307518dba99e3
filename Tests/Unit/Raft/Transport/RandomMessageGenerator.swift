import Posix
import Raft

/// Generates Raft messages of every kind with random contents, reproducibly from a seed.
struct RandomMessageGenerator {
    var random: RandomSource

    static let kindCount = 21

    mutating func message(kind: Int) -> RaftMessage {
        switch kind {
        case 0: return .preVoteRequest(voteRequest())
        case 1: return .preVoteReply(voteReply())
        case 2: return .voteRequest(voteRequest())
        case 3: return .voteReply(voteReply())
        case 4: return .heartbeat(Heartbeat(term: term(), stamp: stamp(), commit: index(), grant: grant()))
        case 5:
            return .heartbeatReply(
                HeartbeatReply(term: term(), stamp: stamp(), matched: index(), borrower: borrowerReport()))
        case 6: return .appendRequest(appendRequest())
        case 7: return .appendReply(AppendReply(term: term(), outcome: appendOutcome()))
        case 8: return .snapshotChunk(chunk())
        case 9: return .snapshotReply(SnapshotReply(term: term(), last: position(), received: number() % 1_000_000))
        case 10: return .newerTerm(NewerTermNotice(term: term()))
        case 11: return .leaseReleased(LeaseReleased(term: term()))
        case 12: return .timeoutNow(TimeoutNow(term: term()))
        case 13: return .proposal(ForwardedProposal(id: proposal(), command: bytes(upTo: 300)))
        case 14: return .proposalRefused(ProposalRefused(id: proposal(), reason: proposalFailure()))
        case 15: return .readRequest(ReadIndexRequest(id: read()))
        case 16: return .readReply(ReadIndexReply(id: read(), outcome: readOutcome()))
        case 17, 19:
            return .longLeaseRequest(
                LongLeaseRequest(term: term(), sentAt: stamp().sentAt, step: kind == 19 ? step() : nil))
        default:
            return .longLeaseGrant(
                LongLeaseGrant(term: term(), sentAt: stamp().sentAt, step: kind == 20 ? step() : nil))
        }
    }

    private mutating func step() -> Nanoseconds { Nanoseconds(random.next() % 2_000_000_000) }

    mutating func bytes(upTo limit: UInt64) -> [UInt8] {
        (0..<random.next() % (limit + 1)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    /// Returns a random number of random magnitude, within the valid range of terms and indexes.
    private mutating func number() -> UInt64 { random.next() >> (2 + random.next() % 60) }
    private mutating func term() -> Term { Term(number()) }
    private mutating func index() -> LogIndex { LogIndex(number()) }
    private mutating func node() -> NodeID { NodeID(number() % 9 + 1) }
    private mutating func position() -> LogPosition { LogPosition(term: term(), index: index()) }
    private mutating func randomBool() -> Bool { random.next() % 2 == 0 }
    private mutating func proposal() -> ProposalID {
        ProposalID(node: node(), boot: random.next(), sequence: random.next())
    }
    private mutating func read() -> LinearizableReadID {
        LinearizableReadID(boot: random.next(), sequence: random.next())
    }
    private mutating func stamp() -> HeartbeatStamp {
        HeartbeatStamp(round: number(), sentAt: Instant(nanoseconds: number()))
    }

    private mutating func borrowerStamp() -> LoanReportTimestamp {
        LoanReportTimestamp(boot: random.next(), sentAt: Instant(nanoseconds: number()))
    }
    private mutating func resources() -> [LendableResourceID] {
        (0..<random.next() % 4).map { _ in LendableResourceID(high: random.next(), low: random.next()) }
    }
    private mutating func grant() -> LoanGrantToFollower? {
        randomBool()
            ? LoanGrantToFollower(echo: borrowerStamp(), resources: resources(), isLongGrant: randomBool()) : nil
    }
    private mutating func borrowerReport() -> LoanStatusReport? {
        guard randomBool() else { return nil }
        return LoanStatusReport(
            stamp: borrowerStamp(), acceptsLoans: randomBool(), returned: resources(), settledGrant: number(),
            wantsLongGrant: randomBool())
    }

    private mutating func membership() -> Membership {
        Membership(voters: [NodeID(1), NodeID(5)], outgoingVoters: randomBool() ? [node()] : [], learners: [node()])
    }

    private mutating func voteRequest() -> VoteRequest {
        VoteRequest(term: term(), attempt: random.next(), last: position(), releasedThrough: term())
    }

    private mutating func voteReply() -> VoteReply {
        let contact = LeaderContactAge(
            term: randomBool() ? term() : nil, age: Nanoseconds(number() >> 4),
            promisedTerm: randomBool() ? term() : .zero,
            promiseRemaining: Nanoseconds(number() >> 4), newestLeaderTerm: term(), uptime: Nanoseconds(number() >> 4))
        return VoteReply(term: term(), attempt: random.next(), granted: randomBool(), contact: contact)
    }

    private mutating func appendRequest() -> AppendRequest {
        let previous = LogPosition(term: Term(number() >> 1), index: LogIndex(number() >> 1))
        let entries = (0..<random.next() % 5).map { step in
            LogEntry(term: previous.term, index: LogIndex(previous.index.number + step + 1), payload: payload())
        }
        return AppendRequest(term: previous.term, previous: previous, entries: entries, commit: index())
    }

    private mutating func payload() -> LogEntry.Payload {
        switch random.next() % 3 {
        case 0: .noop
        case 1: .command(proposal(), bytes(upTo: 100))
        default: .membership(membership())
        }
    }

    private mutating func appendOutcome() -> AppendReply.Outcome {
        if randomBool() { return .conflict(rejected: max(index(), LogIndex(1)), hint: position()) }
        return randomBool() ? .matched(index()) : .buffered(index())
    }

    private mutating func chunk() -> SnapshotChunk {
        let content = bytes(upTo: 200)
        let start = number() >> 40
        return SnapshotChunk(
            term: term(), last: position(), membership: membership(),
            totalBytes: start + UInt64(content.count) + number() >> 40, offset: start, bytes: content)
    }

    private mutating func proposalFailure() -> ProposalFailure {
        [.notLeader(leader: nil), .notLeader(leader: node()), .overloaded, .tooLarge, .handingOver, .superseded][
            Int(random.next() % 6)]
    }

    private mutating func readOutcome() -> ReadIndexReply.Outcome {
        [
            .index(index()), .refused(.overloaded), .refused(.notLeader(leader: nil)),
            .refused(.notLeader(leader: node())),
        ][
            Int(random.next() % 4)]
    }
}
