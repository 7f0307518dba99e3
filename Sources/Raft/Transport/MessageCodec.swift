import Posix

/// The binary encoding of Raft messages. A decoded message is internally consistent: numbers are bounded, entries are
/// contiguous, and a chunk lies within its snapshot.
extension BinaryWriter {
    package mutating func write(_ message: RaftMessage) {
        switch message {
        case .preVoteRequest(let request): write(kind: 1, request)
        case .preVoteReply(let reply): write(kind: 2, reply)
        case .voteRequest(let request): write(kind: 3, request)
        case .voteReply(let reply): write(kind: 4, reply)
        case .heartbeat(let heartbeat):
            write(UInt8(5))
            write(heartbeat.term)
            write(heartbeat.stamp)
            write(heartbeat.commit)
            write(heartbeat.grant)
        case .heartbeatReply(let reply):
            write(UInt8(6))
            write(reply.term)
            write(reply.stamp)
            write(reply.matched)
            write(reply.borrower)
        case .appendRequest(let request): write(kind: 7, request)
        case .appendReply(let reply): write(kind: 8, reply)
        case .snapshotChunk(let chunk): write(kind: 9, chunk)
        case .snapshotReply(let reply):
            write(UInt8(10))
            write(reply.term)
            write(reply.last)
            write(reply.received)
        case .newerTerm(let notice):
            write(UInt8(11))
            write(notice.term)
        case .leaseReleased(let notice):
            write(UInt8(12))
            write(notice.term)
        case .timeoutNow(let order):
            write(UInt8(13))
            write(order.term)
        case .proposal(let proposal):
            write(UInt8(14))
            write(proposal.id)
            write(bytes: proposal.command)
        case .proposalRefused(let refusal):
            write(UInt8(15))
            write(refusal.id)
            write(refusal.reason)
        case .readRequest(let request):
            write(UInt8(16))
            write(request.id)
        case .readReply(let reply): write(kind: 17, reply)
        case .longLeaseRequest(let request):
            write(UInt8(request.step == nil ? 18 : 20))
            write(request.term)
            write(request.sentAt.nanoseconds)
            if let step = request.step { write(step.count) }
        case .longLeaseGrant(let grant):
            write(UInt8(grant.step == nil ? 19 : 21))
            write(grant.term)
            write(grant.sentAt.nanoseconds)
            if let step = grant.step { write(step.count) }
        }
    }

    private mutating func write(kind: UInt8, _ request: VoteRequest) {
        write(kind)
        write(request.term)
        write(request.attempt)
        write(request.last)
        write(request.releasedThrough)
    }

    private mutating func write(kind: UInt8, _ reply: VoteReply) {
        write(kind)
        write(reply.term)
        write(reply.attempt)
        write(reply.granted)
        write(reply.contact.term != nil)
        write(reply.contact.term ?? .zero)
        write(min(reply.contact.age.count, RaftWireLimits.maxAge))
        write(reply.contact.promisedTerm)
        write(min(reply.contact.promiseRemaining.count, RaftWireLimits.maxAge))
        write(reply.contact.newestLeaderTerm)
        write(min(reply.contact.uptime.count, RaftWireLimits.maxAge))
    }

    private mutating func write(kind: UInt8, _ request: AppendRequest) {
        write(kind)
        write(request.term)
        write(request.previous)
        write(request.commit)
        write(UInt32(request.entries.count))
        for entry in request.entries { write(entry) }
    }

    private mutating func write(kind: UInt8, _ reply: AppendReply) {
        write(kind)
        write(reply.term)
        switch reply.outcome {
        case .matched(let index):
            write(UInt8(0))
            write(index)
        case .buffered(let index):
            // No log can conflict at index zero, so versions before 0.4.0 ignore this form.
            write(UInt8(1))
            write(LogIndex.zero)
            write(LogPosition(term: .zero, index: index))
        case .conflict(let rejected, let hint):
            write(UInt8(1))
            write(rejected)
            write(hint)
        }
    }

    private mutating func write(kind: UInt8, _ chunk: SnapshotChunk) {
        write(kind)
        write(chunk.term)
        write(chunk.last)
        write(chunk.membership)
        write(chunk.totalBytes)
        write(chunk.offset)
        write(bytes: chunk.bytes)
    }

