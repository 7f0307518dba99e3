import Posix
import Raft
import Simulation
import Testing

/// Tests crashes at every disk operation of a restore from a snapshot and of `force-new-cluster`. Afterwards, the data
/// directory must be complete, unchanged, or refused at startup.
struct NewClusterTests {
    private typealias Storage = NodeStorage<MemoryDisk>

    private static let owner = Storage.Owner(
        cluster: "test", node: NodeID(2), newIncarnation: 0x1234_5678_9abc_def0, created: "now")
    private static let snapshot = RaftSnapshot(
        index: LogIndex(40), term: Term(7), membership: Membership(voters: [NodeID(1), NodeID(2), NodeID(3)]),
        state: [UInt8](repeating: 7, count: 3000))
    private static let incarnation = ClusterIncarnation(number: 0x5f3a)

    private func open(_ disk: MemoryDisk, into recovered: inout Storage.Recovered) throws(StorageError) -> Storage {
        try Storage.open("/data", disk: disk, owner: Self.owner, into: &recovered)
    }

    private func recovered(_ disk: MemoryDisk) throws(StorageError) -> Storage.Recovered {
        var recovered = Storage.Recovered()
        _ = try open(disk, into: &recovered)
        return recovered
    }

    /// Returns every state in which a crash at any operation of `body` can leave `disk`.
    private func crashedDisks(of disk: MemoryDisk, _ body: (MemoryDisk) throws -> Void) throws -> [MemoryDisk] {
        let completed = disk.copy()
        let before = completed.operationCount
        try body(completed)
        var results: [MemoryDisk] = []
        for operation in 0...(completed.operationCount - before) {
            let stopped = disk.copy()
            stopped.stop(after: operation)
            try? body(stopped)
            for tornWrite in [MemoryDisk.TornWrite.nothingWritten, .everythingWritten] {
                for renamesPersisted in [false, true] {
                    let crashed = stopped.copy()
                    crashed.losePower(tornWrite, renamesPersisted: renamesPersisted)
                    results.append(crashed)
                }
            }
        }
        return results
    }

    private func restore(_ disk: MemoryDisk) throws(StorageError) {
        try Storage.restore(
            Self.snapshot, in: "/data", disk: disk, owner: Self.owner, cluster: Self.incarnation)
    }

    @Test func interruptedRestoreIsCompleteRefusedOrEmpty() throws {
        let disks = try crashedDisks(of: MemoryDisk(), restore)
        var completeCount = 0
        for disk in disks {
            do throws(StorageError) {
                let found = try recovered(disk)
                // The node starts empty, in the original incarnation, so restored nodes do not talk to it.
                if found.snapshot == nil {
                    #expect(found.peers.cluster == nil && found.hardState == HardState())
                    continue
                }
                #expect(found.snapshot == Self.snapshot)
                #expect(found.hardState == HardState(term: Term(7)) && found.entries.isEmpty)
                #expect(found.peers.cluster == Self.incarnation)
                completeCount += 1
            } catch {
                guard case .mismatch(_, let problem) = error else {
                    Issue.record("\(error)")
                    continue
                }
                #expect(problem.contains("no file 'identity'"))
            }
        }
        #expect(completeCount > 0)
    }

    @Test func onlyAnEmptyDirectoryIsRestored() throws {
        let disk = MemoryDisk()
        try restore(disk)
        #expect(throws: StorageError.self) { try restore(disk) }
    }

    @Test func forceNewClusterWritesTheIncarnationFirstAndKeepsAllEntries() throws {
        let disk = MemoryDisk()
        var start = Storage.Recovered()
        var storage = try open(disk, into: &start)
        let entries = (1...3).map { LogEntry(term: Term(4), index: LogIndex($0), payload: .noop) }
        try storage.persist([
            RaftDiskWrite(
                id: .init(1), hardState: HardState(term: Term(5), vote: NodeID(3)), snapshot: nil, entries: entries)
        ])
        let forceNewCluster = { (disk: MemoryDisk) throws in
            var found = Storage.Recovered()
            var storage = try open(disk, into: &found)
            try storage.forceNewCluster(after: found, running: [[1], [2]], boot: 9, cluster: Self.incarnation)
        }
        var outcomes: Set<Int> = []
        for disk in try crashedDisks(of: disk, forceNewCluster) {
            let found = try recovered(disk)
            outcomes.insert(found.entries.count)
            #expect(Array(found.entries.prefix(3)) == entries)
            if found.entries.count == 3 { continue }
            #expect(found.peers.cluster == Self.incarnation)
            #expect(found.hardState == HardState(term: Term(6)))
            #expect(found.entries.map(\.index.number) == [1, 2, 3, 4, 5, 6])
            #expect(found.entries.last?.payload == .membership(Membership(voters: [NodeID(2)])))
        }
        #expect(outcomes == [3, 6])
    }

    @Test func interruptedForceWithAnotherStateKeepsOneOfTheTwo() throws {
        let disk = MemoryDisk()
        try restore(disk)
        let forceNewCluster = { (disk: MemoryDisk) throws in
            var found = Storage.Recovered()
            var storage = try open(disk, into: &found)
            try storage.forceNewCluster(after: found, from: [42], running: [[1]], boot: 9, cluster: Self.incarnation)
        }
        var states: Set<[UInt8]?> = []
        for disk in try crashedDisks(of: disk, forceNewCluster) {
            let found = try recovered(disk)
            states.insert(found.snapshot?.state)
            if found.snapshot == Self.snapshot {
                #expect(found.entries.isEmpty)
            } else {
                #expect(found.snapshot?.membership == Membership(voters: [NodeID(2)]))
            }
        }
        #expect(states == [Self.snapshot.state, [42]])
    }

    @Test func incarnationDependsOnTokenStateAndMembers() {
        let nodes = [NodeID(1), NodeID(2)]
        let one = ClusterIncarnation(token: "a", stateChecksum: 1, members: nodes)
        #expect(one == ClusterIncarnation(token: "a", stateChecksum: 1, members: nodes.reversed()))
        #expect(one != ClusterIncarnation(token: "b", stateChecksum: 1, members: nodes))
        #expect(one != ClusterIncarnation(token: "a", stateChecksum: 2, members: nodes))
        #expect(one != ClusterIncarnation(token: "a", stateChecksum: 1, members: [NodeID(1)]))
        #expect(ClusterIncarnation(one.description) == one)
    }

    @Test(arguments: [
        ("web", "web", true), ("web", "app", false), ("web@5f", "web@5f", true), ("web@5f", "web", false),
        ("web@5f", "web@60", false), ("web@?", "web@5f", true), ("web", "web@?", true), ("web@?", "app@5f", false),
        ("web@0", "web@5f", false), ("web@05f", "web@5f", false), ("web@", "web", false),
    ])
    func qualifiedNameCompatibilityIsSymmetric(one: String, other: String, isCompatible: Bool) {
        #expect(ClusterNameAndIncarnation(one).isCompatible(with: ClusterNameAndIncarnation(other)) == isCompatible)
        #expect(ClusterNameAndIncarnation(other).isCompatible(with: ClusterNameAndIncarnation(one)) == isCompatible)
        #expect(ClusterNameAndIncarnation(one).description == one)
    }
}
