import Posix

/// Manages the snapshot files of one node. Only the newest snapshot is kept, and it is durable before the log that it
/// covers is removed.
package struct SnapshotStore<D: RaftFileSystem>: Sendable {
    private let disk: D
    private let directory: String
    private let incarnation: UInt64

    package init(disk: D, directory: String, incarnation: UInt64) {
        self.disk = disk
        self.directory = directory
        self.incarnation = incarnation
    }

    /// Loads the newest snapshot, or returns nil if there is none. It never falls back to an older one, because the log
    /// between the two has been compacted.
    package func load(deferring syncs: inout PendingSyncs<D>) throws(StorageError) -> RaftSnapshot? {
        let newest: LogIndex?
        do throws(SystemError) {
            let names = try disk.names(in: directory)
            try disk.removeTemporaries(in: directory, names: names)
            // Sync the directory, because a snapshot that the previous process renamed into place may not be durable
            // yet.
            syncs.add(.directory(directory))
            newest = names.compactMap(SnapshotFile.index(ofFile:)).max()
        } catch { throw .system(error) }
        guard let newest else { return nil }
        let path = "\(directory)/\(SnapshotFile.name(newest))"
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try disk.contents(of: path) } catch { throw .system(error) }
        do throws(BinaryDecodingError) {
            let snapshot = try SnapshotFile.decode(bytes, incarnation: incarnation)
            guard snapshot.index == newest else {
                throw .unexpected(at: 20, expected: "index \(newest), as in the file name")
            }
            return snapshot
        } catch {
            throw .damaged(file: path, offset: error.offset, problem: error.problem)
        }
    }

    /// Writes the snapshot and returns once it is durable.
    package func save(_ snapshot: RaftSnapshot) throws(StorageError) {
        do throws(SystemError) {
            try disk.replace(
                SnapshotFile.name(snapshot.index), in: directory,
                with: SnapshotFile.encode(snapshot, incarnation: incarnation))
        } catch { throw .system(error) }
    }

    /// Removes the temporary file of a snapshot that could not be saved.
    package func discardUnfinished(_ index: LogIndex) throws(StorageError) {
        do throws(SystemError) {
            try disk.remove("\(directory)/\(SnapshotFile.name(index))\(temporarySuffix)")
        } catch { throw .system(error) }
    }

    package func removeOlder(than index: LogIndex) throws(StorageError) {
        do throws(SystemError) {
            for name in try disk.names(in: directory) {
                if let other = SnapshotFile.index(ofFile: name), other < index {
                    try disk.remove("\(directory)/\(name)")
                }
            }
        } catch { throw .system(error) }
    }
}
