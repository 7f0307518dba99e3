import Configuration
import Model
import Posix
import State
import Testing

/// Tests the replicated secret for sticky sessions.
@Suite struct StickySecretTests {
    private let time = WallTime(millisecondsSince1970: 1)

    @Test func firstSecretWins() throws {
        var state = ClusterState()
        #expect(state.apply(.raiseLevel(.second, author: "a", at: time)) == .applied)
        #expect(state.apply(.setStickySecret("first", at: time)) == .applied)
        #expect(state.apply(.setStickySecret("second", at: time)) == .unchanged)
        #expect(state.stickySecret == "first")
        #expect(try ClusterState(decoding: state.encoded()) == state)
        let command = ClusterStateCommand.setStickySecret("first", at: time)
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        #expect(command.requiredLevel == .second)
    }

    @Test func snapshotFormatIsUnchangedWithoutSecret() throws {
        var state = ClusterState()
        #expect(state.apply(.raiseLevel(.second, author: "a", at: time)) == .applied)
        let before = state.encoded()
        #expect(try ClusterState(decoding: before).stickySecret == nil)
        #expect(state.apply(.setStickySecret("first", at: time)) == .applied)
        #expect(state.encoded().starts(with: before) && state.encoded().count == before.count + 4 + 5)
    }

    @Test func appliesOnlyToUpstreamsWithoutOwnSecret() throws {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [], upstreams: [
                { name: "a", backends: [], sticky: true }, { name: "b", backends: [], sticky: { cookie: "c" } },
                { name: "d", backends: [], sticky: { secret: "sixteen letters or more" } },
                { name: "e", backends: [], sticky: false } ] }
            """
        let configuration = try GatewayConfiguration.read(Array(text.utf8), file: "g")
        #expect(configuration.upstreams.map { $0.sticky?.secret } == [nil, nil, "sixteen letters or more", nil])
        let serving = configuration.applying(stickySecret: "ours")
        #expect(serving.upstreams.map { $0.sticky?.secret } == ["ours", "ours", "sixteen letters or more", nil])
        #expect(serving.upstreams[1].sticky?.cookie == "c")
    }
}
