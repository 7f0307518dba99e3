import Posix

package enum SyncTarget<File: Sendable>: Sendable {
    case file(File)
    case directory(String)
}

/// Syncs of which none has to precede another. They run concurrently, so that a start waits for a slow disk only once.
package struct PendingSyncs<D: RaftFileSystem> {
    private var targets: [SyncTarget<D.File>] = []

    package init() {}

    mutating func add(_ target: SyncTarget<D.File>) { targets.append(target) }

    mutating func take() -> [SyncTarget<D.File>] { exchange(&targets, with: []) }

    /// Call this before any write that relies on one of the targets being durable.
    mutating func complete(on disk: D) throws(StorageError) {
        do throws(SystemError) { try disk.sync(concurrently: take()) } catch { throw .system(error) }
    }
}
