import Control
import Model
import Posix
import Raft
import State
import Testing
import Waiting

@testable import GatewayTestKit

@Suite struct UnixBackendHealthTests {
    private let directory: SocketDirectory

    init() throws { directory = try SocketDirectory() }

    private func configuration(_ names: [String]) -> GatewayConfiguration {
        var configuration = TestGateway.configuration([])
        configuration.upstreams[0].backends = names.map { Backend(socket: directory.socket($0)) }
        configuration.upstreams[0].health = HealthCheck(
            probe: .http(HealthCheck.HTTPProbe()), interval: .milliseconds(50), timeout: .seconds(20))
        return configuration
    }

    @Test func probesSocketsAsLocalhostUnderThePolicy() throws {
        for name in ["app", "admin"] {
            try directory.listen(name).serve { socket in
                if try socket.readMessage()["Host"] == "localhost" { try socket.respond("") }
            }
        }
        try directory.listen("full", backlog: 0)
        _ = try UnixSocketPolicy.unrestricted.connect(to: directory["full"])
        let configuration = configuration(["app", "admin", "full"])
        let results = try Mailbox<EvaluatedProbeResult>(capacity: 64)
        let prober = try HealthProber(seed: 1) { results.post($0) }
        defer { prober.stop() }
        prober.setTargets(configuration.probeTargets(socketPolicy: UnixSocketPolicy(forbidden: [directory["admin"]])))
        var latest: [BackendKey: HealthProbeResult] = [:]
        _ = becomesTrue {
            for observation in results.drain() { latest[observation.backend] = observation.result }
            return latest.count == 3
        }
        #expect(
            configuration.backendKeys.map { latest[$0] } == [
                .unixConnectFailed(.adminSocket), .status(200, isExpected: true), .unixConnectFailed(.backlogFull),
            ])
    }

    @Test func eachNodeFollowsItsOwnVerdict() {
        let configuration = configuration(["a", "b"])
        let (keys, time) = (configuration.backendKeys, WallTime(millisecondsSince1970: 0))
        let (up, down) = (HealthVerdict(.up, reason: "connected"), HealthVerdict(.down, reason: "status 503"))
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.third, author: "a", at: time))
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: "{}", configuration: configuration, expectedRevision: nil, author: "a", at: time)))
        for node: UInt64 in 1...3 {
            let changes = [HealthReportChange.Change(keys[0], node == 1 ? up : down), .init(keys[1], up)]
            _ = state.apply(.reportHealth(HealthReportChange(node: NodeID(node), changes: changes, at: time)))
        }
        func usable(_ first: HealthVerdict, _ second: HealthVerdict) -> Set<BackendKey> {
            BackendStandings(
                configuration, state.backends, own: [keys[0]: first, keys[1]: second], isLogCurrent: true
            ).usable
        }
        #expect(usable(up, up) == Set(keys))
        #expect(usable(down, up) == [keys[1]])
        let missing = HealthVerdict(.down, reason: "no such socket")
        #expect(usable(missing, missing) == Set(keys))
        #expect(state.backends[keys[0]]?.clusterVerdict(on: keys[0]) == up)
    }
}
