import Glibc
import Posix
import Raft
import Synchronization

/// An in-memory disk that tracks which data is durable. Tests can make it stop, fail, tear writes and flip bits.
package final class MemoryDisk: RaftFileSystem {
    package struct File: Sendable {
        fileprivate let inode: Int
    }

    /// Describes what happens to unsynced writes when the machine loses power.
    package enum TornWrite: Equatable, Sendable {
        case nothingWritten
        case everythingWritten
        /// Earlier writes persist completely, and the last write only up to this many bytes.
        case prefix(Int)
        /// The last write persists except for the sectors whose bits are set. Bit 0 is its first sector.
        case missingSectors(UInt64)
        /// Each sector of each write, and each directory change, persists or not at random.
        case random(RandomSource)
    }

    private let state: Lock<DiskState>

    package init() { state = Lock(DiskState()) }

    private init(_ copied: DiskState) { state = Lock(copied) }

    // MARK: Faults

    /// Lets `operations` more operations succeed and fails all later ones, until `clearFaults` is called.
    package func stop(after operations: Int) { state.withLock { $0.stopsAt = $0.operationCount + operations } }

    /// Lets `operations` more operations succeed and fails only the next one, with the errno value `error`. A failed
    /// sync leaves the unwritten pages in the page cache as if they had been written, or drops them if `dropsPages` is
    /// true (Rebello et al., 2020).
    package func fail(after operations: Int, error: Int32 = EIO, dropsPages: Bool = false) {
        state.withLock { state in
            state.failsAt = state.operationCount + operations
            state.failureCode = error
            state.dropsPages = dropsPages
        }
    }

    /// Cancels any scheduled stop or failure.
    package func clearFaults() {
        state.withLock { state in
            state.stopsAt = .max
            state.failsAt = .max
        }
    }

    package func losePower(_ tornWrite: TornWrite, renamesPersisted: Bool = true) {
        state.withLock { $0.losePower(tornWrite, renamesPersisted: renamesPersisted) }
    }

    /// Flips one bit of a file. Does nothing if the file has no byte at `offset`.
    package func flip(bit: Int, ofByte offset: Int, in path: String) {
        state.withLock { state in
            guard let inode = state.names[path], offset < state.inodes[inode].current.count else { return }
            state.inodes[inode].current[offset] ^= 1 << UInt8(bit)
            if offset < state.inodes[inode].durable.count { state.inodes[inode].durable[offset] ^= 1 << UInt8(bit) }
        }
    }

    package func loseFile(_ path: String) {
        state.withLock { state in
            state.names[path] = nil
            state.durableNames[path] = nil
        }
    }

    /// Returns an independent disk with the same contents and no scheduled faults.
    package func copy() -> MemoryDisk {
        let copy = MemoryDisk(state.withLock { $0 })
        copy.clearFaults()
        return copy
    }

    // MARK: Inspection

    /// The number of mutating operations so far.
    package var operationCount: Int { state.withLock { $0.operationCount } }

    /// How often a caller has waited for syncs. Concurrent ones count once.
    package var syncWaits: Int { state.withLock { $0.syncWaits } }

    /// The length in bytes of the longest write that is the last unsynced one of its file.
    package var longestUnsyncedWrite: Int {
        state.withLock { state in state.inodes.compactMap { $0.unsynced.last?.count }.max() ?? 0 }
    }

    /// The contents of all files by path, as the running system sees them.
    package var files: [String: [UInt8]] {
        state.withLock { state in state.names.mapValues { state.inodes[$0].current } }
    }

    package func size(of path: String) -> Int {
        state.withLock { state in state.names[path].map { state.inodes[$0].current.count } ?? 0 }
    }

    /// The file and byte range of the most recent write, or nil if that file has been removed.
    package var newestWrite: (path: String, range: Range<Int>)? {
        state.withLock { state in
            guard let newest = state.newestWrite else { return nil }
            return state.names.first { $0.value == newest.inode }.map { ($0.key, newest.range) }
        }
    }

    /// The paths of all files, sorted so that simulations are deterministic.
    package var paths: [String] { state.withLock { $0.names.keys.sorted() } }

    // MARK: Disk

    package func createDirectory(_ path: String) throws(SystemError) {
        try perform("mkdir", path) { _ = $0.directories.insert(path) }
    }

    package func names(in directory: String) throws(SystemError) -> [String] {
        state.withLock { state in
            let prefix = directory + "/"
            let paths = (Array(state.names.keys) + Array(state.directories)).filter { $0.hasPrefix(prefix) }
            return paths.map { String($0.dropFirst(prefix.count)) }.filter { !$0.contains("/") }.sorted()
        }
    }

    package func contents(of path: String) throws(SystemError) -> [UInt8] {
        let found = state.withLock { state in state.names[path].map { state.inodes[$0].current } }
        guard let found else { throw SystemError("open", path, code: ENOENT) }
        return found
    }

    package func create(_ path: String, reserving bytes: Int) throws(SystemError) -> File {
        var file = File(inode: 0)
        try perform("create", path) { state in
            file = File(inode: state.inodes.count)
            state.inodes.append(DiskState.Inode(blank: bytes))
            state.rename([(path, file.inode)])
        }
        return file
    }

    package func open(_ path: String) throws(SystemError) -> File {
        guard let inode = state.withLock({ $0.names[path] }) else { throw SystemError("open", path, code: ENOENT) }
        return File(inode: inode)
    }

    package func write(_ bytes: [UInt8], to file: File, at offset: Int) throws(SystemError) {
        try perform("write", "") { state in
            state.inodes[file.inode].write(bytes, at: offset)
            state.newestWrite = (file.inode, offset..<offset + bytes.count)
        }
    }

    package func sync(concurrently targets: [SyncTarget<File>]) throws(SystemError) {
        let waits = syncWaits + min(1, targets.count)
        defer { state.withLock { $0.syncWaits = waits } }
        for target in targets { try sync(target: target) }
    }

    package func sync(_ file: File) throws(SystemError) {
        state.withLock { $0.syncWaits += 1 }
        do throws(SystemError) {
            try perform("fdatasync", "") { $0.inodes[file.inode].sync() }
        } catch {
            state.withLock { state in
                if state.stopsAt > state.operationCount { state.inodes[file.inode].failSync(drops: state.dropsPages) }
            }
            throw error
        }
    }

    package func rename(_ old: String, to new: String) throws(SystemError) {
        try perform("rename", old) { state in state.rename([(old, nil), (new, state.names[old])]) }
    }

    package func remove(_ path: String) throws(SystemError) {
        try perform("remove", path) { $0.rename([(path, nil)]) }
    }

    package func syncDirectory(_ path: String) throws(SystemError) {
        state.withLock { $0.syncWaits += 1 }
        try perform("fsync", path) { $0.syncDirectory(path) }
    }

    private func perform(_ operation: String, _ path: String, _ body: (inout DiskState) -> Void) throws(SystemError) {
        let error: Int32? = state.withLock { state in
            if state.operationCount >= state.stopsAt { return EIO }
            state.operationCount += 1
            if state.operationCount > state.failsAt {
                state.failsAt = .max
                return state.failureCode
            }
            body(&state)
            return nil
        }
        if let error { throw SystemError(operation, path, code: error) }
    }
}

