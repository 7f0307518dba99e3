import Control
import Model
import Posix
import Raft
import State
import Testing

@Suite struct HealthReporterTests {
    private let node = NodeID(1)
    private let start = Instant(nanoseconds: 1_000_000_000_000)
    private let timestamp = WallTime(millisecondsSince1970: 0)
    private let one = BackendKey(upstream: "a", address: SocketAddress("10.0.0.1:80")!)
    private let two = BackendKey(upstream: "a", address: SocketAddress("10.0.0.2:80")!)

    private func configuration(health: HealthCheck? = .standard) -> GatewayConfiguration {
        let backends = [Backend(address: one.address.socketAddress!), Backend(address: two.address.socketAddress!)]
        return GatewayConfiguration(
            listeners: [], routes: [], upstreams: [Upstream(name: "a", backends: backends, health: health)])
    }

    private func state(reports: [HealthReportChange.Change] = []) -> ClusterState {
        var state = ClusterState()
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: "", configuration: configuration(), expectedRevision: nil, author: "test", at: timestamp)))
        _ = state.apply(.reportHealth(HealthReportChange(node: node, changes: reports, at: timestamp)))
        return state
    }

    private func reporter() -> HealthReporter {
        var reporter = HealthReporter(node: node)
        reporter.replaceBackends(of: configuration())
        return reporter
    }

    @Test(arguments: [false, true]) func restartWithdrawsOnlyPassesThatAnAddressNeeds(isNeeded: Bool) {
        var configuration = configuration()
        if isNeeded { configuration.addressRules[IPAddress("10.0.0.100")!] = AddressRule(needs: ["a"]) }
        var reporter = HealthReporter(node: node, hasRestarted: true)
        reporter.replaceBackends(of: configuration)
        let state = state(reports: [
            .init(one, HealthVerdict(.up, reason: "connected")), .init(two, HealthVerdict(.down, reason: "status 503")),
        ])
        let withdrawn = reporter.report(comparedWith: state, at: start, stamp: timestamp)?.changes.map(\.backend)
        #expect(withdrawn == (isNeeded ? [one] : nil))
    }

    @Test func nodeWithoutTheProgramWithdrawsItsVerdict() throws {
        var evaluator = HealthEvaluator(rise: 2, fall: 2)
        _ = evaluator.record(.unusableProgram("missing"))
        var reporter = reporter()
        reporter.observe(try #require(evaluator.verdict), on: one, at: start)
        let state = state(reports: [.init(one, HealthVerdict(.down, reason: "missing"))])
        let report = reporter.report(comparedWith: state, at: start + .seconds(1), stamp: timestamp)
        #expect(report?.changes.map(\.verdict.status) == [.unknown])
    }

    @Test func batchesChangesIntoOneReport() {
        var reporter = reporter()
        let state = state()
        #expect(reporter.report(comparedWith: state, at: start, stamp: timestamp) == nil)
        reporter.observe(HealthVerdict(.down, reason: "status 503"), on: two, at: start)
        #expect(reporter.nextDeadline == start + HealthReporter.batchingDelay)
        reporter.observe(HealthVerdict(.up, reason: "connected"), on: one, at: start + .milliseconds(10))
        #expect(reporter.report(comparedWith: state, at: start + .milliseconds(10), stamp: timestamp) == nil)
        #expect(
            reporter.report(comparedWith: state, at: start + .milliseconds(30), stamp: timestamp)
                == HealthReportChange(
                    node: node,
                    changes: [
                        .init(one, HealthVerdict(.up, reason: "connected")),
                        .init(two, HealthVerdict(.down, reason: "status 503")),
                    ], at: timestamp))
    }

    @Test func verdictThatChangesBackIsNotReported() {
        let up = HealthVerdict(.up, reason: "connected")
        var reporter = reporter()
        let state = state(reports: [.init(one, up)])
        reporter.observe(up, on: one, at: start)
        reporter.observe(HealthVerdict(.down, reason: "status 503"), on: one, at: start)
        reporter.observe(up, on: one, at: start + .milliseconds(5))
        #expect(reporter.report(comparedWith: state, at: start + .seconds(1), stamp: timestamp) == nil)
    }

    @Test func reportsNewReasonOfAnUnchangedStatus() {
        var reporter = reporter()
        let state = state(reports: [
            .init(one, HealthVerdict(.down, reason: "connect refused")),
            .init(two, HealthVerdict(.up, reason: "status 200")),
        ])
        let expired = HealthVerdict(.down, reason: "its certificate expired on 2026-01-02")
        reporter.observe(expired, on: one, at: start)
        reporter.observe(HealthVerdict(.up, reason: "status 204"), on: two, at: start)
        let change = reporter.report(comparedWith: state, at: start + HealthReporter.batchingDelay, stamp: timestamp)
        #expect(change?.changes == [.init(one, expired), .init(two, HealthVerdict(.up, reason: "status 204"))])
    }

    @Test func changeIsProposedAgainUntilTheStateShowsIt() {
        let down = HealthVerdict(.down, reason: "status 503")
        var reporter = reporter()
        var now = start
        reporter.observe(down, on: one, at: now)
        now = now + HealthReporter.batchingDelay
        #expect(reporter.report(comparedWith: state(), at: now, stamp: timestamp) != nil)
        #expect(reporter.report(comparedWith: state(), at: now + .milliseconds(999), stamp: timestamp) == nil)
        now = now + HealthReporter.retryInterval
        #expect(reporter.report(comparedWith: state(), at: now, stamp: timestamp) != nil)
        now = now + HealthReporter.retryInterval
        let applied = state(reports: [.init(one, down)])
        #expect(reporter.report(comparedWith: applied, at: now, stamp: timestamp) == nil)
        now = now + HealthReporter.retryInterval * 10
        #expect(reporter.report(comparedWith: applied, at: now, stamp: timestamp) == nil)
    }

    @Test func resendsReportThatWasRemoved() {
        let up = HealthVerdict(.up, reason: "connected")
        var reporter = reporter()
        reporter.observe(up, on: one, at: start)
        #expect(
            reporter.report(comparedWith: state(reports: [.init(one, up)]), at: start + .seconds(1), stamp: timestamp)
                == nil)
        let later = start + .seconds(1) + HealthReporter.sweepInterval
        #expect(reporter.nextDeadline == .distantFuture, "nothing has changed")
        reporter.stateHasChanged = true
        #expect(reporter.report(comparedWith: state(), at: later, stamp: timestamp)?.changes == [.init(one, up)])
    }

    @Test func withoutALeaderNothingIsDue() {
        var reporter = reporter()
        reporter.observe(HealthVerdict(.down, reason: "status 503"), on: one, at: start)
        reporter.canPropose = false
        #expect(reporter.nextDeadline == .distantFuture)
        reporter.canPropose = true
        #expect(reporter.nextDeadline <= start + HealthReporter.batchingDelay)
    }

    @Test func keepsReportFromBeforeRestartUntilFirstVerdict() {
        var reporter = reporter()
        let state = state(reports: [.init(one, HealthVerdict(.down, reason: "status 503"))])
        #expect(reporter.report(comparedWith: state, at: start, stamp: timestamp) == nil)
    }

    @Test func reportsOnBackendsThatAreNoLongerCheckedAreWithdrawn() {
        var reporter = reporter()
        let state = state(reports: [.init(one, HealthVerdict(.down, reason: "status 503"))])
        reporter.replaceBackends(of: configuration(health: nil))
        let change = reporter.report(comparedWith: state, at: start, stamp: timestamp)
        #expect(change?.changes == [.init(one, .unknown)])
        reporter.observe(HealthVerdict(.down, reason: "late"), on: one, at: start)
        #expect(reporter.nextDeadline > start + HealthReporter.batchingDelay)
    }
}
