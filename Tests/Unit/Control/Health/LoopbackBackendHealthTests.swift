import Configuration
import Control
import Model
import Posix
import Raft
import State
import Testing

private let time = WallTime(millisecondsSince1970: 0)
private let up = HealthVerdict(.up, reason: "status 200")
private let down = HealthVerdict(.down, reason: "status 503")

/// Three nodes, of which only the leader finds the selected backend up. All find a second backend up.
private struct Cluster {
    let configuration: GatewayConfiguration
    let key: BackendKey
    var state = ClusterState()

    init(backend: String, nodes host: String) throws {
        let text = """
            { listeners: [{ name: "db", port: 80, forwardTo: "db" }],
              upstreams: [{ name: "db", backends: ["\(backend):3000", "10.0.1.9:3000"], algorithm: "failover" }] }
            """
        configuration = try GatewayConfiguration.read(Array(text.utf8), file: "test")
        let keys = configuration.upstreams[0].backends.map { BackendKey(upstream: "db", address: $0.address) }
        key = keys[0]
        let change = ConfigurationChange(
            source: text, configuration: configuration, expectedRevision: nil, author: "eva", at: time)
        _ = state.apply(.raiseLevel(.third, author: "eva", at: time))
        _ = state.apply(.applyConfiguration(change))
        _ = state.apply(.leaderElected(LeaderRecord(node: NodeID(1), term: Term(1), at: time)))
        _ = state.apply(.selectBackend(.manual(key, author: "eva", at: time)))
        for node: UInt64 in 1...3 {
            let member = MemberRecord(
                id: NodeID(node), name: "gw\(node)", raft: "\(host):\(node)", admin: "", version: "")
            _ = state.apply(.describeMember(member, at: time))
            let changes = [HealthReportChange.Change(key, node == 1 ? up : down), .init(keys[1], up)]
            _ = state.apply(.reportHealth(HealthReportChange(node: NodeID(node), changes: changes, at: time)))
        }
    }

    /// Returns whether a node with this verdict sends clients to the backend, and whether it keeps their tunnels.
    func uses(_ verdict: HealthVerdict) -> [Bool] {
        let standings = BackendStandings(
            configuration, state.backends, own: [key: verdict], isLogCurrent: true, selected: state.selectedBackends,
            locality: state.backendLocality)
        var closing = TunnelClosingSchedule()
        closing.update(configuration, standings, at: .zero)
        return [standings.usable.contains(key), closing.takeChanges(at: .zero)[key] == nil]
    }

    var keepsSelection: Bool {
        var selector = FailoverSelector()
        selector.adopt(configuration)
        return selector.replacements(in: state, isLeader: true).isEmpty
    }

    var summary: HealthVerdict? { state.backends[key]?.summaryVerdict(on: key, state.backendLocality) }
}

@Suite struct LoopbackBackendHealthTests {
    @Test(arguments: ["127.0.0.1", "127.8.9.10", "[::1]"]) func eachMachineFollowsItsOwnVerdict(backend: String) throws
    {
        let cluster = try Cluster(backend: backend, nodes: "10.0.0.1")
        #expect(cluster.uses(up) == [true, true] && cluster.uses(down) == [false, false])
        #expect(cluster.keepsSelection && cluster.summary == up)
    }

    @Test(arguments: [("10.0.1.1", "10.0.0.1"), ("127.0.0.1", "127.0.0.1"), ("127.0.0.1", "localhost")])
    func theMajorityDecidesOnASharedBackend(backend: String, nodes: String) throws {
        let cluster = try Cluster(backend: backend, nodes: nodes)
        #expect(cluster.uses(up) == [false, false])
        #expect(!cluster.keepsSelection && cluster.summary == down)
    }

    @Test func commandsApplyAsInReleasedVersions() throws {
        var cluster = try Cluster(backend: "127.0.0.1", nodes: "10.0.0.1")
        let outcome = cluster.state.apply(.selectBackend(.manual(cluster.key, author: "eva", at: time)))
        #expect(outcome == .refused(.unusableBackend(cluster.key, state: "down (status 503)")))
    }
}