/// The state of a `MemoryDisk`: what the running system sees, what is durable, and the unsynced changes in between.
private struct DiskState {
    struct Inode {
        /// The file's contents as the running system sees them, including unsynced writes.
        var current: [UInt8]
        var durable: [UInt8]
        /// The byte ranges written since the last sync, oldest first.
        var unsynced: [Range<Int>] = []

        init(blank bytes: Int) {
            current = [UInt8](repeating: 0, count: bytes)
            durable = current
        }

        mutating func write(_ bytes: [UInt8], at offset: Int) {
            let range = offset..<offset + bytes.count
            if current.count < range.upperBound {
                current += [UInt8](repeating: 0, count: range.upperBound - current.count)
            }
            current.replaceSubrange(range, with: bytes)
            unsynced.append(range)
        }

        mutating func sync() {
            for range in unsynced { persist(range) }
            unsynced = []
        }

        mutating func failSync(drops: Bool) {
            unsynced = []
            if drops { current = durable }
        }

        /// Makes the bytes in `range` durable.
        mutating func persist(_ range: Range<Int>) {
            if durable.count < range.upperBound {
                durable += [UInt8](repeating: 0, count: range.upperBound - durable.count)
            }
            durable.replaceSubrange(range, with: current[range])
        }
    }

    /// One atomic directory change: the inode that each path gets, or nil if the path is removed.
    private typealias NameChange = [(path: String, inode: Int?)]

