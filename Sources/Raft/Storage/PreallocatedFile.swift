import CLinux
import Glibc
import Posix
import Synchronization

/// A zero-filled file that is created on a background thread before it is needed.
final class PreallocatedFile: Sendable {
    let path: String
    let bytes: Int
    private let file = Lock<PosixFileSystem.File?>(nil)
    private let isFinished = Atomic(false)
    private let thread: Lock<Posix.Thread?>

    /// Starts creating the file. Returns nil if no thread can be started, in which case the file is created on demand.
    init?(_ path: String, reserving bytes: Int) {
        self.path = path
        self.bytes = bytes
        thread = Lock(nil)
        guard
            let started = try? Posix.Thread(
                name: "prepare",
                {
                    // Ignore errors. The creation is repeated when the file is needed, and any error is reported then.
                    let created = try? PosixFileSystem.make(path, filledTo: bytes)
                    self.file.withLock { $0 = created }
                    self.isFinished.store(true, ordering: .releasing)
                })
        else { return nil }
        thread.withLock { $0 = started }
    }

    var isReady: Bool { isFinished.load(ordering: .acquiring) && file.withLock { $0 != nil } }

    var hasFailed: Bool { isFinished.load(ordering: .acquiring) && !isReady }

    /// Waits for the background thread and returns the file, or nil if it could not be created. Call this at most once.
    func take() -> PosixFileSystem.File? {
        thread.withLock { $0.take() }?.join()
        return file.withLock { $0.take() }
    }
}
