import Posix
import Raft

/// One node's disk: the real storage code on a `MemoryDisk`, plus a model of the contents that it must hold.
struct SimulatedDisk {
    enum Job {
        case write(RaftDiskWrite)
        case snapshot(RaftSnapshot)
        case forget(before: LogIndex)
    }

    /// The result of a completed disk job, as the node sees it.
    enum JobResult {
        case nothing
        /// This ticket and all earlier ones are durable.
        case written(RaftDiskWrite.ID)
        /// A snapshot write has started and runs concurrently with the other jobs.
        case snapshotStarted
    }

    enum CrashKind {
        /// Only the process dies, so everything that it wrote survives.
        case process
        /// The machine loses power, so unsynced writes may be lost in whole or in part.
        case power
    }

    /// Segments are small, so that the log rolls over often.
    private static let segmentBytes = 1024
    /// The number of disk operations in a write that includes a commit index, and in one that starts a new segment.
    /// Each has one added, so that a crash can also follow the last operation.
    private static let operationsPerJob: [UInt64] = [5, 15]

    private let owner: NodeStorage<MemoryDisk>.Owner
    private var memory = MemoryDisk()
    private var storage = StorageBox()
    private(set) var pending: [Job] = []
    private(set) var snapshotInProgress: RaftSnapshot?
    var recoveryInProgress: RaftDiskWrite?
    /// The contents that have been acknowledged to the core as durable.
    private(set) var durable = DurableContent()
    /// The contents that a restart may find. While the process runs normally, this is only `durable`.
    private var possibleStates = [DurableContent()]
    /// Whether bits have been flipped, in which case the node may refuse to start.
    private(set) var isCorrupted = false

    init(node: NodeID) {
        owner = .init(
            cluster: "simulated", node: node, newIncarnation: 0x9E37_79B9_7F4A_7C15 &* node.number, created: "now")
    }

    /// Returns an independent copy, as a hypervisor takes it: without what the machine has not synced.
    func snapshot(_ random: inout RandomSource) -> SimulatedDisk {
        var copy = self
        (copy.memory, copy.storage) = (memory.copy(), StorageBox())
        copy.abandonJobs()
        copy.memory.losePower(.random(RandomSource(seed: random.next())))
        return copy
    }

    mutating func enqueue(_ job: Job) { pending.append(job) }

    /// The memberships that a process started now might use. Nil stands for the initial membership.
    var possibleMemberships: Set<Membership?> {
        let tickets = pending.compactMap { job -> RaftDiskWrite? in
            guard case .write(let ticket) = job else { return nil }
            return ticket
        }
        return Set(possibleStates.flatMap { $0.possibleContents(afterPartOf: tickets) }.map(\.membership))
    }

    /// Completes the oldest job, or up to `limit` consecutive writes with one sync.
    mutating func finish(upTo limit: Int) throws(StorageError) -> JobResult {
        guard let first = pending.first else { return .nothing }
        switch first {
        case .snapshot(let snapshot):
            pending.removeFirst()
            snapshotInProgress = snapshot
            return .snapshotStarted
        case .forget(let index):
            pending.removeFirst()
            try storage.forget(before: index)
            return .nothing
        case .write:
            let tickets = leadingTickets(limit)
            pending.removeFirst(tickets.count)
            possibleStates = durable.possibleContents(afterPartOf: tickets)
            try storage.persist(tickets)
            for ticket in tickets { durable.store(ticket) }
            possibleStates = [durable]
            return tickets.last.map { .written($0.id) } ?? .nothing
        }
    }

    /// Makes the snapshot in progress durable and queues the compaction of the log that it covers.
    mutating func finishSnapshot() throws(StorageError) -> RaftSnapshot? {
        guard let snapshot = snapshotInProgress else { return nil }
        snapshotInProgress = nil
        var updated = durable
        updated.storeLocalSnapshot(snapshot)
        possibleStates = [durable, updated]
        try storage.save(snapshot)
        durable = updated
        possibleStates = [durable]
        enqueue(.forget(before: snapshot.index))
        return snapshot
    }

    /// Makes one of the next four disk operations fail.
    func failSoon(_ random: inout RandomSource) {
        memory.fail(after: Int(random.next() % 4), dropsPages: random.next() % 2 == 0)
    }

