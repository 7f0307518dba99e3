import Posix

package enum StorageState: Hashable, Sendable {
    case sound
    /// A write is overdue, or the disk is being tested before an election.
    case stalled
    /// A write has failed, so only `Raft.beginRecovery` can make anything durable again.
    case failed
}

/// A node that cannot write keeps its state in memory, and catches its disk up later. Replies already wait for the
/// writes that they depend on, so for safety this is merely a very slow disk. The rules here keep such a node from
/// starting elections that could not finish, which would end the current leader's lease.
extension Raft {
    /// Has no effect while the storage has failed.
    package mutating func setStorageStalled(_ isStalled: Bool) {
        if storage != .failed { storage = isStalled ? .stalled : .sound }
    }

    package mutating func handleStorageFailure() {
        storage = .failed
        following.pendingVote = nil
        if deposedLeadership == nil { campaign = nil }
    }

    /// Returns the node's whole persistent state, because the outcome of earlier writes is unknown. Report its
    /// completion with `didRecover`, or call this again after a failure.
    package mutating func beginRecovery() -> RaftDiskWrite {
        writes.recoveryTicket(hardState: hardState, log: log, commit: isReplaying ? nil : commitPosition)
    }

    package mutating func didRecover(_ ticket: RaftDiskWrite.ID, at now: Instant) {
        storage = .sound
        writes.recountUnwritten(in: log)
        didPersist(ticket, at: now)
    }

    /// The time, shortly before an election, at which a follower tests its disk. Shared storage that freezes often pauses
    /// the leader too, and its term must not end for votes that nobody can store. A leader that is known to be gone
    /// has no term worth keeping.
    var diskTestTime: Instant {
        guard leader != nil, leader != id, !contact.isDiskTested else { return .distantFuture }
        let promiseEnd = promise.flatMap { promise in promise.term > releasedThrough ? promise.until : nil }
        return max(contact.at, promiseEnd ?? .zero) + timing.minElectionTimeout * 3 / 5
    }

    /// Returns true once for each silence of the leader. The storage should count as stalled until the test has passed.
    mutating func beginDiskTestIfDue(at now: Instant) -> Bool {
        guard now >= diskTestTime else { return false }
        contact.isDiskTested = true
        return true
    }

    /// Whether new entries and commit indexes stay in memory until the disk accepts writes again.
    package var isBuffering: Bool { storage != .sound || !hasDiskSpace(forCommandBytes: 0) }

    /// The size of the commands that have not been submitted to the disk.
    package var bufferedBytes: Int { writes.unwrittenCommandBytes }

    /// The highest commit index that a leader has announced, if this node's disk may be what keeps it from getting there.
    package var commitAwaitingStorage: LogIndex {
        isBuffering || writes.durable < log.last.index ? announcedCommit : .zero
    }

    mutating func nextWrite() -> RaftDiskWrite? {
        guard storage == .sound else { return nil }
        // A full disk has space reserved for votes.
        guard !isBuffering else { return writes.nextTicket(hardState: hardState) }
        let write = writes.nextTicket(hardState: hardState, log: log, commit: unrecordedCommit)
        if let write, freeLogBytes < .max { freeLogBytes -= write.bytes }
        return write
    }

    mutating func appendToLog(_ entry: LogEntry) {
        log.append(entry)
        writes.recordAppend(of: entry)
    }

    /// False if this leader knows that too few voters could store a vote.
    var hasWritableMajority: Bool {
        membership.hasMajority { voter in
            voter == id
                ? storage == .sound : leadership?.progress(of: voter)?.isBuffering != true
        }
    }

    /// Whether an election would succeed if this leader gave up its lease now.
    var canElectSuccessor: Bool {
        if standing.isRolledBack { return false }
        if now < leadership?.stepDown.provenUntil ?? .zero { return true }
        guard storage != .sound else { return hasWritableMajority }
        return hasMajorityOfResponsivePeers { peer in peer.matched == log.last.index }
    }

    /// A change, such as a transfer or a drain, does not need the leader's disk.
    var canCommitWithoutOwnDisk: Bool { hasMajorityOfResponsivePeers { peer in !peer.isBuffering } }

    private func hasMajorityOfResponsivePeers(where isIncluded: (ReplicationProgress) -> Bool) -> Bool {
        membership.hasMajority { voter in
            guard let peer = leadership?.progress(of: voter) else { return false }
            return now - peer.lastContact <= timing.briefSilence && isIncluded(peer)
        }
    }
}
