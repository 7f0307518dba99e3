import Posix

/// A data directory as a starting node finds it. One on a disk that has failed is only read, because the node can still
/// serve clients and acknowledge the leader's lease.
struct OpenedDataDirectory: ~Copyable, Sendable {
    let directory: DataDirectory<PosixFileSystem>
    let stored: StoredRaftState
    let starts: NodeStartHistory
    /// Nil if there is a `failure`.
    let storage: NodeStorage<PosixFileSystem>?
    let failure: StorageError?

    static func open(_ options: RaftNodeOptions, _ disk: PosixFileSystem) throws(StorageError) -> OpenedDataDirectory {
        let path = options.dataDirectory
        let owner = NodeStorage<PosixFileSystem>.Owner(
            cluster: options.cluster, node: options.id, newIncarnation: UInt64.random(in: 1...UInt64.max),
            created: WallTime.now().description)
        // Peers must not learn of a start that is not durable, or they would later take its absence for a rollback.
        let earlierStarts = try NodeStartHistory.load(from: path, disk)
        var stored = StoredRaftState()
        do throws(StorageError) {
            var syncs: PendingSyncs<PosixFileSystem> = PendingSyncs()
            let storage = try NodeStorage.open(path, disk: disk, owner: owner, into: &stored, deferring: &syncs)
            if let end = stored.tornAt {
                Log.warning(
                    "raft: \(path): discarded a torn write at byte \(end) of the newest log segment; "
                        + "it had never been acknowledged")
            }
            let starts = try NodeStartHistory.recordStart(
                .random(in: 1...UInt64.max), isUpgrade: options.inherited != nil, in: path, disk, sharing: &syncs)
            try syncs.complete(on: disk)
            let directory = storage.location
            return OpenedDataDirectory(
                directory: directory, stored: stored, starts: starts, storage: consume storage, failure: nil)
        } catch {
            guard error.isDiskFault,
                let directory = try? DataDirectory.read(path, disk: disk, owner: owner, into: &stored)
            else { throw error }
            return OpenedDataDirectory(
                directory: directory, stored: stored, starts: earlierStarts, storage: nil, failure: error)
        }
    }
}
