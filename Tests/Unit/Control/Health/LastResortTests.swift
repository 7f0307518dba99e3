import Configuration
import Control
import Model
import Posix
import Raft
import State
import Testing

struct LastResortTests {
    @Test(arguments: [
        ("type: 'http', port: 8008", false), ("type: 'http', port: 8008, lastResort: true", true),
        ("type: 'program', name: 'role'", false), ("type: 'http'", true), ("type: 'http', lastResort: false", false),
    ])
    func aBackendWithADeadAgentIsUsedOnlyIfTheFileAllowsIt(check: String, isUsed: Bool) throws {
        let text = """
            { listeners: [{ name: "db", port: 5432, forwardTo: "db" }],
              upstreams: [{ name: "db", backends: ["10.0.0.1:5432"], health: { \(check) } }] }
            """
        let loaded = try GatewayConfiguration.load(Array(text.utf8), file: "test", as: .new)
        var evaluator = HealthEvaluator(rise: 1, fall: 1, wasUp: true)
        _ = evaluator.record(.timedOut(after: .seconds(2)))
        let (backend, verdict) = (try #require(loaded.value.backendKeys.first), try #require(evaluator.verdict))
        let standings = BackendStandings(loaded.value, [:], own: [backend: verdict], isLogCurrent: true)
        #expect(standings.usable.contains(backend) == isUsed)
        var state = ClusterState()
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: text, configuration: loaded.value, expectedRevision: nil, author: "", at: .now())))
        _ = state.apply(
            .reportHealth(HealthReportChange(node: NodeID(1), changes: [.init(backend, verdict)], at: .now())))
        let afterColdStart = BackendStandings(loaded.value, state.backends, own: [:], isLogCurrent: false)
        #expect(afterColdStart.usable.contains(backend) == isUsed)
    }
}
