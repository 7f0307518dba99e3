import Posix

/// A node's data directory, without any open file. It outlives a failed `NodeStorage`, and opens the next one.
package struct DataDirectory<D: RaftFileSystem>: Sendable {
    let path: String
    let disk: D
    package let identity: DataDirectoryIdentity
    let options: WriteAheadLog<D>.Options

    var logPath: String { "\(path)/\(NodeStorage<D>.logName)" }
    var snapshotsPath: String { "\(path)/\(NodeStorage<D>.snapshotsName)" }

    /// The snapshot thread saves the node's own snapshots through this store, concurrently with log writes.
    var snapshots: SnapshotStore<D> {
        SnapshotStore(disk: disk, directory: snapshotsPath, incarnation: identity.incarnation)
    }

    /// Loads an initialized directory without writing to it.
    package static func read(
        _ path: String, disk: D, owner: NodeStorage<D>.Owner, options: WriteAheadLog<D>.Options = .init(),
        into stored: inout StoredRaftState
    ) throws(StorageError) -> DataDirectory {
        let reader = NodeStorage<ReadOnlyFileSystem<D>>.Owner(
            cluster: owner.cluster, node: owner.node, newIncarnation: owner.newIncarnation, created: owner.created)
        let storage = try NodeStorage.open(path, disk: ReadOnlyFileSystem(disk), owner: reader, into: &stored)
        let directory = DataDirectory(path: path, disk: disk, identity: storage.identity, options: options)
        try directory.checkIdentity()
        return directory
    }

    /// Throws unless the disk accepts writes again. It touches no file whose sync may have failed.
    package func probe() throws(StorageError) {
        try checkIdentity()
        let probePath = "\(path)/probe\(temporarySuffix)"
        do throws(SystemError) {
            let file = try disk.create(probePath, reserving: 0)
            try disk.write([0], to: file, at: 0)
            try disk.sync(file)
            try disk.remove(probePath)
        } catch { throw .system(error) }
    }

    /// Opens the directory as a start does, and adds what it lacks of `state`, the node's whole state in memory. That
    /// also repairs a directory that was rolled back or has lost files meanwhile. No snapshot may be in progress.
    package func recover(_ state: RaftDiskWrite) throws(StorageError) -> NodeStorage<D> {
        disk.discardPrepared()
        do throws(SystemError) {
            try disk.createDirectory(logPath)
            try disk.createDirectory(snapshotsPath)
            try disk.syncDirectory(path)
        } catch { throw .system(error) }
        do throws(StorageError) { return try catchUp(with: state) } catch {
            guard case .damaged = error else { throw error }
            try rebuild(from: state)
            return try catchUp(with: state)
        }
    }

    /// Keeps a node from writing into an empty mount point, or into a directory that an operator has cleared.
    private func checkIdentity() throws(StorageError) {
        let file = "\(path)/\(DataDirectoryIdentity.fileName)"
        try disk.expect(file)
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try disk.contents(of: file) } catch { throw .system(error) }
        guard let found = try? DataDirectoryIdentity.decode(bytes), found.isComplete,
            found.incarnation == identity.incarnation
        else { throw .deleted(file: file) }
    }

    private func catchUp(with state: RaftDiskWrite) throws(StorageError) -> NodeStorage<D> {
        var stored = StoredRaftState()
        var syncs: PendingSyncs<D> = PendingSyncs()
        var storage = try NodeStorage.open(self, into: &stored, deferring: &syncs)
        try syncs.complete(on: disk)
        guard stored.hardState.term <= state.hardState?.term ?? .zero else {
            throw .mismatch(directory: path, problem: "another process has written to it; restart this node")
        }
        try storage.persist([stored.difference(to: state)])
        return storage
    }

    /// Replaces files from which no node could start. The log's marker goes first and returns last, so that none starts
    /// from a part of the new ones either.
    private func rebuild(from state: RaftDiskWrite) throws(StorageError) {
        do throws(SystemError) {
            try disk.remove("\(logPath)/\(NewestWALSegmentMarker.fileName)")
            try disk.syncDirectory(logPath)
            try removeFiles(in: logPath) { name in WALSegmentHeader.number(ofFile: name) != nil }
            try removeFiles(in: snapshotsPath) { name in SnapshotFile.index(ofFile: name) != nil }
        } catch { throw .system(error) }
        var records: [WALRecord] = [.hardState(state.hardState ?? HardState())]
        if let snapshot = state.snapshot {
            try snapshots.save(snapshot)
            records.append(.reset(snapshot.position))
        }
        records += state.entries.map(WALRecord.entry)
        _ = try WriteAheadLog.create(
            in: logPath, disk: disk, incarnation: identity.incarnation, options: options, records: records)
        disk.discardPrepared()
    }

    private func removeFiles(in directory: String, where matches: (String) -> Bool) throws(SystemError) {
        for name in try disk.names(in: directory) where matches(name) { try disk.remove("\(directory)/\(name)") }
        try disk.syncDirectory(directory)
    }
}
