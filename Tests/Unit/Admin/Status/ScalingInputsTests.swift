import Admin
import Control
import HTTP
import Model
import Posix
import Raft
import State
import Testing

@testable import GatewayTestKit

@Suite struct ScalingInputsTests {
    private var sources = Sample.sources()

    init() { sources.configuration?.upstreams[0].scaling = ScalingPolicy(target: .requests(5), minimum: 0, maximum: 9) }

    @Test(arguments: [(100, 7, 3), (5, 0, 0)])
    mutating func sumsTheLoadThatMoreBackendsCouldServe(limit: Int, waiting: Int, refusalRate: Int) throws {
        sources.configuration?.upstreams[0].limits.requests = limit
        var stats = UpstreamStats()
        (stats.queued, stats.successes, stats.responses[4]) = (7, 20, 6)
        stats.failures[RequestFailureReason.waitedTooLong.rawValue] = 6
        var meter = UpstreamLoadMeter(now: sources.now - .seconds(2))
        var report = NodeVitals(pid: 101)
        report.upstreamLoads = meter.sample(
            sources.configuration?.upstreams ?? [], stats: [("app", stats)], active: [FakeNode.backend: 5],
            at: sources.now)
        sources.lastReports[NodeID(1)]?.vitals = try NodeVitals(decoding: report.encoded())
        // The other node reports two requests in the released format.
        let expected = UpstreamLoad(
            active: 7, waiting: waiting, successRate: 10, refusalRate: refusalRate, failureRate: 3)
        #expect(sources.load(on: "app") == expected)
    }

    private mutating func decide(_ desired: Int) {
        let decision = ScalingDecisionCommand(upstream: "app", desired: desired, replaces: 0, term: Term(3), at: .now())
        _ = sources.state.apply(.decideScaling(decision))
    }

    @Test(arguments: [0, 1]) mutating func anEmptyUpstreamIsAnOutageOnlyIfItNeedsBackends(desired: Int) {
        sources.configuration?.upstreams[0].backends = []
        decide(desired)
        let hasOutage = sources.currentProblems().all.contains { $0.severity == .outage }
        #expect(hasOutage == (desired > 0))
    }

    @Test mutating func aRepeatedHookReplacesTheFirstResult() throws {
        decide(3)
        var run = ScalingHookResultCommand(
            upstream: "app", number: 1, result: ScalingHookResult(hasSucceeded: false, text: "exit 1"), at: .now())
        _ = sources.state.apply(.acknowledgeScaling(run))
        #expect(sources.document().upstreams[0].scaling?.hookFailed == true)
        run.result = ScalingHookResult(hasSucceeded: true, text: "done")
        var report = NodeVitals(pid: 101)
        report.repeatedScalingHooks = [run]
        sources.lastReports[NodeID(1)]?.vitals = try NodeVitals(decoding: report.encoded())
        #expect(sources.document().upstreams[0].scaling?.hookFailed == nil)
    }

    @Test mutating func downAndEjectedBackendsDoNotWork() {
        #expect(sources.workingBackends(of: Sample.configuration.upstreams[0]) == 1)
        sources.localReport.ejected = [FakeNode.backend]
        #expect(sources.workingBackends(of: Sample.configuration.upstreams[0]) == 0)
    }
}
