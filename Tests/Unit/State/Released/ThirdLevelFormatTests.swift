import Posix
import Raft
import State
import Testing

/// Checks the formats that version 0.2.0 introduced, byte for byte.
@Suite struct ThirdLevelFormatTests {
    @Test func encodesRaiseLevelCommandAndResultingState() throws {
        let command = ClusterStateCommand.raiseLevel(.third, author: "a", at: WallTime(millisecondsSince1970: 7))
        #expect(command.encoded() == [5, 18, 3, 1, 0, 0, 0, 97, 7, 0, 0, 0, 0, 0, 0, 0])
        var state = ClusterState()
        _ = state.apply(command)
        let journal: [UInt8] =
            [2, 0, 0, 0, 0, 0, 0, 0] + [1, 0, 0, 0] + [1, 0, 0, 0, 0, 0, 0, 0] + [7, 0, 0, 0, 0, 0, 0, 0]
        let event: [UInt8] = [21, 3, 1, 0, 0, 0, 97]
        let sample = [[9], [UInt8](repeating: 0, count: 23), journal, event, [UInt8](repeating: 0, count: 40)]
        #expect(state.encoded() == Array(sample.joined()))
        #expect(try ClusterState(decoding: Array(sample.joined())) == state)
    }

    @Test func readsCommitIndexFile() throws {
        let directory = try ReleasedFiles.unpack("cluster.tar.xz")
        defer { _ = try? ChildProcess("/bin/rm", ["-r", directory]).wait() }
        func commit() throws -> LogPosition? {
            var recovered = NodeStorage<PosixFileSystem>.Recovered()
            _ = try NodeStorage.open(
                "\(directory)/data/gw1", disk: PosixFileSystem(),
                owner: .init(cluster: "three-node", node: NodeID(1), newIncarnation: 1, created: "now"),
                into: &recovered)
            return recovered.commit
        }
        #expect(try commit() == nil)
        let sample: [UInt8] = [1, 2, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 70, 107, 250, 111]
        try replaceFile("\(directory)/data/gw1/wal/commit.tmp", with: sample)
        #expect(try commit() == LogPosition(term: Term(2), index: LogIndex(9)))
    }
}
