import Posix

/// A read for which the leader has yet to confirm that it is still the leader.
struct UnconfirmedLinearizableRead: Hashable, Sendable {
    var id: LinearizableReadID
    /// The node that requested the read, or nil for a local read.
    var requester: NodeID?
    /// The sequence number of the first heartbeat after the read request. Once a majority acknowledges that heartbeat
    /// or a later one, this node was provably still the leader when the read arrived.
    var round: UInt64
}

/// Linearizable reads. They are served immediately under a valid lease, and through ReadIndex otherwise (Raft thesis
/// section 6.4).
extension Raft {
    /// Requests a linearizable read on any node. The result appears in `RaftReady.servedReads` or `RaftReady.failedReads`.
    /// Messages can be lost, so the host needs a timeout and may retry.
    package mutating func read(_ id: LinearizableReadID, at now: Instant) {
        advanceClock(to: now)
        if leadership == nil, let leader {
            send(.readRequest(ReadIndexRequest(id: id)), to: leader)
        } else {
            read(id, for: nil)
        }
    }

    mutating func handleReadRequest(_ request: ReadIndexRequest, from sender: NodeID) { read(request.id, for: sender) }

    mutating func handleReadReply(_ reply: ReadIndexReply) {
        switch reply.outcome {
        case .index(let index): serve(reply.id, whenApplied: index)
        case .refused(let reason): fail(reply.id, for: nil, reason)
        }
    }

    private mutating func read(_ id: LinearizableReadID, for requester: NodeID?) {
        guard let round = leadership?.stamp.round, let pendingCount = leadership?.unconfirmedReads.count else {
            return fail(id, for: requester, .notLeader(leader: leader))
        }
        guard pendingCount < limits.maxPendingReads else { return fail(id, for: requester, .overloaded) }
        leadership?.unconfirmedReads.append(UnconfirmedLinearizableRead(id: id, requester: requester, round: round + 1))
        if !canServeLeaseReads { leadership?.needsHeartbeat = true }
        serveConfirmedReads()
    }

    private var canServeLeaseReads: Bool { lease?.isHeld(at: now) == true }

    /// Serves the reads for which leadership is confirmed. None is served before the term's first entry is committed,
    /// because until then the leader does not know the true commit index (etcd#7331).
    mutating func serveConfirmedReads() {
        guard let leadership, !leadership.unconfirmedReads.isEmpty, commit >= leadership.firstIndexOfTerm else {
            return
        }
        let acknowledged = acknowledgedByMajority
        let isLeased = canServeLeaseReads
        let confirmed = leadership.unconfirmedReads.prefix { isLeased || $0.round <= acknowledged.round }
        self.leadership?.unconfirmedReads.removeFirst(confirmed.count)
        for read in confirmed {
            if let requester = read.requester {
                send(.readReply(ReadIndexReply(id: read.id, outcome: .index(commit))), to: requester)
                recordCommitWaiter(at: requester, for: commit)
            } else {
                serve(read.id, whenApplied: commit)
            }
        }
    }

    mutating func failUnconfirmedReads(_ leadership: LeaderState, leader: NodeID?) {
        for read in leadership.unconfirmedReads { fail(read.id, for: read.requester, .notLeader(leader: leader)) }
    }

    private mutating func serve(_ id: LinearizableReadID, whenApplied index: LogIndex) {
        if applied >= index {
            output.servedReads.append(ConfirmedLinearizableRead(id: id, index: index))
        } else if readsAwaitingApply.count < limits.maxPendingReads {
            readsAwaitingApply.append(ConfirmedLinearizableRead(id: id, index: index))
        } else {
            fail(id, for: nil, .overloaded)
        }
    }

    mutating func serveAppliedReads() {
        output.servedReads += readsAwaitingApply.filter { $0.index <= applied }
        readsAwaitingApply.removeAll { $0.index <= applied }
    }

    private mutating func fail(_ id: LinearizableReadID, for requester: NodeID?, _ reason: LinearizableReadFailure) {
        if let requester {
            send(.readReply(ReadIndexReply(id: id, outcome: .refused(reason))), to: requester)
        } else {
            output.failedReads.append(FailedLinearizableRead(id: id, reason: reason))
        }
    }
}
