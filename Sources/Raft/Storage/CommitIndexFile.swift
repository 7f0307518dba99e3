import Posix

/// The file next to the log that stores the commit index. It holds a version, a log position and a checksum, and is
/// overwritten in place.
///
/// A torn or corrupt record counts as missing, which is safe (see `Raft.isCommitUnknown`). An intact but outdated
/// record would not be safe. Releases before 0.2.0 do not update the file, so it has a name that they delete at
/// startup.
struct CommitIndexFile<D: RaftFileSystem>: Sendable {
    static var name: String { "commit\(temporarySuffix)" }
    private static var version: UInt8 { 1 }
    private static var byteCount: Int { 21 }

    private let disk: D
    private let file: D.File
    private var contents: [UInt8] = Array(repeating: 0, count: byteCount)

    /// Opens or creates the file, and returns it with the stored commit position, which is durable once `syncs` is
    /// complete.
    static func open(
        in directory: String, _ disk: D, deferring syncs: inout PendingSyncs<D>
    ) throws(StorageError) -> (CommitIndexFile, LogPosition?) {
        let path = "\(directory)/\(name)"
        do throws(SystemError) {
            guard try disk.names(in: directory).contains(name) else {
                let file = try disk.create(path, reserving: byteCount)
                try disk.syncDirectory(directory)
                return (CommitIndexFile(disk: disk, file: file), nil)
            }
            let stored: [UInt8] = try disk.contents(of: path, in: 0..<byteCount)
            var opened: CommitIndexFile = CommitIndexFile(disk: disk, file: try disk.open(path))
            guard let position = decode(stored) else { return (opened, nil) }
            // Write the commit index again, because the previous process may have exited between writing and syncing it.
            opened.contents = stored
            try disk.write(stored, to: opened.file, at: 0)
            syncs.add(.file(opened.file))
            return (opened, position)
        } catch { throw .system(error) }
    }

    mutating func save(_ position: LogPosition) throws(StorageError) {
        var writer = BinaryWriter()
        writer.write(Self.version)
        writer.write(position.term)
        writer.write(position.index)
        writer.write(Checksum.of(writer.bytes))
        contents = writer.bytes
        try rewrite()
    }

    /// Writing the same bytes again tests the disk, and cannot tear the record.
    func rewrite() throws(StorageError) {
        do throws(SystemError) {
            try disk.write(contents, to: file, at: 0)
            try disk.sync(file)
        } catch { throw .system(error) }
    }

    private static func decode(_ bytes: [UInt8]) -> LogPosition? {
        var reader = BinaryReader(bytes)
        guard (try? reader.expectVersion(version)) != nil, let position = try? reader.readLogPosition() else {
            return nil
        }
        let checksum = Checksum.of(bytes, in: 0..<reader.offset)
        return (try? reader.read(UInt32.self)) == checksum ? position : nil
    }
}