    /// Kills the process between two random disk operations, so that some jobs are complete and one is partial.
    mutating func crash(_ crash: CrashKind, _ random: inout RandomSource) {
        let completedJobs = Int(random.next() % UInt64(pending.count + 1))
        for _ in 0..<completedJobs where !storage.hasFailed { _ = try? finish(upTo: 1) }
        interruptFirst(&random)
        memory.clearFaults()
        if let snapshot = snapshotInProgress { interrupt(snapshot, &random) }
        abandonJobs()
        switch crash {
        case .process: break
        case .power: memory.losePower(.random(RandomSource(seed: random.next())))
        }
    }

    mutating func abandonJobs() {
        storage.close()
        (pending, snapshotInProgress, recoveryInProgress) = ([], nil, nil)
    }

    private mutating func interrupt(_ snapshot: RaftSnapshot, _ random: inout RandomSource) {
        memory.stop(after: Int(random.next() % 8))
        storage.saveInterrupted(snapshot)
        memory.clearFaults()
        possibleStates += possibleStates.map { content in
            var updated = content
            updated.storeLocalSnapshot(snapshot)
            return updated
        }
    }

    private mutating func interruptFirst(_ random: inout RandomSource) {
        guard let first = pending.first, !storage.hasFailed else { return }
        let operations = Self.operationsPerJob[Int(random.next() % 2)]
        memory.stop(after: Int(random.next() % operations))
        switch first {
        case .snapshot: break
        case .forget(let index): try? storage.forget(before: index)
        case .write:
            let tickets = leadingTickets(1 + Int(random.next() % 4))
            possibleStates += possibleStates.flatMap { $0.possibleContents(afterPartOf: tickets) }
            try? storage.persist(tickets)
        }
    }

    private func leadingTickets(_ limit: Int) -> [RaftDiskWrite] {
        var tickets: [RaftDiskWrite] = []
        for job in pending.prefix(limit) {
            guard case .write(let ticket) = job else { break }
            tickets.append(ticket)
        }
        return tickets
    }

    enum StartResult {
        case started(RecoveredRaftState)
        /// The process was killed during startup.
        case interrupted
        /// Storage detected corruption, which is correct only if the disk was corrupted.
        case refused(StorageError)
        /// Storage failed to open for no valid reason, or recovered contents that the model rules out.
        case violation(String)
    }

    /// Opens the storage as a new process does. If `interrupted` is true, the disk stops or fails at a random
    /// operation.
    mutating func start(initialMembership: Membership, interrupted: Bool, _ random: inout RandomSource) -> StartResult {
        if interrupted {
            let operations = Int(random.next() % 16)
            if random.next() % 2 == 0 { memory.stop(after: operations) } else { memory.fail(after: operations) }
        }
        var recovered = NodeStorage<MemoryDisk>.Recovered()
        do throws(StorageError) {
            try storage.open(memory, owner: owner, segmentBytes: Self.segmentBytes, into: &recovered)
        } catch {
            if case .damaged = error, isCorrupted { return .refused(error) }
            guard interrupted else { return .violation("refuses to start: \(error)") }
            memory.clearFaults()
            if random.next() % 2 == 0 { memory.losePower(.random(RandomSource(seed: random.next()))) }
            return .interrupted
        }
        memory.clearFaults()
        return started(from: recovered, initialMembership: initialMembership, isDurable: true)
    }

    /// Loads the storage without writing to it. Returns nil if it is damaged or was never initialized.
    mutating func startReadOnly(initialMembership: Membership) -> StartResult? {
        var stored = StoredRaftState()
        storage.directory = try? DataDirectory.read(
            "/data", disk: memory, owner: owner, options: .init(segmentBytes: Self.segmentBytes), into: &stored)
        guard storage.directory != nil else { return nil }
        return started(from: stored, initialMembership: initialMembership, isDurable: false)
    }

    private mutating func started(from stored: StoredRaftState, initialMembership: Membership, isDurable: Bool)
        -> StartResult
    {
        let found = DurableContent(stored)
        guard possibleStates.contains(found) else {
            return .violation("found \(found) where one of \(possibleStates) was written")
        }
        if isDurable { (durable, possibleStates) = (found, [found]) }
        return .started(
            RecoveredRaftState(
                hardState: found.hardState, snapshot: found.snapshot, entries: found.entries,
                commit: stored.commit, initialMembership: initialMembership, isDurable: isDurable))
    }

    enum RecoveryResult {
        case recovered
        case interrupted
        case violation(String)
    }

