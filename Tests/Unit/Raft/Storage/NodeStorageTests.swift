import Glibc
import Posix
import Raft
import Simulation
import Testing

/// Tests storage under crashes at every operation, torn writes, failed syncs and flipped bits. It must recover
/// everything that was acknowledged, or refuse to open and report where the damage is.
struct NodeStorageTests {
    private static let script = StorageScript.standard
    private static let commitFile = "/data/wal/commit.tmp"
    private static let owner = NodeStorage<MemoryDisk>.Owner(
        cluster: "test", node: NodeID(1), newIncarnation: 0x1234_5678_9abc_def0, created: "now")

    private struct ScriptRun {
        var didOpen = false
        /// The number of script steps that returned without an error.
        var acknowledged = 0
        var error: StorageError?
    }

    private func open(
        _ disk: MemoryDisk, into content: inout StorageScript.Content
    ) throws(StorageError) -> NodeStorage<MemoryDisk> {
        var recovered = NodeStorage<MemoryDisk>.Recovered()
        let storage = try NodeStorage.open(
            "/data", disk: disk, owner: Self.owner, options: .init(segmentBytes: 2048), into: &recovered)
        content = StorageScript.Content(
            hardState: recovered.hardState, snapshot: recovered.snapshot, entries: recovered.entries)
        return storage
    }

    @Test func openingWaitsForTheDiskOnce() throws {
        let disk = MemoryDisk()
        #expect(runScript(on: disk).error == nil)
        var content = StorageScript.Content()
        let before = disk.syncWaits
        _ = try open(disk, into: &content)
        #expect(disk.syncWaits == before + 1)
    }

    @Test(arguments: 0..<3) func anyOfSeveralConcurrentSyncsCanFail(position: Int) throws {
        var targets: [SyncTarget<PosixFileSystem.File>] = Array(repeating: .directory("/"), count: 3)
        targets[position] = .directory("/dev/null/missing")
        let error = #expect(throws: SystemError.self) { try PosixFileSystem().sync(concurrently: targets) }
        #expect(error?.code == ENOTDIR)
    }

    private func runScript(on disk: MemoryDisk) -> ScriptRun {
        var run = ScriptRun()
        var content = StorageScript.Content()
        do throws(StorageError) {
            var storage = try open(disk, into: &content)
            run.didOpen = true
            for step in Self.script.steps {
                switch step {
                case .persist(let ticket): try storage.persist([ticket])
                case .snapshot(let snapshot):
                    try storage.snapshots.save(snapshot)
                    try storage.compact(before: snapshot.index)
                }
                run.acknowledged += 1
            }
        } catch { run.error = error }
        return run
    }

    /// Returns whether `content` is the acknowledged state, plus none, all, or only the hard state of the interrupted
    /// step.
    private func isAcceptable(_ content: StorageScript.Content, after run: ScriptRun) -> Bool {
        let before = Self.script.contents[run.acknowledged]
        let after = Self.script.contents[min(run.acknowledged + 1, Self.script.contents.count - 1)]
        var stateOnly = before
        stateOnly.hardState = after.hardState
        return content == before || content == after || content == stateOnly
    }

    /// Opens the storage and checks its contents, then appends an entry and checks that it survives reopening.
    private func check(_ disk: MemoryDisk, after run: ScriptRun, _ label: String) {
        var content = StorageScript.Content()
        do throws(StorageError) {
            var storage = try open(disk, into: &content)
            #expect(isAcceptable(content, after: run), "\(label): \(content) after \(run)")
            let next = (content.entries.last?.index ?? content.snapshot?.index ?? .zero).next
            let entry = LogEntry(term: Term(9), index: next, payload: .noop)
            let state = HardState(term: Term(9), vote: NodeID(2))
            try storage.persist([RaftDiskWrite(id: .init(900), hardState: state, snapshot: nil, entries: [entry])])
        } catch {
            Issue.record("\(label): \(error)")
            return
        }
        var reopened = StorageScript.Content()
        do throws(StorageError) { _ = try open(disk, into: &reopened) } catch {
            Issue.record("\(label), again: \(error)")
        }
        #expect(reopened.hardState.term == Term(9), "\(label)")
        #expect(reopened.entries.dropLast() == content.entries[...], "\(label)")
        #expect(reopened.snapshot == content.snapshot, "\(label)")
    }

