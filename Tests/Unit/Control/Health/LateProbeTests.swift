import Configuration
import Control
import Model
import Posix
import Testing

struct LateProbeTests {
    private func load(health: String) throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "app" }],
              upstreams: [{ name: "app", backends: [{ address: "10.0.0.1:80" }], health: \(health) }] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "test", as: .new)
    }

    /// Returns the milliseconds from the first probe of a silent backend until it is avoided, and until it is down.
    private func reactions(health: String, activity: (Instant) -> BackendActivity = { _ in .none }) throws -> (
        avoided: [UInt64], down: UInt64?
    ) {
        var target = try #require(try load(health: health).value.probeTargets().first)
        target.wasUp = true
        var schedule = HealthProbeScheduler(seed: 1)
        _ = schedule.replaceTargets([target], at: .zero)
        let start = schedule.nextDeadline
        var (avoided, down): ([UInt64], UInt64?) = ([], nil)
        for _ in 0..<20 {
            let now = schedule.nextDeadline
            let elapsed = (now - start).count / 1_000_000
            for action in schedule.turn(at: now, activity: { _ in activity(now) }) {
                if case .avoid = action { avoided.append(elapsed) }
                if case .report(let result) = action, result.verdict?.status == .down { down = down ?? elapsed }
            }
        }
        return (avoided, down)
    }

    @Test func aSilentBackendIsAvoidedLongBeforeItIsDown() throws {
        let (avoided, down) = try reactions(health: "{ type: 'http' }")
        #expect(avoided == [500, 2500, 4500] && down == 6000)
    }

    @Test func explicitSettingsKeepTheirMeaning() throws {
        let (avoided, down) = try reactions(health: "{ type: 'http', timeout: '900ms', fall: 2 }")
        #expect(avoided.isEmpty && down == 1900)
    }

    @Test func theDefaultCheckOutlastsALostSYN() throws {
        let (avoided, down) = try reactions(health: "{}")
        #expect(avoided == [500, 2500] && down == 4000)
    }

    @Test(arguments: [
        ("{}", true), ("'/health'", true), ("{ timeout: '1s' }", false), ("{ port: 81 }", false),
        ("{ lastResort: false }", false), ("{ type: 'postgresql' }", false),
    ])
    func slowResponsesToClientsKeepABackendUp(health: String, staysUp: Bool) throws {
        let down = try reactions(health: health) { BackendActivity(lastResponse: $0, lastSlowResponse: $0) }.down
        #expect((down == nil) == staysUp)
    }

    @Test func fastOrOldResponsesDoNotExcuseAHangingEndpoint() throws {
        let fast = try reactions(health: "'/health'") { BackendActivity(lastResponse: $0, lastSlowResponse: .zero) }
        let old = try reactions(health: "'/health'") {
            BackendActivity(lastResponse: $0, lastSlowResponse: $0 - .seconds(2))
        }
        #expect(fast.down == 6000 && old.down == 6000)
    }

    @Test func aBackendStaysBusyUntilSeveralChecksPass() {
        var evaluator = HealthEvaluator(rise: 2, fall: 2)
        let results: [HealthProbeResult] =
            [.connected, .busy, .connected, .busy] + Array(repeating: .connected, count: 6)
        let changes = results.indices.filter { evaluator.record(results[$0]) }
        #expect(changes == [0, 1, 8] && evaluator.verdict?.isBusy == false)
    }

    @Test(arguments: [("{}", true), ("'/health'", false)])
    func heldRequestsExcuseOnlyAFullBacklog(health: String, staysUp: Bool) throws {
        let down = try reactions(health: health) {
            BackendActivity(lastResponse: .zero, lastSlowResponse: .zero, lastHeldRequest: $0)
        }.down
        #expect((down == nil) == staysUp)
    }

    @Test func oldConnectionsDoNotExcuseABackendThatTakesNoNewOnes() throws {
        let down = try reactions(health: "{}") {
            BackendActivity(lastResponse: $0, lastSlowResponse: .zero, mayHaveFullBacklog: false)
        }.down
        #expect(down == 4000)
    }
}
