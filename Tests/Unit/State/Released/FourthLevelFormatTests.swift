import Posix
import State
import Testing

/// Checks the formats that version 0.3.0 introduced.
@Suite struct FourthLevelFormatTests {
    @Test func encodesRaiseLevelCommandAndResultingState() throws {
        let command = ClusterStateCommand.raiseLevel(.fourth, author: "a", at: WallTime(millisecondsSince1970: 7))
        #expect(command.encoded() == [6, 18, 4, 1, 0, 0, 0, 97, 7, 0, 0, 0, 0, 0, 0, 0])
        var state = ClusterState()
        _ = state.apply(try ClusterStateCommand(decoding: command.encoded()))
        #expect(state.encoded().first == 10)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }
}
