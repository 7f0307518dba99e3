import CLinux
import Glibc
import Posix
import Synchronization

/// The `RaftFileSystem` implementation that uses the real file system.
package final class PosixFileSystem: RaftFileSystem {
    package final class File: Sendable {
        fileprivate let descriptor: FileDescriptor
        fileprivate let path: String

        fileprivate init(_ descriptor: consuming FileDescriptor, _ path: String) {
            self.descriptor = descriptor
            self.path = path
        }
    }

    private static let fileMode: mode_t = 0o600
    private static let directoryMode: mode_t = 0o700
    /// The size of each write when a file is filled with zeros.
    private static let fillBytes = 256 << 10

    /// The file that is being preallocated in the background for a later `create`. There is at most one at a time.
    private let prepared = Lock<PreallocatedFile?>(nil)
    /// The path of the spare file, which reserves disk space and is deleted when the disk fills up. Nil if it has not
    /// been set up or has been deleted.
    private let sparePath = Lock<String?>(nil)

    package init() {}

    package func createDirectory(_ path: String) throws(SystemError) {
        guard mkdir(path, Self.directoryMode) == 0 || errno == EEXIST else {
            throw SystemError("create directory", path)
        }
    }

    package func names(in directory: String) throws(SystemError) -> [String] {
        guard let stream = opendir(directory) else { throw SystemError("read directory", directory) }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                guard errno == 0 else { throw SystemError("read directory", directory) }
                return names.filter { $0 != "." && $0 != ".." }
            }
            names.append(
                withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) })
        }
    }

    package func contents(of path: String) throws(SystemError) -> [UInt8] { try contents(of: path, in: 0..<Int.max) }

    package func contents(of path: String, in range: Range<Int>) throws(SystemError) -> [UInt8] {
        let file = try Self.openFile(path, O_RDONLY)
        var status = stat()
        guard fstat(file.descriptor.raw, &status) == 0 else { throw SystemError("fstat", path) }
        var bytes = [UInt8](repeating: 0, count: range.clamped(to: 0..<Int(status.st_size)).count)
        var filled = 0
        while filled < bytes.count {
            let count = bytes.withUnsafeMutableBytes { buffer in
                retryingOnInterrupt {
                    pread(
                        file.descriptor.raw, buffer.baseAddress! + filled, buffer.count - filled,
                        off_t(range.lowerBound + filled))
                }
            }
            guard count >= 0 else { throw SystemError("read", path) }
            if count == 0 { break }
            filled += count
        }
        bytes.removeLast(bytes.count - filled)
        return bytes
    }

    package func create(_ path: String, reserving bytes: Int) throws(SystemError) -> File {
        // Use the file that was preallocated in the background only if its path matches, because unrelated files are
        // created in the meantime, also by other threads.
        let ready = prepared.withLock { $0?.path == path ? $0.take() : nil }
        if let ready, let file = ready.take(), ready.bytes == bytes { return file }
        return try retryingWithSpare(for: bytes) { () throws(SystemError) in try Self.make(path, filledTo: bytes) }
    }

    package func prepare(_ path: String, reserving bytes: Int) {
        prepared.withLock { prepared in
            if prepared?.hasFailed != false { prepared = PreallocatedFile(path, reserving: bytes) }
        }
    }

    package func isPrepared(_ path: String) -> Bool {
        prepared.withLock { $0.map { $0.path == path && $0.isReady } ?? false }
    }

    package func discardPrepared() { _ = prepared.withLock { $0.take() }?.take() }

    package func isSameFile(_ file: File, as path: String) -> Bool {
        var (opened, named) = (stat(), stat())
        guard fstat(file.descriptor.raw, &opened) == 0, stat(path, &named) == 0 else { return false }
        return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino
    }

    package func freeBytes(in directory: String) -> Int? {
        var status = statvfs()
        guard retryingOnInterrupt({ statvfs(directory, &status) }) == 0 else { return nil }
        return Int(
            clamping: UInt64(status.f_bavail).multipliedReportingOverflow(by: UInt64(status.f_frsize)).partialValue)
    }

    /// Creates a file of `bytes` zeros. The zeros are really written, because the first sync of a merely allocated
    /// block changes the file's metadata and so forces a commit of the file system journal.
    static func make(_ path: String, filledTo bytes: Int) throws(SystemError) -> File {
        // Never reuse an existing file or symbolic link at this path, because it may belong to another user.
        guard unlink(path) == 0 || errno == ENOENT else { throw SystemError("remove", path) }
        let file = try openFile(path, O_RDWR | O_CREAT | O_EXCL)
        do throws(SystemError) { try fill(file, with: bytes) } catch {
            // Remove the partial file, which would waste scarce disk space.
            unlink(path)
            throw error
        }
        return file
    }

    private static func fill(_ file: File, with bytes: Int) throws(SystemError) {
        guard bytes > 0 else { return }
        try preallocate(bytes, for: file)
        let zeros = [UInt8](repeating: 0, count: min(bytes, fillBytes))
        for offset in stride(from: 0, to: bytes, by: fillBytes) {
            try write(zeros[..<min(fillBytes, bytes - offset)], to: file, at: offset)
        }
        try sync(file)
    }

    private static func preallocate(_ bytes: Int, for file: File) throws(SystemError) {
        let isReserved = retryingOnInterrupt { clinux_fallocate(file.descriptor.raw, 0, off_t(bytes)) } == 0
        // Some file systems, such as NFS before 4.2 and some FUSE implementations, do not support fallocate.
        guard isReserved || errno == EOPNOTSUPP else { throw SystemError("reserve \(bytes) bytes for", file.path) }
    }

    package func open(_ path: String) throws(SystemError) -> File { try Self.openFile(path, O_RDWR) }

    package func write(_ bytes: [UInt8], to file: File, at offset: Int) throws(SystemError) {
        // Retrying after freeing the reserved spare file is safe, because a write that the kernel rejects for lack of
        // space was not accepted.
        try retryingWithSpare(for: offset + bytes.count) { () throws(SystemError) in
            try Self.write(bytes[...], to: file, at: offset)
        }
    }

    package func sync(_ file: File) throws(SystemError) { try Self.sync(file) }

    private static func write(_ bytes: ArraySlice<UInt8>, to file: File, at offset: Int) throws(SystemError) {
        var written = 0
        while written < bytes.count {
            let count = bytes.withUnsafeBytes { buffer in
                retryingOnInterrupt {
                    pwrite(
                        file.descriptor.raw, buffer.baseAddress! + written, buffer.count - written,
                        off_t(offset + written))
                }
            }
            guard count > 0 else { throw SystemError("write", file.path) }
            written += count
        }
    }

    private static func sync(_ file: File) throws(SystemError) {
        // Never retry, not even on EINTR. After a failed sync the kernel may have dropped the dirty pages.
        guard fdatasync(file.descriptor.raw) == 0 else { throw SystemError("fdatasync", file.path) }
    }

    package func rename(_ old: String, to new: String) throws(SystemError) {
        guard Glibc.rename(old, new) == 0 else { throw SystemError("rename", "\(old) to \(new)") }
    }

    package func remove(_ path: String) throws(SystemError) {
        guard unlink(path) == 0 || errno == ENOENT else { throw SystemError("remove", path) }
    }

    package func syncDirectory(_ path: String) throws(SystemError) {
        let directory = try Self.openFile(path, O_RDONLY | O_DIRECTORY)
        guard fsync(directory.descriptor.raw) == 0 else { throw SystemError("fsync", path) }
    }

    package func sync(concurrently targets: [SyncTarget<File>]) throws(SystemError) {
        guard let first = targets.first else { return }
        let failure: Lock<SystemError?> = Lock(nil)
        @Sendable func syncOrRecord(_ target: SyncTarget<File>) {
            do throws(SystemError) { try sync(target: target) } catch { failure.withLock { $0 = $0 ?? error } }
        }
        var threads: [Posix.Thread] = []
        for target in targets.dropFirst() {
            do throws(SystemError) {
                threads.append(try Posix.Thread(name: "sync") { syncOrRecord(target) })
            } catch {
                syncOrRecord(target)
            }
        }
        syncOrRecord(first)
        for thread in threads { thread.join() }
        if let error = failure.withLock({ $0 }) { throw error }
    }

    private static func openFile(_ path: String, _ flags: Int32) throws(SystemError) -> File {
        let raw = retryingOnInterrupt { Glibc.open(path, flags | O_CLOEXEC, Self.fileMode) }
        guard raw >= 0 else { throw SystemError("open", path) }
        return File(FileDescriptor(owning: raw), path)
    }
}

