import CLinux
import Posix
import Synchronization

/// Encodes a copy of the state machine's state for a snapshot, and throws if the result could not be decoded again.
package typealias SnapshotEncoder = @Sendable () throws(BinaryDecodingError) -> [UInt8]

/// Runs the two threads that write to disk. The first makes all waiting Raft writes durable with a single sync and
/// reports their completion. The second saves the node's own snapshots, which can be large, so that votes and entries
/// never wait for one.
package final class RaftDiskWriter<D: RaftFileSystem>: Sendable {
    package enum Job: Sendable {
        case write(RaftDiskWrite)
        /// Encodes the applied state and saves it in the given snapshot, whose `state` is still empty. The job starts
        /// once all earlier writes are durable, so a snapshot on disk is never ahead of the log or the term.
        case snapshot(RaftSnapshot, state: SnapshotEncoder)
        /// Deletes the log segments and older snapshots that a durable snapshot at this index covers.
        case compact(before: LogIndex)
        case peers(PeerIncarnationFile)
        case peerStarts(PeerStartHistoryFile)
        /// Measures the free disk space and reports it with `Completion.diskSpace`.
        case checkSpace
        case stop
    }

    private enum SnapshotJob: Sendable {
        case save(RaftSnapshot, state: SnapshotEncoder)
        case stop
    }

    package enum Completion: Sendable {
        /// The disk write with this ID and all earlier ones are durable.
        case written(through: RaftDiskWrite.ID)
        /// The snapshot is durable, so the log that it covers may be removed with `Job.compact`.
        case snapshotSaved(RaftSnapshot)
        /// The snapshot was not saved for lack of disk space. The log still has all entries that it covers.
        case snapshotPostponed
        /// The snapshot was not saved because it could not be decoded again. The log still has all entries that it
        /// covers.
        case snapshotUnreadable(BinaryDecodingError)
        /// Reports the free disk space, on request and after every write while the disk is nearly full.
        case diskSpace(DiskSpace)
        /// A disk operation failed, and nothing more will be written.
        case failed(StorageError)
    }

    /// The maximum number of queued jobs. A disk that falls this far behind is treated as failed.
    private static var jobCapacity: Int { 1 << 16 }

    private let storage: Lock<NodeStorage<D>>
    private let snapshots: SnapshotStore<D>
    private let jobs: Mailbox<Job>
    private let snapshotJobs: Mailbox<SnapshotJob>
    private let deliver: @Sendable (Completion) -> Void
    private let syncTimes: SharedHistogram
    /// Whether a job has failed on the log thread or the snapshot thread, which stops both from writing.
    private let hasFailed = Atomic(false)
    private let threads: Lock<(writer: Thread?, snapshotter: Thread?)>

    /// - Parameter syncTimes: Records how long each batch takes to become durable.
    /// - Parameter deliver: Receives the completions. It is called on the disk threads.
    package init(
        _ storage: consuming sending NodeStorage<D>, syncTimes: SharedHistogram = SharedHistogram(),
        deliver: @escaping @Sendable (Completion) -> Void
    ) throws(SystemError) {
        snapshots = storage.snapshots
        self.storage = Lock(storage)
        self.deliver = deliver
        self.syncTimes = syncTimes
        jobs = try Mailbox(capacity: Self.jobCapacity)
        snapshotJobs = try Mailbox(capacity: Self.jobCapacity)
        threads = Lock((nil, nil))
    }

    package func start() throws(SystemError) {
        let writer = try Thread(name: "disk") { [self] in
            run(jobs) { jobs throws(StorageError) in try perform(jobs) }
        }
        threads.withLock { $0.writer = writer }
        let snapshotter = try Thread(name: "snapshot") { [self] in
            run(snapshotJobs) { jobs throws(StorageError) in try perform(jobs) }
        }
        threads.withLock { $0.snapshotter = snapshotter }
    }

    /// Queues a job. Returns false if the queue is full, in which case the disk must be treated as failed.
    package func submit(_ job: Job) -> Bool { jobs.post(job) }

    /// Finishes all submitted jobs and waits for both threads to exit.
    package func stop() {
        let stopping = threads.withLock { threads in
            defer { threads = (nil, nil) }
            return threads
        }
        // A full queue is one reason to stop, and must not drop the request.
        jobs.post(reply: .stop)
        stopping.writer?.join()
        snapshotJobs.post(reply: .stop)
        stopping.snapshotter?.join()
    }

    /// Processes batches of jobs from `mailbox` until `perform` returns false or throws.
    private func run<Item: Sendable>(
        _ mailbox: Mailbox<Item>, _ perform: ([Item]) throws(StorageError) -> Bool
    ) {
        var isRunning = true
        while isRunning {
            mailbox.wait()
            let items = mailbox.drain()
            if hasFailed.load(ordering: .acquiring) { return }
            do throws(StorageError) {
                isRunning = try perform(items)
            } catch {
                hasFailed.store(true, ordering: .releasing)
                deliver(.failed(error))
                return
            }
        }
    }

    /// Runs the jobs in order, merging consecutive writes into one sync. Returns false at a `stop` job.
    private func perform(_ jobs: [Job]) throws(StorageError) -> Bool {
        var tickets: [RaftDiskWrite] = []
        for job in jobs {
            if case .write(let ticket) = job {
                tickets.append(ticket)
                continue
            }
            try persist(&tickets)
            switch job {
            case .write: continue
            case .snapshot(let snapshot, let state):
                snapshotJobs.post(.save(snapshot, state: state))
            case .compact(let index):
                try withStorage { storage throws(StorageError) in try storage.compact(before: index) }
            case .peers(let registry):
                try withStorage { storage throws(StorageError) in try storage.save(registry) }
            case .peerStarts(let peerStarts):
                try withStorage { storage throws(StorageError) in try storage.save(peerStarts) }
            case .checkSpace:
                try withStorage { storage throws(StorageError) in try storage.flushUnsavedFiles() }
                deliver(.diskSpace(storage.withLock { $0.diskSpace() }))
            case .stop:
                return false
            }
        }
        try persist(&tickets)
        return true
    }

    private func perform(_ jobs: [SnapshotJob]) throws(StorageError) -> Bool {
        for job in jobs {
            switch job {
            case .save(var snapshot, let state):
                do throws(BinaryDecodingError) { snapshot.state = try state() } catch {
                    deliver(.snapshotUnreadable(error))
                    continue
                }
                do throws(StorageError) {
                    try snapshots.save(snapshot)
                    deliver(.snapshotSaved(snapshot))
                } catch {
                    guard case .system(let cause) = error, cause.isOutOfSpace else { throw error }
                    try snapshots.discardUnfinished(snapshot.index)
                    deliver(.snapshotPostponed)
                }
            case .stop:
                return false
            }
        }
        return true
    }

    private func persist(_ tickets: inout [RaftDiskWrite]) throws(StorageError) {
        guard let last = tickets.last else { return }
        let batch = tickets
        let start = Instant.now()
        try withStorage { storage throws(StorageError) in try storage.persist(batch) }
        syncTimes.record(.now() - start)
        tickets = []
        deliver(.written(through: last.id))
        let space = storage.withLock { $0.diskSpace() }
        if space.logBytes < .max { deliver(.diskSpace(space)) }
    }

    private func withStorage(_ body: (inout NodeStorage<D>) throws(StorageError) -> Void) throws(StorageError) {
        try storage.withLock { (storage) throws(StorageError) in try body(&storage) }
    }
}
