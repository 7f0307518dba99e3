import Glibc
import Posix
import Raft
import Simulation
import Testing

@Suite struct StartHistoryTests {
    private func begin(_ mark: UInt64, on disk: MemoryDisk, isUpgrade: Bool = false) throws -> StartHistory {
        try StartHistory.begin(mark, isUpgrade: isUpgrade, in: "/data", disk)
    }

    @Test func eachStartIsKeptAndKnownAgain() throws {
        let disk = MemoryDisk()
        let first = try #require(begin(5, on: disk).newest)
        let copy = disk.copy()
        let second = try #require(begin(6, on: disk).newest)
        disk.losePower(.nothingWritten)
        let third = try begin(7, on: disk)
        #expect(third.marks == [5, 6, 7])
        #expect(third.has(first) && third.has(second))
        // The copy never contains the second start, however often it is started itself.
        _ = try begin(8, on: copy)
        let other = try begin(9, on: copy)
        #expect(other.has(first) && !other.has(second))
    }

    @Test func aProcessThatTakesOverGoesOnWithTheStart() throws {
        let disk = MemoryDisk()
        let before = try begin(5, on: disk)
        #expect(try begin(6, on: disk, isUpgrade: true) == before)
        // The previous process was a release that does not record starts.
        #expect(try begin(6, on: MemoryDisk(), isUpgrade: true).marks == [6])
    }

    @Test func startsOfLongAgoAreBelieved() throws {
        let disk = MemoryDisk()
        let first = try #require(begin(1, on: disk).newest)
        var history = StartHistory()
        for mark in 2...UInt64(StartHistory.limit + 5) { history = try begin(mark, on: disk) }
        #expect(history.marks.count == StartHistory.limit && history.count == UInt64(StartHistory.limit + 5))
        #expect(history.has(first) && history.has(.init(number: 1, mark: 999)))
        #expect(!history.has(.init(number: history.count, mark: 999)))
        #expect(!history.has(.init(number: history.count + 1, mark: 1)))
        let claim = StartHistoryMessage(history: history, last: LogIndex(7))
        #expect(try StartHistoryMessage(claim.encoded()) == claim)
        #expect(try StartHistoryMessage([5, 1]) == nil)
    }

    @Test func whatIsRememberedOfPeersIsReadAgain() throws {
        let disk = MemoryDisk()
        let owner = NodeStorage<MemoryDisk>.Owner(cluster: "test", node: NodeID(1), newIncarnation: 7, created: "now")
        var recovered = NodeStorage<MemoryDisk>.Recovered()
        var storage = try NodeStorage.open("/data", disk: disk, owner: owner, into: &recovered)
        #expect(try PeerStartRegistry.load(from: "/data", disk) == PeerStartRegistry())
        var memory = PeerStartRegistry()
        let claim = StartHistoryMessage(history: StartHistory(marks: [3, 4]), last: LogIndex(9))
        #expect(memory.meet(NodeID(2), incarnation: 8, claim) == .news)
        #expect(memory.meet(NodeID(2), incarnation: 8, claim) == .known)
        let isNews = memory.note(NodeID(2), holds: LogIndex(9))
        #expect(isNews)
        try storage.save(memory)
        #expect(try PeerStartRegistry.load(from: "/data", disk) == memory)
        #expect(
            memory.meet(NodeID(2), incarnation: 8, StartHistoryMessage(history: claim.history, last: LogIndex(8))) == .setBack)
        // A different incarnation of the data directory is not a rollback. `PeerRegistry` detects that case.
        #expect(
            memory.meet(NodeID(2), incarnation: 9, StartHistoryMessage(history: StartHistory(marks: [1]), last: .zero)) == .news)
    }

    @Test func whatIsKnownOfPeersWaitsForRoom() throws {
        let disk = MemoryDisk()
        let owner = NodeStorage<MemoryDisk>.Owner(cluster: "test", node: NodeID(1), newIncarnation: 7, created: "now")
        var recovered = NodeStorage<MemoryDisk>.Recovered()
        var storage = try NodeStorage.open("/data", disk: disk, owner: owner, into: &recovered)
        disk.fail(after: 0, error: ENOSPC)
        try storage.save(PeerRegistry([NodeID(2): 5]))
        #expect(!disk.paths.contains("/data/peers"))
        let ticket = WriteTicket(id: .init(1), hardState: HardState(term: Term(3)), snapshot: nil, entries: [])
        try storage.persist([ticket])
        try storage.saveUnsaved()
        var again = NodeStorage<MemoryDisk>.Recovered()
        _ = try NodeStorage.open("/data", disk: disk, owner: owner, into: &again)
        #expect(again.peers == PeerRegistry([NodeID(2): 5]) && again.hardState.term == Term(3))
    }
}
