import Glibc
import Posix
import Raft
import Simulation
import Testing

@Suite struct StartHistoryTests {
    private func recordStart(_ mark: UInt64, on disk: MemoryDisk, isUpgrade: Bool = false) throws -> NodeStartHistory {
        var syncs = PendingSyncs<MemoryDisk>()
        return try NodeStartHistory.recordStart(mark, isUpgrade: isUpgrade, in: "/data", disk, sharing: &syncs)
    }

    @Test func everyStartIsPersistedAndRecognized() throws {
        let disk = MemoryDisk()
        let first = try #require(recordStart(5, on: disk).newest)
        let copy = disk.copy()
        let second = try #require(recordStart(6, on: disk).newest)
        disk.losePower(.nothingWritten)
        let third = try recordStart(7, on: disk)
        #expect(third.marks == [5, 6, 7])
        #expect(third.contains(first) && third.contains(second))
        // The copy never contains the second start, however often it is started itself.
        _ = try recordStart(8, on: copy)
        let other = try recordStart(9, on: copy)
        #expect(other.contains(first) && !other.contains(second))
    }

    @Test func upgradeDoesNotCountAsANewStart() throws {
        let disk = MemoryDisk()
        let before = try recordStart(5, on: disk)
        #expect(try recordStart(6, on: disk, isUpgrade: true) == before)
        // The previous process was a release that does not record starts.
        #expect(try recordStart(6, on: MemoryDisk(), isUpgrade: true).marks == [6])
    }

    @Test func startsOlderThanTheHistoryAreTrusted() throws {
        let disk = MemoryDisk()
        let first = try #require(recordStart(1, on: disk).newest)
        var history = NodeStartHistory()
        for mark in 2...UInt64(NodeStartHistory.maxMarks + 5) { history = try recordStart(mark, on: disk) }
        #expect(
            history.marks.count == NodeStartHistory.maxMarks && history.count == UInt64(NodeStartHistory.maxMarks + 5))
        #expect(history.contains(first) && history.contains(.init(number: 1, mark: 999)))
        #expect(!history.contains(.init(number: history.count, mark: 999)))
        #expect(!history.contains(.init(number: history.count + 1, mark: 1)))
        let message = NodeStartHistoryMessage(history: history, last: LogIndex(7), timing: LeaseTiming(.lan))
        #expect(try NodeStartHistoryMessage(message.encoded()) == message)
        #expect(try NodeStartHistoryMessage([5, 1]) == nil)
    }

    @Test func peerStartsArePersistedAndDetectRollbacks() throws {
        let disk = MemoryDisk()
        let owner = NodeStorage<MemoryDisk>.Owner(cluster: "test", node: NodeID(1), newIncarnation: 7, created: "now")
        var recovered = NodeStorage<MemoryDisk>.Recovered()
        var storage = try NodeStorage.open("/data", disk: disk, owner: owner, into: &recovered)
        #expect(try PeerStartHistoryFile.load(from: "/data", disk) == PeerStartHistoryFile())
        var peerStarts = PeerStartHistoryFile()
        func admits(incarnation: UInt64 = 8, marks: [UInt64] = [3, 4], last: UInt64 = 9) -> Bool {
            let message = NodeStartHistoryMessage(
                history: NodeStartHistory(marks: marks), last: LogIndex(last), timing: LeaseTiming(.lan))
            return peerStarts.register(NodeID(2), incarnation: incarnation, message)
        }
        #expect(admits() && admits())
        peerStarts.recordCommit(NodeID(2), through: LogIndex(9))
        try storage.save(peerStarts)
        #expect(try PeerStartHistoryFile.load(from: "/data", disk) == peerStarts)
        #expect(!admits(last: 8) && !admits(marks: [3, 5]))
        #expect(admits(marks: [3, 4, 5]) && peerStarts.nodes[NodeID(2)]?.start == .init(number: 3, mark: 5))
        // A different incarnation of the data directory is not a rollback. `PeerIncarnationFile` detects that case.
        #expect(admits(incarnation: 9, marks: [1], last: 0))
    }

    @Test func peerRegistrySaveIsDeferredWhileTheDiskIsFull() throws {
        let disk = MemoryDisk()
        let owner = NodeStorage<MemoryDisk>.Owner(cluster: "test", node: NodeID(1), newIncarnation: 7, created: "now")
        var recovered = NodeStorage<MemoryDisk>.Recovered()
        var storage = try NodeStorage.open("/data", disk: disk, owner: owner, into: &recovered)
        disk.fail(after: 0, error: ENOSPC)
        try storage.save(PeerIncarnationFile([NodeID(2): 5]))
        #expect(!disk.paths.contains("/data/peers"))
        let ticket = RaftDiskWrite(id: .init(1), hardState: HardState(term: Term(3)), snapshot: nil, entries: [])
        try storage.persist([ticket])
        try storage.flushUnsavedFiles()
        var reopened = NodeStorage<MemoryDisk>.Recovered()
        _ = try NodeStorage.open("/data", disk: disk, owner: owner, into: &reopened)
        #expect(reopened.peers == PeerIncarnationFile([NodeID(2): 5]) && reopened.hardState.term == Term(3))
    }
}