/// The spare file, which reserves space so that the small files needed to persist a vote can still be written on a full
/// disk.
extension PosixFileSystem {
    private static let spareName = "spare"
    private static let spareBytes = 1 << 20
    private static let maxSmallFileBytes = 256 << 10

    package func ensureSpareFile(in directory: String, mayCreate: Bool) {
        sparePath.withLock { sparePath in
            guard sparePath == nil else { return }
            let path = "\(directory)/\(Self.spareName)"
            if access(path, F_OK) != 0 {
                guard mayCreate, let free = freeBytes(in: directory), free > Self.spareBytes + Self.maxSmallFileBytes,
                    let file = try? Self.make(path, filledTo: 0)
                else { return }
                do throws(SystemError) { try Self.preallocate(Self.spareBytes, for: file) } catch {
                    unlink(path)
                    return
                }
            }
            sparePath = path
        }
    }

    /// Runs `body`, which writes a file of `bytes` bytes. If it fails for lack of space and the file is small, deletes
    /// the spare file that reserves disk space and runs `body` once more.
    private func retryingWithSpare<Value>(
        for bytes: Int, _ body: () throws(SystemError) -> Value
    ) throws(SystemError) -> Value {
        do throws(SystemError) { return try body() } catch {
            let canUseSpare = error.isOutOfSpace && bytes <= Self.maxSmallFileBytes
            let path = canUseSpare ? sparePath.withLock { $0.take() } : nil
            guard let path, unlink(path) == 0 else { throw error }
            return try body()
        }
    }
}

extension SystemError {
    /// Whether the disk is full or the user's quota is exhausted.
    var isOutOfSpace: Bool { code == ENOSPC || code == EDQUOT }
}