    private mutating func write(kind: UInt8, _ reply: ReadIndexReply) {
        write(kind)
        write(reply.id)
        switch reply.outcome {
        case .index(let index):
            write(UInt8(0))
            write(index)
        case .refused(let reason):
            write(UInt8(1))
            switch reason {
            case .notLeader(let leader):
                write(UInt8(0))
                write(leader)
            case .overloaded: write(UInt8(1))
            }
        }
    }

    private mutating func write(_ stamp: HeartbeatStamp) {
        write(stamp.round)
        write(stamp.sentAt.nanoseconds)
    }

    private mutating func write(_ id: LinearizableReadID) {
        write(id.boot)
        write(id.sequence)
    }

    private mutating func write(_ reason: ProposalFailure) {
        switch reason {
        case .notLeader(let leader):
            write(UInt8(0))
            write(leader)
        // No wire code says that a proposal failed because of the disk, and 0.4.0 would refuse a new one.
        case .overloaded, .diskFull, .storageFailed: write(UInt8(1))
        case .tooLarge: write(UInt8(2))
        case .handingOver: write(UInt8(3))
        case .superseded: write(UInt8(4))
        }
    }
}

enum RaftWireLimits {
    /// The maximum duration on the wire in nanoseconds, about 36 years. A sum of a few such values cannot overflow.
    static let maxAge: UInt64 = 1 << 60
    static let maxEntries = 1 << 16
    static let maxSnapshotBytes: UInt64 = 4 << 30
    static let maxResources = 256
}

extension BinaryReader {
    package mutating func readMessage() throws(BinaryDecodingError) -> RaftMessage {
        switch try read(UInt8.self) {
        case 1: return .preVoteRequest(try readVoteRequest())
        case 2: return .preVoteReply(try readVoteReply())
        case 3: return .voteRequest(try readVoteRequest())
        case 4: return .voteReply(try readVoteReply())
        case 5:
            return .heartbeat(
                Heartbeat(
                    term: try readTerm(), stamp: try readStamp(), commit: try readLogIndex(), grant: try readGrant()))
        case 6:
            return .heartbeatReply(
                HeartbeatReply(
                    term: try readTerm(), stamp: try readStamp(), matched: try readLogIndex(),
                    borrower: try readBorrowerReport()))
        case 7: return .appendRequest(try readAppendRequest())
        case 8: return .appendReply(try readAppendReply())
        case 9: return .snapshotChunk(try readSnapshotChunk())
        case 10:
            return .snapshotReply(
                SnapshotReply(
                    term: try readTerm(), last: try readLogPosition(),
                    received: try read(upTo: RaftWireLimits.maxSnapshotBytes, "an offset in a snapshot")))
        case 11: return .newerTerm(NewerTermNotice(term: try readTerm()))
        case 12: return .leaseReleased(LeaseReleased(term: try readTerm()))
        case 13: return .timeoutNow(TimeoutNow(term: try readTerm()))
        case 14:
            let id = try readProposalID()
            let command = try readBytes("command", limit: RaftCodingLimits.maxCommandBytes)
            return .proposal(ForwardedProposal(id: id, command: command))
        case 15: return .proposalRefused(ProposalRefused(id: try readProposalID(), reason: try readProposalFailure()))
        case 16: return .readRequest(ReadIndexRequest(id: try readReadID()))
        case 17: return .readReply(try readReadReply())
        case let kind where kind == 18 || kind == 20:
            return .longLeaseRequest(
                LongLeaseRequest(
                    term: try readTerm(), sentAt: try readInstant(), step: kind == 20 ? try readStep() : nil))
        case let kind where kind == 19 || kind == 21:
            return .longLeaseGrant(
                LongLeaseGrant(term: try readTerm(), sentAt: try readInstant(), step: kind == 21 ? try readStep() : nil)
            )
        case let kind: throw .unexpected(at: offset - 1, expected: "a message kind from 1 to 21, not \(kind)")
        }
    }

    private mutating func readStep() throws(BinaryDecodingError) -> Nanoseconds {
        Nanoseconds(try read(upTo: RaftWireLimits.maxAge, "a time in nanoseconds"))
    }

    private mutating func readVoteRequest() throws(BinaryDecodingError) -> VoteRequest {
        VoteRequest(
            term: try readTerm(), attempt: try read(UInt64.self), last: try readLogPosition(),
            releasedThrough: try readTerm())
    }

