import BackendSimulation
import Simulation
import Testing

@Suite struct BackendSimulationTests {
    @Test func backendsThatServeAreUsedAndTheStatusSaysSo() {
        var totals: [String: Int] = [:]
        for seed: UInt64 in [1, 4, 7, 8] {
            let report = BackendScenario.run(seed: seed)
            #expect(report.violation == nil, "seed \(seed):\n\(report.transcript.joined(separator: "\n"))")
            totals.merge(report.counts, uniquingKeysWith: +)
        }
        let branches = [
            "failovers", "last resorts", "outvoted majorities", "shared outages", "spared sessions", "closed sessions",
            "choices without a quorum", "ejections",
        ]
        #expect(branches.filter { totals[$0] == nil } == [])
    }
}
