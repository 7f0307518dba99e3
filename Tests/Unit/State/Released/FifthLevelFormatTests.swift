import Model
import Posix
import Raft
import State
import Testing

/// Checks the formats that version 0.4.0 introduced.
@Suite struct FifthLevelFormatTests {
    @Test func encodesRaiseLevelCommandAndResultingState() throws {
        let command = ClusterStateCommand.raiseLevel(.fifth, author: "a", at: WallTime(millisecondsSince1970: 7))
        #expect(command.encoded() == [7, 18, 5, 1, 0, 0, 0, 97, 7, 0, 0, 0, 0, 0, 0, 0])
        var state = ClusterState()
        _ = state.apply(try ClusterStateCommand(decoding: command.encoded()))
        #expect(state.encoded().first == 11)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func recordsACrashOnceAndOnlyFromThisLevel() throws {
        let time = WallTime(millisecondsSince1970: 7)
        let command = ClusterStateCommand.recordCrash(NodeCrash(node: NodeID(2), summary: "a", at: time))
        #expect(command.encoded() == [7, 180, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 97, 7, 0, 0, 0, 0, 0, 0, 0])
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        var state = ClusterState()
        #expect(state.apply(command) == .unchanged)
        _ = state.apply(.raiseLevel(.fifth, author: "a", at: time))
        #expect(state.apply(command) == .applied)
        #expect(state.apply(command) == .unchanged)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }
}
