import Posix

/// The consensus thread's side of the disk threads. It tells the Raft core what is durable, tests the disk, and recovers
/// the storage after a failure.
final class StorageDriver {
    typealias Writer = RaftDiskWriter<PosixFileSystem>

    private static let checkPause: Nanoseconds = .milliseconds(900)
    /// A vote or a probe that waits behind a check takes twice as long. The disk still counts as slow after this time.
    private static let slowCheckPause: Nanoseconds = .seconds(4)

    private let disk: Writer
    private let starts: NodeStartHistory
    private var writes: DiskStallDetector
    /// On a slow disk, other writes would delay the votes of the first election. The start has just tested the disk.
    private var reservedForVotesUntil: Instant? = .now() + .seconds(15)
    private var postponedPeerStarts: PeerStartHistoryFile?
    private var nextCheck: Instant = .zero
    private var isTestingForElection: Bool = false
    var snapshots: SnapshotSchedule
    private(set) var failure: StorageError?
    private(set) var space: DiskSpace = DiskSpace()
    /// The error that prevented this node's last snapshot from being saved.
    private(set) var snapshotEncodingError: BinaryDecodingError?

    init(_ disk: Writer, starts: NodeStartHistory, failure: StorageError?, _ options: RaftNodeOptions) {
        self.disk = disk
        self.starts = starts
        writes = DiskStallDetector(stallTimeout: options.timing.diskStallTimeout)
        snapshots = SnapshotSchedule(options.snapshot)
        failure.map(record)
    }

    func start() throws(SystemError) { try disk.start() }

    /// Waits for all submitted jobs.
    func stop() {
        endReservation()
        disk.stop()
    }

    var nextDeadline: Instant { failure == nil ? writes.nextDeadline : .distantFuture }

    func isSlow(at now: Instant) -> Bool { failure == nil && writes.isSlow(at: now) }

    /// Returns whether the disk can store `snapshot` in addition to the existing data.
    func hasSpace(for snapshot: RaftSnapshot) -> Bool {
        space.fileBytes > snapshot.state.count + DiskSpaceThresholds.minForProposals
    }

    func write(_ ticket: RaftDiskWrite, at now: Instant) {
        writes.add(ticket.id, bytes: ticket.bytes, at: now)
        submit(.write(ticket))
        // Entries come from a leader, so the election is over.
        if !ticket.entries.isEmpty { endReservation() }
    }

    func submit(_ job: Writer.Job) {
        if case .peerStarts(let peerStarts) = job, reservedForVotesUntil != nil {
            postponedPeerStarts = peerStarts
        } else if failure == nil {
            disk.submit(job)
        }
    }

    func checkIfDue(hasLeader: Bool, at now: Instant) {
        if let end = reservedForVotesUntil, now < end, !hasLeader, failure == nil { return }
        endReservation()
        if now >= nextCheck { check(at: now) }
    }

    private func endReservation() {
        reservedForVotesUntil = nil
        if let peerStarts = postponedPeerStarts.take() { submit(.peerStarts(peerStarts)) }
    }

    private func check(at now: Instant) {
        guard writes.checkStart == nil else { return }
        writes.startCheck(at: now)
        disk.submit(.check)
    }

    func detectStall(_ raft: inout Raft, at now: Instant) {
        let isTestDue = raft.beginDiskTestIfDue(at: now)
        guard failure == nil else { return }
        if isTestDue {
            isTestingForElection = true
            check(at: now)
        }
        let wasSlow = writes.isSlow(at: now)
        if let waited = writes.detectStall(at: now), !wasSlow {
            Log.warning("raft: a disk write has taken \(waited) so far", [.event("disk-stalled")])
        }
        raft.setStorageStalled(writes.isStalled || isTestingForElection)
    }

    func handle(_ completion: Writer.Completion, _ raft: inout Raft, at now: Instant) {
        switch completion {
        case .written(let ticket):
            writes.recordCompletion(through: ticket, at: now)
            raft.didPersist(ticket, at: now)
        case .diskSpace(let measured):
            space = measured
            raft.freeLogBytes = space.logBytes == .max ? .max : space.logBytes - writes.bytes
        case .snapshotPostponed: snapshots.recordFailure(at: now)
        case .snapshotUnreadable(let error):
            snapshots.recordFailure(at: now)
            snapshotEncodingError = error
        case .snapshotSaved(let snapshot):
            snapshots.recordSave()
            snapshotEncodingError = nil
            raft.didTakeSnapshot(snapshot, at: now)
            submit(.compact(before: snapshot.index))
        case .failed(let error):
            record(error)
            raft.handleStorageFailure()
        case .checked(nil):
            guard failure != nil, !snapshots.isInProgress else { return finishCheck(at: now) }
            disk.submit(.recover(raft.beginRecovery(), starts))
        case .checked(let error?), .recovered(.failure(let error)):
            finishCheck(at: now)
            handle(.failed(error), &raft, at: now)
        case .recovered(.success(let ticket)):
            Log.info("raft: the data directory is up to date again", [.event("storage-recovered")])
            failure = nil
            finishCheck(at: now)
            writes.recordCompletion(through: ticket, at: now)
            raft.didRecover(ticket, at: now)
        }
    }

    private func finishCheck(at now: Instant) {
        writes.finishCheck(at: now)
        isTestingForElection = false
        nextCheck = now + (isSlow(at: now) ? Self.slowCheckPause : Self.checkPause)
    }

    private func record(_ error: StorageError) {
        if failure == nil {
            Log.error(
                "raft: continuing from memory, because the storage has failed: \(error.cause)",
                [.event("storage-failed"), .error(error.cause)])
        }
        failure = error
    }
}
