import Model
import Posix
import Raft
import State
import Testing

@Suite struct UnixBackendStateTests {
    private let key = BackendKey(upstream: "app", address: BackendAddress("unix:/a")!)
    private let tcp = BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!)
    private let time = WallTime(millisecondsSince1970: 7)

    private var commands: [ClusterStateCommand] {
        let down = HealthVerdict(.down, reason: "missing")
        return [
            .applyConfiguration(
                ConfigurationChange(
                    source: "{}", backends: [tcp, key], virtualAddresses: [], expectedRevision: nil, author: "a",
                    at: time)),
            .setBackendMode(BackendModeChange(backend: key, mode: .draining, author: "a", at: time)),
            .reportHealth(
                HealthReportChange(node: NodeID(1), changes: [.init(tcp, down), .init(key, down)], at: time)),
        ]
    }

    @Test func commandsWithSocketsUseTheThirdLevel() throws {
        for command in commands {
            #expect(command.requiredLevel == .third)
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        }
        let start: [UInt8] = [5, 2, 3, 0, 0, 0] + Array("app".utf8) + [1, 7, 0, 0, 0] + Array("unix:/a".utf8)
        #expect(commands[1].encoded().starts(with: start))
    }

    @Test(arguments: FeatureLevel.allCases)
    func snapshotsHaveSocketsOnlyFromTheThirdLevel(level: FeatureLevel) throws {
        var state = ClusterState()
        for command in [.raiseLevel(level, author: "a", at: time)] + commands { _ = state.apply(command) }
        #expect(state.backends[key]?.mode == (level >= .third ? .draining : nil))
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func refusesAnInvalidPath() {
        let bytes = commands[1].encoded().map { $0 == UInt8(ascii: "/") ? UInt8(ascii: "@") : $0 }
        #expect(throws: BinaryDecodingError.self) { try ClusterStateCommand(decoding: bytes) }
    }
}