    /// Brings failed storage up to `state`. Either a random operation fails, or a file may have been deleted.
    mutating func recover(_ state: RaftDiskWrite, interrupted: Bool, _ random: inout RandomSource) -> RecoveryResult {
        memory.clearFaults()
        defer { memory.clearFaults() }
        if interrupted {
            memory.fail(after: Int(random.next() % 24), dropsPages: random.next() % 2 == 0)
        } else if random.next() % 4 == 0 {
            let paths = memory.paths.filter { $0 != "/data/identity" }
            memory.loseFile(paths[Int(random.next() % UInt64(paths.count))])
        }
        do throws(StorageError) { try storage.recover(state) } catch {
            let partial = possibleStates.flatMap { $0.possibleContents(afterPartOf: [$0.missingPart(of: state)]) }
            for content in partial where !possibleStates.contains(content) { possibleStates.append(content) }
            return interrupted ? .interrupted : .violation("cannot recover: \(error)")
        }
        let afterPowerLoss = memory.copy()
        afterPowerLoss.losePower(.nothingWritten, renamesPersisted: false)
        var stored = StoredRaftState()
        _ = try? DataDirectory.read("/data", disk: afterPowerLoss, owner: owner, into: &stored)
        durable = DurableContent(stored)
        possibleStates = [durable]
        let missing = durable.missingPart(of: state)
        let isComplete = durable.hardState == state.hardState && missing.snapshot == nil && missing.entries.isEmpty
        return isComplete ? .recovered : .violation("has only \(durable) after a recovery")
    }

    /// Deletes the commit index file, as an older release does at startup.
    func loseCommitIndex() { memory.loseFile("/data/wal/commit.tmp") }

    /// Flips one bit in a file while no process is running. Half of the time, the bit is in the most recent write.
    mutating func flipRandomBit(_ random: inout RandomSource) {
        isCorrupted = true
        if random.next() % 2 == 0, let newest = memory.newestWrite {
            let offset = newest.range.lowerBound + Int(random.next() % UInt64(newest.range.count))
            return memory.flip(bit: Int(random.next() % 8), ofByte: offset, in: newest.path)
        }
        let paths = memory.paths
        guard !paths.isEmpty else { return }
        let path = paths[Int(random.next() % UInt64(paths.count))]
        let size = UInt64(memory.size(of: path))
        guard size > 0 else { return }
        memory.flip(bit: Int(random.next() % 8), ofByte: Int(random.next() % size), in: path)
    }
}

/// A reference that holds the noncopyable storage of a running process.
private final class StorageBox {
    private var storage: NodeStorage<MemoryDisk>?
    var directory: DataDirectory<MemoryDisk>?
    /// Whether a log write or a snapshot write has failed, after which neither continues.
    private(set) var hasFailed = false

    func open(
        _ disk: MemoryDisk, owner: NodeStorage<MemoryDisk>.Owner, segmentBytes: Int,
        into recovered: inout NodeStorage<MemoryDisk>.Recovered
    ) throws(StorageError) {
        hasFailed = false
        storage = try NodeStorage.open(
            "/data", disk: disk, owner: owner, options: .init(segmentBytes: segmentBytes), into: &recovered)
        directory = storage?.location
    }

    func recover(_ state: RaftDiskWrite) throws(StorageError) {
        storage = try directory?.recover(state)
        hasFailed = false
    }

    func close() { storage = nil }

    func persist(_ tickets: [RaftDiskWrite]) throws(StorageError) {
        try recordingFailure { (self) throws(StorageError) in try self.storage?.persist(tickets) }
    }

    func forget(before index: LogIndex) throws(StorageError) {
        try recordingFailure { (self) throws(StorageError) in try self.storage?.compact(before: index) }
    }

    func save(_ snapshot: RaftSnapshot) throws(StorageError) {
        try recordingFailure { (self) throws(StorageError) in try self.storage?.snapshots.save(snapshot) }
    }

    /// Saves a snapshot while the process is being killed, so errors are ignored.
    func saveInterrupted(_ snapshot: RaftSnapshot) { try? storage?.snapshots.save(snapshot) }

    private func recordingFailure(_ body: (StorageBox) throws(StorageError) -> Void) throws(StorageError) {
        do throws(StorageError) { try body(self) } catch {
            hasFailed = true
            throw error
        }
    }
}