    private mutating func readVoteReply() throws(BinaryDecodingError) -> VoteReply {
        let term = try readTerm()
        let attempt = try read(UInt64.self)
        let granted = try readBool("vote")
        let hasContact = try readBool("contact")
        let contactTerm = try readTerm()
        let age = Nanoseconds(try read(upTo: RaftWireLimits.maxAge, "an age in nanoseconds"))
        let promisedTerm = try readTerm()
        let promiseRemaining = Nanoseconds(try read(upTo: RaftWireLimits.maxAge, "a time in nanoseconds"))
        return VoteReply(
            term: term, attempt: attempt, granted: granted,
            contact: LeaderContactAge(
                term: hasContact ? contactTerm : nil, age: age, promisedTerm: promisedTerm,
                promiseRemaining: promiseRemaining,
                newestLeaderTerm: try readTerm(),
                uptime: Nanoseconds(try read(upTo: RaftWireLimits.maxAge, "an age in nanoseconds"))))
    }

    private mutating func readAppendRequest() throws(BinaryDecodingError) -> AppendRequest {
        let term = try readTerm()
        let previous = try readLogPosition()
        let commit = try readLogIndex()
        let count = Int(try read(UInt32.self))
        guard count <= RaftWireLimits.maxEntries else {
            throw .unexpected(at: offset - 4, expected: "at most \(RaftWireLimits.maxEntries) entries")
        }
        var entries: [LogEntry] = []
        var last = previous
        for _ in 0..<count {
            let start = offset
            let entry = try readEntry()
            guard entry.index == last.index.next, last.term <= entry.term, entry.term <= term else {
                throw .unexpected(at: start, expected: "an entry that follows \(last) in term \(term) or before")
            }
            last = LogPosition(term: entry.term, index: entry.index)
            entries.append(entry)
        }
        return AppendRequest(term: term, previous: previous, entries: entries, commit: commit)
    }

    private mutating func readAppendReply() throws(BinaryDecodingError) -> AppendReply {
        let term = try readTerm()
        if try readBool("conflict") {
            let (rejected, hint) = (try readLogIndex(), try readLogPosition())
            let isBuffered = rejected == .zero && hint.term == .zero
            return AppendReply(
                term: term, outcome: isBuffered ? .buffered(hint.index) : .conflict(rejected: rejected, hint: hint))
        }
        return AppendReply(term: term, outcome: .matched(try readLogIndex()))
    }

    private mutating func readSnapshotChunk() throws(BinaryDecodingError) -> SnapshotChunk {
        let term = try readTerm()
        let last = try readLogPosition()
        let membership = try readMembership()
        let total = try read(upTo: RaftWireLimits.maxSnapshotBytes, "a snapshot's length")
        let start = try read(upTo: total, "an offset in the snapshot")
        let bytes = try readBytes("chunk", limit: min(RaftCodingLimits.maxCommandBytes, Int(total - start)))
        return SnapshotChunk(
            term: term, last: last, membership: membership, totalBytes: total, offset: start, bytes: bytes)
    }

    private mutating func readReadReply() throws(BinaryDecodingError) -> ReadIndexReply {
        let id = try readReadID()
        guard try readBool("refusal") else { return ReadIndexReply(id: id, outcome: .index(try readLogIndex())) }
        if try readBool("overload") { return ReadIndexReply(id: id, outcome: .refused(.overloaded)) }
        return ReadIndexReply(id: id, outcome: .refused(.notLeader(leader: try readOptionalNodeID())))
    }

    private mutating func readStamp() throws(BinaryDecodingError) -> HeartbeatStamp {
        HeartbeatStamp(
            round: try read(upTo: RaftCodingLimits.maxNumber, "a heartbeat round"),
            sentAt: try readInstant())
    }

    mutating func readInstant() throws(BinaryDecodingError) -> Instant {
        Instant(nanoseconds: try read(upTo: RaftCodingLimits.maxNumber, "an instant"))
    }

    private mutating func readReadID() throws(BinaryDecodingError) -> LinearizableReadID {
        LinearizableReadID(boot: try read(UInt64.self), sequence: try read(UInt64.self))
    }

    private mutating func readProposalFailure() throws(BinaryDecodingError) -> ProposalFailure {
        switch try read(UInt8.self) {
        case 0: return .notLeader(leader: try readOptionalNodeID())
        case 1: return .overloaded
        case 2: return .tooLarge
        case 3: return .handingOver
        case 4: return .superseded
        default: throw .unexpected(at: offset - 1, expected: "a reason from 0 to 4")
        }
    }
}
