import Model
import Posix
import State
import Testing

@Suite struct PartStateTests {
    private let time = WallTime(millisecondsSince1970: 0)

    private func main(_ source: String) -> ConfigurationChange {
        ConfigurationChange(
            source: source, backends: [], virtualAddresses: [], expectedRevision: nil, author: "a", at: time)
    }

    private func change(_ name: String, _ source: String?, in state: ClusterState) -> ClusterStateCommand {
        let backend = BackendKey(upstream: "\(name)/app", address: SocketAddress("10.0.0.1:80")!)
        return .applyFiles(
            ConfigurationFilesChange(
                main: nil, parts: [.init(name: name, source: source)], backends: source == nil ? [] : [backend],
                expectedRevision: state.revision, author: "a", message: "m", at: time))
    }

    @Test func partsHaveTheirOwnBoundedHistoryAndBackends() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.third, author: "a", at: time))
        _ = state.apply(.applyConfiguration(main("m")))
        let stale = change("late", "x", in: state)
        #expect(try ClusterStateCommand(decoding: stale.encoded()) == stale)
        _ = state.apply(change("quiet", "q", in: state))
        for number in 0..<30 { _ = state.apply(change("busy", "\(number)", in: state)) }
        let before = state
        _ = state.apply(stale)
        _ = state.apply(.applyConfiguration(main("not validated against the parts")))
        #expect(state == before)
        _ = state.apply(change("busy", nil, in: state))
        #expect(state.sources == ["main": "m", "quiet": "q"] && state.backends.keys.map(\.upstream) == ["quiet/app"])
        #expect(state.versions(of: "busy").count == ClusterState.Limit.history + 1)
        #expect(state.sources(at: ConfigurationRevision(5), of: nil) == nil)
        #expect(state.sources(at: ConfigurationRevision(5), of: "quiet") == ["quiet": "q"])
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func backendsOutsideTheGrantAreLeftOut() throws {
        var state = ClusterState()
        for (id, address) in [("in", "10.1.0.1:80"), ("out", "10.2.0.1:80")] {
            let registration = BackendRegistration(address: SocketAddress(address)!, weight: 1, timeToLiveSeconds: 60)
            _ = state.apply(
                .register(.init(key: .init(upstream: "p/app", id: id), registration: registration, at: time)))
        }
        var upstream = Upstream(name: "p/app", backends: [])
        upstream.grantedNetworks = [IPNetwork(IPAddress("10.1.0.0")!, prefixLength: 16)!]
        let configuration = GatewayConfiguration(listeners: [], routes: [], upstreams: [upstream])
        let sources = [BackendSource.registrations(state.registrations)]
        var refused: [String] = []
        let merged = configuration.merged(with: sources) { refused.append($0.key.description) }
        #expect(merged.backendKeys.map(\.description) == ["p/app 10.1.0.1:80"])
        #expect(refused == ["p/app 10.2.0.1:80"])
    }
}
