/// Tracks which Raft state has been submitted to the disk and which is durable. Writes complete in ticket order.
struct LogDurabilityTracker: Hashable, Sendable {
    private struct Pending: Hashable, Sendable {
        var id: RaftDiskWrite.ID
        var hardState: HardState?
        var commit: LogIndex?
        /// The last index of this write that is still part of the log. It is lowered when the log is truncated, because
        /// the entries that this write makes durable are then no longer those in the log, even if their terms match (an
        /// ABA problem).
        var through: LogIndex
    }

    private(set) var durableHardState: HardState
    /// The highest index up to which the in-memory log is durable.
    private(set) var durable: LogIndex
    private(set) var recordedCommit: LogIndex
    private(set) var requestedCommit: LogIndex
    /// The index of the first log entry that has not been submitted to the disk in a `RaftDiskWrite` yet.
    private var firstUnwritten: LogIndex
    private var unwrittenSnapshot: RaftSnapshot?
    private var requestedHardState: HardState
    private var pending: [Pending] = []
    private var lastTicket: UInt64 = 0

    init(recovered hardState: HardState, log: RaftLog, commit: LogIndex) {
        recordedCommit = commit
        requestedCommit = commit
        durableHardState = hardState
        requestedHardState = hardState
        durable = log.last.index
        firstUnwritten = log.last.index.next
    }

    /// Returns whether `hardState` is durable and no other hard state write is in flight.
    func isDurable(_ hardState: HardState) -> Bool {
        durableHardState == hardState && pending.allSatisfy { $0.hardState == nil }
    }

    /// Records that the log is about to be overwritten from `index` onward.
    mutating func recordTruncation(from index: LogIndex) {
        durable = min(durable, index.previous)
        firstUnwritten = min(firstUnwritten, index)
        for position in pending.indices { pending[position].through = min(pending[position].through, index.previous) }
    }

    /// Records that `snapshot` has replaced the whole log.
    mutating func recordLogReset(from snapshot: RaftSnapshot) {
        durable = .zero
        firstUnwritten = snapshot.index.next
        unwrittenSnapshot = snapshot
        for position in pending.indices { pending[position].through = .zero }
    }

    /// Returns a disk write request for the Raft state that has changed since the previous request, and records it as
    /// in flight. Returns nil if there is nothing to write.
    mutating func nextTicket(hardState: HardState, log: RaftLog, commit: LogPosition?) -> RaftDiskWrite? {
        let changed = hardState == requestedHardState ? nil : hardState
        let entries = log.entries(firstUnwritten, through: log.last.index)
        guard changed != nil || unwrittenSnapshot != nil || !entries.isEmpty || commit != nil else { return nil }
        lastTicket += 1
        let id = RaftDiskWrite.ID(lastTicket)
        let through = entries.isEmpty && unwrittenSnapshot == nil ? LogIndex.zero : log.last.index
        pending.append(Pending(id: id, hardState: changed, commit: commit?.index, through: through))
        let ticket = RaftDiskWrite(
            id: id, hardState: changed, snapshot: unwrittenSnapshot, entries: Array(entries), commit: commit)
        requestedCommit = commit?.index ?? requestedCommit
        requestedHardState = hardState
        unwrittenSnapshot = nil
        firstUnwritten = log.last.index.next
        return ticket
    }

    mutating func recordCompletion(through ticket: RaftDiskWrite.ID) {
        while let first = pending.first, first.id <= ticket {
            pending.removeFirst()
            if let hardState = first.hardState { durableHardState = hardState }
            recordedCommit = first.commit ?? recordedCommit
            durable = max(durable, first.through)
        }
    }
}