    var inodes: [Inode] = []
    var names: [String: Int] = [:]
    var durableNames: [String: Int] = [:]
    private var unsyncedNames: [NameChange] = []
    var directories: Set<String> = ["/data"]
    var newestWrite: (inode: Int, range: Range<Int>)?
    var operationCount = 0
    var syncWaits = 0
    var stopsAt = Int.max
    var failsAt = Int.max
    var failureCode: Int32 = 0
    var dropsPages = false

    mutating func rename(_ change: [(path: String, inode: Int?)]) {
        for (path, inode) in change { names[path] = inode }
        unsyncedNames.append(change)
    }

    mutating func syncDirectory(_ directory: String) {
        for change in unsyncedNames where Self.isIn(directory, change) { persist(change) }
        unsyncedNames.removeAll { Self.isIn(directory, $0) }
    }

    private static func isIn(_ directory: String, _ change: NameChange) -> Bool {
        guard let path = change.first?.path, path.hasPrefix(directory + "/") else { return false }
        return !path.dropFirst(directory.count + 1).contains("/")
    }

    private mutating func persist(_ change: NameChange) {
        for (path, inode) in change { durableNames[path] = inode }
    }

    mutating func losePower(_ tornWrite: MemoryDisk.TornWrite, renamesPersisted: Bool) {
        var generator = RandomSource(seed: 0)
        if case .random(let random) = tornWrite { generator = random }
        for inodeIndex in inodes.indices where !inodes[inodeIndex].unsynced.isEmpty {
            applyTornWrite(tornWrite, of: inodeIndex, &generator)
            inodes[inodeIndex].unsynced = []
        }
        for inodeIndex in inodes.indices { inodes[inodeIndex].current = inodes[inodeIndex].durable }
        for change in unsyncedNames {
            var persists = renamesPersisted
            if case .random = tornWrite { persists = generator.next() % 2 == 0 }
            if persists { persist(change) }
        }
        unsyncedNames = []
        names = durableNames
    }

    private mutating func applyTornWrite(
        _ tornWrite: MemoryDisk.TornWrite, of inodeIndex: Int, _ generator: inout RandomSource
    ) {
        guard let last = inodes[inodeIndex].unsynced.last else { return }
        switch tornWrite {
        case .nothingWritten: break
        case .everythingWritten: inodes[inodeIndex].sync()
        case .prefix(let count):
            for range in inodes[inodeIndex].unsynced.dropLast() { inodes[inodeIndex].persist(range) }
            inodes[inodeIndex].persist(last.prefix(count))
        case .missingSectors(let missing):
            for range in inodes[inodeIndex].unsynced.dropLast() { inodes[inodeIndex].persist(range) }
            let first = last.lowerBound / Self.sectorSize
            for sector in sectors(of: last) {
                let number = sector.lowerBound / Self.sectorSize - first
                if number >= 64 || missing >> UInt64(number) & 1 == 0 { inodes[inodeIndex].persist(sector) }
            }
        case .random:
            let isPrefix = generator.next() % 2 == 0
            for range in inodes[inodeIndex].unsynced.dropLast(isPrefix ? 1 : 0) {
                for sector in sectors(of: range) where generator.next() % 2 == 0 { inodes[inodeIndex].persist(sector) }
            }
            if isPrefix { inodes[inodeIndex].persist(last.prefix(Int(generator.next() % UInt64(last.count + 1)))) }
        }
        let growth = inodes[inodeIndex].current.count - inodes[inodeIndex].durable.count
        // A file that grew keeps its new length, and the bytes that did not persist read as zeros.
        if growth > 0, tornWrite != .nothingWritten {
            inodes[inodeIndex].durable += [UInt8](repeating: 0, count: growth)
        }
    }

    private static let sectorSize = 512

    private func sectors(of range: Range<Int>) -> [Range<Int>] {
        let starts = stride(
            from: range.lowerBound / Self.sectorSize, through: (range.upperBound - 1) / Self.sectorSize, by: 1)
        return starts.map { sector in
            max(sector * Self.sectorSize, range.lowerBound)..<min((sector + 1) * Self.sectorSize, range.upperBound)
        }
    }
}
