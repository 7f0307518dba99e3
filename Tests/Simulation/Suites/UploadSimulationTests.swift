import Simulation
import Testing
import UploadSimulation

@Suite struct UploadSimulationTests {
    private let uploadEndings = ["finished", "outlived its client", "discarded", "cut"]

    private func check(_ reports: [ScenarioReport], reach branches: [String]) {
        for report in reports { #expect(report.violation == nil, "\(report.transcript.joined(separator: "\n"))") }
        for branch in branches { #expect(reports.contains { $0.counts[branch] != nil }, "no exchange: \(branch)") }
    }

    @Test func everyOrderAroundAnEarlyResponseKeepsTheRules() {
        check([UploadScenario.explore(depth: 8)], reach: uploadEndings)
    }

    @Test func randomWalksKeepTheRules() {
        check(
            (1...20).map(UploadScenario.run(seed:)), reach: uploadEndings + ["retried", "tunnel", "challenge resumed"])
    }
}
