import Glibc
import Posix

/// The file operations that Raft storage needs. Production code uses `PosixFileSystem`. Tests substitute a disk that
/// crashes, tears writes and fails syncs. All paths are absolute.
package protocol RaftFileSystem: Sendable {
    associatedtype File: Sendable

    /// Creates a directory unless it already exists.
    func createDirectory(_ path: String) throws(SystemError)
    /// Returns the names of a directory's entries in no particular order.
    func names(in directory: String) throws(SystemError) -> [String]
    func contents(of path: String) throws(SystemError) -> [UInt8]
    /// Returns the part of `range` that the file has.
    func contents(of path: String, in range: Range<Int>) throws(SystemError) -> [UInt8]
    /// Creates a file that is preallocated with `bytes` zeros and opens it for writing. An existing file is replaced.
    func create(_ path: String, reserving bytes: Int) throws(SystemError) -> File
    /// Hints that `create` will be called with the same arguments, so that the file can be prepared in the background.
    func prepare(_ path: String, reserving bytes: Int)
    /// Opens an existing file for writing.
    func open(_ path: String) throws(SystemError) -> File
    /// Writes all of `bytes` at `offset`. The data is not durable until `sync` returns.
    func write(_ bytes: [UInt8], to file: File, at offset: Int) throws(SystemError)
    /// Makes all writes to the file durable (fdatasync).
    func sync(_ file: File) throws(SystemError)
    /// Renames a file, atomically replacing `new`. The change is not durable until `syncDirectory` returns.
    func rename(_ old: String, to new: String) throws(SystemError)
    func remove(_ path: String) throws(SystemError)
    /// Makes all creations, renames and removals in a directory durable.
    func syncDirectory(_ path: String) throws(SystemError)
    /// Makes all targets durable, in no particular order.
    func sync(concurrently targets: [SyncTarget<File>]) throws(SystemError)
    /// Returns the space that is available for new files, or nil if it is unlimited or unknown.
    func freeBytes(in directory: String) -> Int?
    /// Returns whether the file that `prepare` started is ready.
    func isPrepared(_ path: String) -> Bool
    /// Waits for the file that `prepare` started, and forgets it.
    func discardPrepared()
    /// Returns whether `path` still names the open `file`.
    func isSameFile(_ file: File, as path: String) -> Bool
    /// Reserves space in a spare file, so that small files can still be written once the disk is full. If `mayCreate`
    /// is false or space is short, it only adopts an existing spare file.
    func ensureSpareFile(in directory: String, mayCreate: Bool)
}

extension RaftFileSystem {
    package func prepare(_ path: String, reserving bytes: Int) {}
    package func freeBytes(in directory: String) -> Int? { nil }
    package func isPrepared(_ path: String) -> Bool { false }
    package func discardPrepared() {}
    package func isSameFile(_ file: File, as path: String) -> Bool { true }
    package func ensureSpareFile(in directory: String, mayCreate: Bool) {}

    package func contents(of path: String, in range: Range<Int>) throws(SystemError) -> [UInt8] {
        Array(try contents(of: path).prefix(range.upperBound).dropFirst(range.lowerBound))
    }

    package func sync(concurrently targets: [SyncTarget<File>]) throws(SystemError) {
        for target in targets { try sync(target: target) }
    }

    package func sync(target: SyncTarget<File>) throws(SystemError) {
        switch target {
        case .file(let file): try sync(file)
        case .directory(let path): try syncDirectory(path)
        }
    }

    /// Replaces a file atomically, so that a crash never leaves it partly written. It writes and syncs a temporary
    /// file, renames it and syncs the directory.
    ///
    /// - Parameter others: Further targets, which are durable before the file is renamed.
    package func replace(
        _ name: String, in directory: String, with bytes: [UInt8], syncing others: [SyncTarget<File>] = []
    ) throws(SystemError) {
        var others: [SyncTarget<File>] = others
        let temporary = "\(directory)/\(name)\(temporarySuffix)"
        let file = try create(temporary, reserving: 0)
        // Write and sync in chunks, so that the sync of another file never waits for the whole of a large one.
        for start in stride(from: 0, to: bytes.count, by: replaceChunkBytes) {
            let chunk = bytes[start..<min(start + replaceChunkBytes, bytes.count)]
            try write(Array(chunk), to: file, at: start)
            try sync(concurrently: exchange(&others, with: []) + [.file(file)])
        }
        try sync(concurrently: others)
        try rename(temporary, to: "\(directory)/\(name)")
        try syncDirectory(directory)
    }

    /// Returns some bytes of a file that the node has written, and throws if it has been deleted or truncated.
    @discardableResult
    func expect(_ path: String, range: Range<Int> = 0..<1) throws(StorageError) -> [UInt8] {
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try contents(of: path, in: range) } catch {
            throw error.code == ENOENT ? .deleted(file: path) : .system(error)
        }
        guard bytes.count == range.count else { throw .deleted(file: path) }
        return bytes
    }

    /// Removes the temporary files that a crash left behind.
    package func removeTemporaries(in directory: String, names: [String]) throws(SystemError) {
        for name in names where name.hasSuffix(temporarySuffix) { try remove("\(directory)/\(name)") }
    }
}

/// The number of bytes that `replace` writes between two syncs.
private let replaceChunkBytes = 1 << 20

/// Files with this suffix are deleted at the next start, except for `CommitIndexFile`.
package let temporarySuffix = ".tmp"
