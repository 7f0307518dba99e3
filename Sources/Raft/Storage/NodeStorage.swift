import Glibc
import Posix

/// Everything that one node stores on disk: its identity, the write-ahead log, the newest snapshot and what it knows
/// about its peers.
///
/// The data directory contains `identity`, `lock`, `peers`, `starts`, `peer-starts`, `spare`, `wal/*.wal`,
/// `wal/commit.tmp` and `snapshots/*.snapshot`.
package struct NodeStorage<D: RaftFileSystem>: ~Copyable, Sendable {
    package let location: DataDirectory<D>
    private var log: WriteAheadLog<D>
    private var commitFile: CommitIndexFile<D>
    /// The snapshot that the log depends on.
    private var snapshotIndex: LogIndex?
    /// Those of `metadataNames` that existed at the last check.
    private var metadataFiles: Set<String> = []
    /// The contents of small files, by file name, that `flushUnsavedFiles` has yet to write.
    private var unsavedFiles: [String: [UInt8]] = [:]
    /// The first storage error. Nothing is written once it is set.
    private var failure: StorageError?

    package var identity: DataDirectoryIdentity { location.identity }
    package var snapshots: SnapshotStore<D> { location.snapshots }
    private var disk: D { location.disk }
    private var directory: String { location.path }

    private static var metadataNames: [String] {
        [
            DataDirectoryIdentity.fileName, NodeStartHistory.fileName, PeerIncarnationFile.fileName,
            PeerStartHistoryFile.fileName,
        ]
    }
    static var logName: String { "wal" }
    static var snapshotsName: String { "snapshots" }

    package typealias Recovered = StoredRaftState

    package struct Owner: Sendable {
        package var cluster: String
        package var node: NodeID
        /// The random ID (incarnation) to give the data directory if it has to be initialized.
        package var newIncarnation: UInt64
        package var created: String

        package init(cluster: String, node: NodeID, newIncarnation: UInt64, created: String) {
            self.cluster = cluster
            self.node = node
            self.newIncarnation = newIncarnation
            self.created = created
        }
    }

    private init(_ location: DataDirectory<D>, log: consuming WriteAheadLog<D>, commitFile: CommitIndexFile<D>) {
        self.location = location
        self.log = log
        self.commitFile = commitFile
    }

    /// Opens the data directory of `owner` and initializes it if it is empty. The caller must hold the directory's
    /// lock.
    package static func open(
        _ directory: String, disk: D, owner: Owner, options: WriteAheadLog<D>.Options = .init(),
        into recovered: inout Recovered
    ) throws(StorageError) -> NodeStorage {
        var syncs: PendingSyncs<D> = PendingSyncs()
        let storage: NodeStorage = try open(
            directory, disk: disk, owner: owner, options: options, into: &recovered, deferring: &syncs)
        try syncs.complete(on: disk)
        return storage
    }

    /// The caller must complete `syncs` before it writes to the storage or relies on `recovered`.
    static func open(
        _ directory: String, disk: D, owner: Owner, options: WriteAheadLog<D>.Options = .init(),
        into recovered: inout Recovered, deferring syncs: inout PendingSyncs<D>
    ) throws(StorageError) -> NodeStorage {
        var identity = try loadOrCreateIdentity(directory, disk, owner)
        // An earlier process may have written the identity file and exited before it was durable.
        syncs.add(.directory(directory))
        guard identity.isComplete else {
            try syncs.complete(on: disk)
            let log = try makeLog(directory, disk, identity, options)
            var (commitFile, _) = try CommitIndexFile.open(in: "\(directory)/\(logName)", disk, deferring: &syncs)
            try commitFile.save(.zero)
            recovered.commit = .zero
            identity.isComplete = true
            try save(identity, directory, disk)
            let location = DataDirectory(path: directory, disk: disk, identity: identity, options: options)
            return NodeStorage(location, log: log, commitFile: commitFile)
        }
        var storage = try open(
            DataDirectory(path: directory, disk: disk, identity: identity, options: options), into: &recovered,
            deferring: &syncs)
        recovered.peers = try peers(directory, disk)
        try storage.checkMetadataFiles()
        return storage
    }

    /// Opens the log and the snapshot of a directory that has been initialized.
    static func open(
        _ location: DataDirectory<D>, into recovered: inout Recovered, deferring syncs: inout PendingSyncs<D>
    ) throws(StorageError) -> NodeStorage {
        var replay = WALReplay()
        let log = try WriteAheadLog.recover(
            location.logPath, disk: location.disk, incarnation: location.identity.incarnation,
            options: location.options, into: &replay, deferring: &syncs)
        let (commitFile, commit) = try CommitIndexFile.open(in: location.logPath, location.disk, deferring: &syncs)
        var storage = NodeStorage(location, log: log, commitFile: commitFile)
        recovered.commit = commit
        recovered.hardState = replay.hardState
        recovered.snapshot = try storage.snapshots.load(deferring: &syncs)
        recovered.entries = try storage.reconcile(replay, with: recovered.snapshot, &syncs)
        storage.snapshotIndex = recovered.snapshot?.index
        recovered.tornAt = storage.log.tornAt
        return storage
    }

    /// Makes the requested Raft writes durable in order. Consecutive writes share a single log sync, unless a snapshot
    /// lies between them.
    package mutating func persist(_ tickets: [RaftDiskWrite]) throws(StorageError) {
        try latchingErrors { (self) throws(StorageError) in try self.write(tickets) }
    }

    /// Deletes the older snapshots and the log segments that the durable snapshot at `index` covers.
    package mutating func compact(before index: LogIndex) throws(StorageError) {
        try latchingErrors { (self) throws(StorageError) in try self.removeCovered(before: index) }
    }

    package mutating func save(_ peers: PeerIncarnationFile) throws(StorageError) {
        try save(peers.encoded(), as: PeerIncarnationFile.fileName)
    }

    package mutating func save(_ peerStarts: PeerStartHistoryFile) throws(StorageError) {
        try save(peerStarts.encoded(), as: PeerStartHistoryFile.fileName)
    }

    mutating func save(_ starts: NodeStartHistory) throws(StorageError) {
        try save(starts.encoded(), as: NodeStartHistory.fileName)
    }

    private mutating func save(_ bytes: [UInt8], as name: String) throws(StorageError) {
        unsavedFiles[name] = bytes
        try flushUnsavedFiles()
    }

    /// Writes the unsaved changes to the files `peers` and `peer-starts`. Files that do not fit on the disk stay
    /// pending, and their in-memory state remains in effect.
    package mutating func flushUnsavedFiles() throws(StorageError) {
        if unsavedFiles.isEmpty { return }
        try latchingErrors { (self) throws(StorageError) in
            for (name, bytes) in self.unsavedFiles.sorted(by: { $0.key < $1.key }) {
                do throws(SystemError) { try self.disk.replace(name, in: self.directory, with: bytes) } catch {
                    if error.isOutOfSpace { return }
                    throw .system(error)
                }
                self.unsavedFiles[name] = nil
            }
        }
    }

    /// Throws if the disk no longer accepts writes, or if a file that a restart needs is gone. An idle node would
    /// otherwise find out only in the next election.
    package mutating func check() throws(StorageError) {
        try flushUnsavedFiles()
        try latchingErrors { (self) throws(StorageError) in
            try self.commitFile.rewrite()
            do throws(StorageError) { try self.checkFiles() } catch {
                // A process that has run out of descriptors can still write to its open log.
                guard case .system(let cause) = error, cause.code == EMFILE || cause.code == ENFILE else { throw error }
            }
        }
    }

    private mutating func checkFiles() throws(StorageError) {
        try checkMetadataFiles()
        try log.checkFiles()
        if let snapshotIndex { try disk.expect("\(location.snapshotsPath)/\(SnapshotFile.name(snapshotIndex))") }
    }

    private mutating func checkMetadataFiles() throws(StorageError) {
        for name in Self.metadataNames {
            do throws(StorageError) {
                try disk.expect("\(directory)/\(name)")
                metadataFiles.insert(name)
            } catch { if metadataFiles.contains(name) { throw error } }
        }
    }

    /// Measures the remaining disk space. If possible, it first creates the spare file that reserves space for a full
    /// disk.
    package mutating func diskSpace() -> DiskSpace {
        disk.ensureSpareFile(in: directory, mayCreate: true)
        return DiskSpace(logBytes: log.availableBytes(), fileBytes: disk.freeBytes(in: directory) ?? .max)
    }

    /// Runs `body` unless an earlier operation has failed. The first error is stored and rethrown by all later calls.
    private mutating func latchingErrors(
        _ body: (inout NodeStorage) throws(StorageError) -> Void
    ) throws(StorageError) {
        if let failure { throw failure }
        do throws(StorageError) { try body(&self) } catch {
            failure = error
            throw error
        }
    }

    private mutating func write(_ tickets: [RaftDiskWrite]) throws(StorageError) {
        var records: [WALRecord] = []
        for ticket in tickets {
            if let state = ticket.hardState { records.append(.hardState(state)) }
            if let snapshot = ticket.snapshot {
                // Write the hard state first, so that a restart never finds a snapshot from a term that this node has
                // not reached.
                try log.append(records)
                try snapshots.save(snapshot)
                records = [.reset(LogPosition(term: snapshot.term, index: snapshot.index))]
            }
            records.append(contentsOf: ticket.entries.lazy.map(WALRecord.entry))
        }
        try log.append(records)
        if let commit = tickets.last(where: { $0.commit != nil })?.commit { try commitFile.save(commit) }
        if let installed = tickets.last(where: { $0.snapshot != nil })?.snapshot {
            try removeCovered(before: installed.index)
        }
    }

    private mutating func removeCovered(before index: LogIndex) throws(StorageError) {
        snapshotIndex = max(snapshotIndex ?? .zero, index)
        try snapshots.removeOlder(than: index)
        try log.compact(before: index)
    }

    /// Returns the valid entries after `snapshot`. If a crash occurred between saving a leader's snapshot and resetting
    /// the log, the reset is written now.
    private mutating func reconcile(
        _ replay: WALReplay, with snapshot: RaftSnapshot?, _ syncs: inout PendingSyncs<D>
    ) throws(StorageError) -> [LogEntry] {
        switch replay.tail(after: snapshot) {
        case .entries(let entries):
            return entries
        case .reset:
            try syncs.complete(on: disk)
            if let snapshot { try log.append([.reset(LogPosition(term: snapshot.term, index: snapshot.index))]) }
            return []
        case .missing(let index):
            throw .damaged(
                file: "\(directory)/snapshots", offset: 0,
                problem: "the log starts at entry \(index), but no snapshot covers the earlier entries")
        }
    }

    /// Loads and verifies the identity file, or creates one that is marked as incomplete.
    private static func loadOrCreateIdentity(_ directory: String, _ disk: D, _ owner: Owner) throws(StorageError)
        -> DataDirectoryIdentity
    {
        guard let bytes = try contents(of: DataDirectoryIdentity.fileName, in: directory, disk) else {
            return try newIdentity(directory, disk, owner)
        }
        let identity: DataDirectoryIdentity
        do throws(BinaryDecodingError) { identity = try DataDirectoryIdentity.decode(bytes) } catch {
            let file = "\(directory)/\(DataDirectoryIdentity.fileName)"
            throw .damaged(file: file, offset: error.offset, problem: error.problem)
        }
        guard identity.cluster == owner.cluster, identity.node == owner.node else {
            throw .mismatch(
                directory: directory,
                problem: "holds the data of node \(identity.node) of cluster '\(identity.cluster)', but this is node "
                    + "\(owner.node) of cluster '\(owner.cluster)'; name another dataDirectory, or correct the node file"
            )
        }
        return identity
    }

    private static func newIdentity(
        _ directory: String, _ disk: D, _ owner: Owner
    ) throws(StorageError) -> DataDirectoryIdentity {
        let names: [String]
        do throws(SystemError) { names = try disk.names(in: directory) } catch { throw .system(error) }
        guard !names.contains(logName), !names.contains(snapshotsName) else {
            throw .mismatch(
                directory: directory,
                problem:
                    "holds a log but no file '\(DataDirectoryIdentity.fileName)'; restore that file, or empty the directory "
                    + "and let the node rejoin")
        }
        let identity = DataDirectoryIdentity(
            cluster: owner.cluster, node: owner.node, incarnation: owner.newIncarnation, created: owner.created,
            isComplete: false)
        try save(identity, directory, disk)
        return identity
    }

    static func save(_ identity: DataDirectoryIdentity, _ directory: String, _ disk: D) throws(StorageError) {
        do throws(SystemError) {
            try disk.replace(DataDirectoryIdentity.fileName, in: directory, with: identity.encoded())
        } catch { throw .system(error) }
    }

    /// Creates the log with its first segment. It is safe to overwrite an interrupted earlier attempt, because no node
    /// has run on that data.
    static func makeLog(
        _ directory: String, _ disk: D, _ identity: DataDirectoryIdentity, _ options: WriteAheadLog<D>.Options
    ) throws(StorageError) -> WriteAheadLog<D> {
        do throws(SystemError) {
            try disk.createDirectory("\(directory)/\(logName)")
            try disk.createDirectory("\(directory)/\(snapshotsName)")
        } catch { throw .system(error) }
        return try WriteAheadLog.create(
            in: "\(directory)/\(logName)", disk: disk, incarnation: identity.incarnation, options: options)
    }

    private static func peers(_ directory: String, _ disk: D) throws(StorageError) -> PeerIncarnationFile {
        guard let bytes = try contents(of: PeerIncarnationFile.fileName, in: directory, disk) else {
            return PeerIncarnationFile()
        }
        do throws(BinaryDecodingError) { return try PeerIncarnationFile.decode(bytes) } catch {
            let file = "\(directory)/\(PeerIncarnationFile.fileName)"
            throw .damaged(file: file, offset: error.offset, problem: error.problem)
        }
    }

    private static func contents(
        of name: String, in directory: String, _ disk: D
    ) throws(StorageError) -> [UInt8]? {
        do throws(SystemError) {
            guard try disk.names(in: directory).contains(name) else { return nil }
            return try disk.contents(of: "\(directory)/\(name)")
        } catch { throw .system(error) }
    }
}