    @Test func recoversEverythingAfterACleanRun() {
        let disk = MemoryDisk()
        let run = runScript(on: disk)
        #expect(run.error == nil)
        check(disk, after: run, "clean")
        let segments = disk.files.keys.filter { $0.hasSuffix(".wal") }.sorted()
        #expect(segments.count > 1)
        #expect(segments[0] > "/data/wal/00000000000000000003.wal", "those before the snapshot were removed")
    }

    @Test func aCrashBeforeAnyOperationRecoversWhatWasAcknowledged() {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            let disk = MemoryDisk()
            disk.stop(after: operation)
            let run = runScript(on: disk)
            for tornWrite in [MemoryDisk.TornWrite.nothingWritten, .everythingWritten] {
                for renamesPersisted in [false, true] {
                    let crashed = disk.copy()
                    crashed.losePower(tornWrite, renamesPersisted: renamesPersisted)
                    check(crashed, after: run, "operation \(operation), \(tornWrite), names \(renamesPersisted)")
                }
            }
        }
    }

    @Test("torn write and zero tail: every prefix of the last write is cut off")
    func recoversFromEveryTornPrefix() {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            let disk = MemoryDisk()
            disk.stop(after: operation)
            let run = runScript(on: disk)
            guard disk.longestUnsyncedWrite > 0 else { continue }
            for length in stride(from: 0, through: disk.longestUnsyncedWrite, by: isOptimizedBuild ? 1 : 13) {
                let crashed = disk.copy()
                crashed.losePower(.prefix(length))
                check(crashed, after: run, "operation \(operation), \(length) bytes")
            }
        }
    }

    @Test("torn write and zero tail: every set of missing sectors of the last write is cut off")
    func recoversFromEverySetOfMissingSectors() {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            let disk = MemoryDisk()
            disk.stop(after: operation)
            let run = runScript(on: disk)
            let sectors = min((disk.longestUnsyncedWrite + 1023) / 512, 6)
            guard sectors > 1 else { continue }
            for missing in 0..<UInt64(1) << UInt64(sectors) {
                let crashed = disk.copy()
                crashed.losePower(.missingSectors(missing))
                check(crashed, after: run, "operation \(operation), missing \(missing)")
            }
        }
    }

    @Test("fsync failure (Rebello et al. 2020): after the first failed operation nothing is written any more")
    func afterAFailureNothingIsWritten() throws {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            let disk = MemoryDisk()
            disk.fail(after: operation)
            var content = StorageScript.Content()
            guard var storage = try? open(disk, into: &content) else { continue }
            var failure: StorageError?
            for case .persist(let ticket) in Self.script.steps where failure == nil {
                do throws(StorageError) { try storage.persist([ticket]) } catch { failure = error }
            }
            guard let failure else { continue }
            let operations = disk.operationCount
            let later = RaftDiskWrite(id: .init(800), hardState: HardState(term: Term(8)), snapshot: nil, entries: [])
            #expect(throws: failure) { try storage.persist([later]) }
            #expect(throws: failure) { try storage.compact(before: LogIndex(1)) }
            #expect(disk.operationCount == operations, "operation \(operation)")
        }
    }

    /// After a failed sync, the page cache may show data that never reached the disk. A restarted node must make the
    /// data that it read durable before it reports that data to anyone.
    @Test("fsync failure (Rebello et al. 2020): what a failed sync left in memory is not taken for durable")
    func pagesLeftByAFailedSyncAreRewritten() {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            for dropsPages in [false, true] {
                let disk = MemoryDisk()
                disk.fail(after: operation, dropsPages: dropsPages)
                let run = runScript(on: disk)
                disk.clearFaults()
                var restarted = StorageScript.Content()
                do throws(StorageError) { _ = try open(disk, into: &restarted) } catch {
                    Issue.record("operation \(operation), restart: \(error)")
                }
                #expect(isAcceptable(restarted, after: run), "operation \(operation)")
                disk.losePower(.nothingWritten, renamesPersisted: false)
                var reopened = StorageScript.Content()
                do throws(StorageError) { _ = try open(disk, into: &reopened) } catch {
                    Issue.record("operation \(operation), after the loss of power: \(error)")
                }
                #expect(reopened == restarted, "operation \(operation)")
            }
        }
    }

    /// A process dies, a new one recovers its unsynced data, and only then does the machine lose power.
    @Test func recoveredStateIsDurable() {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            let disk = MemoryDisk()
            disk.stop(after: operation)
            let run = runScript(on: disk)
            disk.clearFaults()
            var restarted = StorageScript.Content()
            do throws(StorageError) { _ = try open(disk, into: &restarted) } catch {
                Issue.record("operation \(operation), restart: \(error)")
            }
            #expect(isAcceptable(restarted, after: run), "operation \(operation)")
            disk.losePower(.nothingWritten, renamesPersisted: false)
            var reopened = StorageScript.Content()
            do throws(StorageError) { _ = try open(disk, into: &reopened) } catch {
                Issue.record("operation \(operation), after the loss of power: \(error)")
            }
            #expect(reopened == restarted, "operation \(operation)")
        }
    }

    @Test("disk full during snapshot but log purged (braft#461): the log stays until the snapshot is durable")
    func aFullDiskDuringASnapshotLosesNothing() throws {
        let disk = MemoryDisk()
        let before = runScript(on: disk)
        let expected = Self.script.contents[before.acknowledged]
        let snapshot = RaftSnapshot(
            index: try #require(expected.entries.last).index, term: Term(4),
            membership: Membership(voters: [NodeID(1), NodeID(2)]), state: [UInt8](repeating: 7, count: 3000))
        // Make each of the operations that save a snapshot fail with ENOSPC in turn.
        for operation in 0..<4 {
            let full = disk.copy()
            var content = StorageScript.Content()
            let storage = try open(full, into: &content)
            full.fail(after: operation, error: ENOSPC)
            let failure = #expect(throws: StorageError.self) { try storage.snapshots.save(snapshot) }
            #expect("\(failure!)".contains("No space left on device"))
            full.losePower(.nothingWritten, renamesPersisted: false)
            check(full, after: before, "full at operation \(operation)")
        }
    }

    @Test("suffix truncated front-to-back: after a crash the old suffix is there or the new one")
    func aReplacedSuffixIsTheOldOrTheNewOne() throws {
        func entries(_ range: ClosedRange<UInt64>, term: UInt64) -> [LogEntry] {
            range.map { LogEntry(term: Term(term), index: LogIndex($0), payload: .noop) }
        }
        let disk = MemoryDisk()
        var content = StorageScript.Content()
        var storage = try open(disk, into: &content)
        let first = RaftDiskWrite(id: .init(1), hardState: nil, snapshot: nil, entries: entries(1...30, term: 1))
        try storage.persist([first])
        let new = entries(1...4, term: 1) + entries(5...7, term: 2)
        for operations in 0...3 {
            for seed in UInt64(0)..<50 {
                let crashing = disk.copy()
                var storage = try open(crashing, into: &content)
                crashing.stop(after: operations)
                let replacing = RaftDiskWrite(
                    id: .init(2), hardState: nil, snapshot: nil, entries: entries(5...7, term: 2))
                let didPersist = (try? storage.persist([replacing])) != nil
                crashing.clearFaults()
                crashing.losePower(.random(RandomSource(seed: seed)))
                var found = StorageScript.Content()
                _ = try open(crashing, into: &found)
                #expect(found.entries == new || !didPersist && found.entries == first.entries)
            }
        }
    }

    @Test("applied index and state not atomic (etcd v3.5): both come from one file, before a crash and after it")
    func snapshotStateMatchesItsIndex() throws {
        let reference = MemoryDisk()
        _ = runScript(on: reference)
        for operation in 0..<reference.operationCount {
            for seed in UInt64(0)..<4 {
                let disk = MemoryDisk()
                disk.stop(after: operation)
                _ = runScript(on: disk)
                disk.clearFaults()
                disk.losePower(.random(RandomSource(seed: seed)))
                var content = StorageScript.Content()
                _ = try open(disk, into: &content)
                guard let snapshot = content.snapshot else { continue }
                #expect(snapshot.state.allSatisfy { $0 == UInt8(snapshot.index.number) })
                #expect(content.entries.first.map { $0.index == snapshot.index.next } ?? true)
            }
        }
    }

    @Test("a batch with sectors of zeros is not taken for a torn write when a bit of it is flipped")
    func legitimateZeroSectorsAreNotMistakenForATornWrite() throws {
        let disk = MemoryDisk()
        var content = StorageScript.Content()
        var storage = try open(disk, into: &content)
        let zeros = [UInt8](repeating: 0, count: 1600)
        let id = ProposalID(node: NodeID(1), boot: 1, sequence: 1)
        let entry = LogEntry(term: Term(1), index: LogIndex(1), payload: .command(id, zeros))
        try storage.persist([RaftDiskWrite(id: .init(1), hardState: nil, snapshot: nil, entries: [entry])])
        let path = try #require(disk.paths.last { $0.hasSuffix(".wal") })
        let lastNonzero = try #require(disk.files[path]?.lastIndex { $0 != 0 })
        for offset in lastNonzero - 1500...lastNonzero {
            let damaged = disk.copy()
            damaged.flip(bit: 3, ofByte: offset, in: path)
            var found = StorageScript.Content()
            // Opening may succeed, because the padding between the last record and the trailer carries no data.
            let opens = (try? open(damaged, into: &found)) != nil
            #expect(!opens || found.entries == [entry], "byte \(offset)")
        }
    }

    @Test("corruption on a minority (Jepsen NATS 2.12.1): a flipped bit is found, or harmless")
    func flippedBitIsDetectedOrHarmless() {
        let disk = MemoryDisk()
        let run = runScript(on: disk)
        var refused = 0
        for (path, bytes) in disk.files.sorted(by: { $0.key < $1.key }) {
            for offset in bytes.indices {
                let damaged = disk.copy()
                damaged.flip(bit: offset % 8, ofByte: offset, in: path)
                var content = StorageScript.Content()
                do throws(StorageError) {
                    _ = try open(damaged, into: &content)
                    #expect(content == Self.script.contents[run.acknowledged], "\(path) byte \(offset)")
                } catch {
                    refused += 1
                    guard case .damaged(let file, _, _) = error else {
                        Issue.record("\(path) byte \(offset): \(error)")
                        continue
                    }
                    #expect(file.hasPrefix("/data/"), "\(path) byte \(offset): \(error)")
                }
            }
        }
        #expect(refused > 1000)
    }

    @Test("newest log segment lost unnoticed: every missing file is noticed")
    func missingFileIsDetected() {
        let disk = MemoryDisk()
        _ = runScript(on: disk)
        for path in disk.paths where path != Self.commitFile {
            let damaged = disk.copy()
            damaged.loseFile(path)
            var content = StorageScript.Content()
            #expect(throws: StorageError.self, "\(path)") { _ = try open(damaged, into: &content) }
        }
    }

    @Test func aCommitIndexThatIsDamagedOrMissingIsUnknown() throws {
        func commit(on disk: MemoryDisk, writing position: LogPosition? = nil) throws -> LogPosition? {
            var recovered = NodeStorage<MemoryDisk>.Recovered()
            var storage = try NodeStorage.open("/data", disk: disk, owner: Self.owner, into: &recovered)
            try storage.persist([
                RaftDiskWrite(id: .init(1), hardState: nil, snapshot: nil, entries: [], commit: position)
            ])
            return recovered.commit
        }
        let (disk, position) = (MemoryDisk(), LogPosition(term: Term(2), index: LogIndex(7)))
        _ = runScript(on: disk)
        #expect(try commit(on: disk, writing: position) == .zero)
        #expect(try commit(on: disk) == position)
        for byte in 0..<disk.size(of: Self.commitFile) {
            let damaged = disk.copy()
            damaged.flip(bit: byte % 8, ofByte: byte, in: Self.commitFile)
            #expect(try commit(on: damaged) == nil)
        }
        disk.loseFile(Self.commitFile)
        #expect(try commit(on: disk) == nil)
    }
}
