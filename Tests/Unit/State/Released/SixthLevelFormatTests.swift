import Model
import Posix
import State
import TLS
import Testing

/// Checks the formats that version 0.5.0 introduced.
@Suite struct SixthLevelFormatTests {
    @Test(arguments: [
        (AdminGrant.role(.preview), [1, 7, 0, 0, 0] + Array("preview".utf8)),
        (AdminGrant.previewedParts(["a"]), [UInt8]([4, 1, 0, 0, 0, 1, 0, 0, 0, 97])),
    ])
    func storesAPreviewTokenOnlyFromThisLevel(grant: AdminGrant, bytes: [UInt8]) throws {
        let time = WallTime(millisecondsSince1970: 7)
        let token = NamedAdminToken(name: "t", grant: grant, key: StoredAPIKey(.random(), at: time), expiresAt: nil)
        let command = ClusterStateCommand.changeAdminToken(AdminTokenChange(.create(token), author: "a", at: time))
        #expect(command.encoded().starts(with: [8, 60, 1, 1, 0, 0, 0, 116] + bytes))
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.fifth, author: "a", at: time))
        #expect(state.apply(command) == .refused(.belowLevel))
        _ = state.apply(.raiseLevel(.sixth, author: "a", at: time))
        #expect(state.apply(command) == .applied)
        #expect(state.encoded().first == 12)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }
}
