import Glibc
import SpreadSimulation
import Testing

@Suite struct LoneSimulationTests {
    /// The number of seeds to run, from `GWNODE_SEEDS`. The default is lower in debug builds.
    private static var seeds: UInt64 {
        getenv("GWNODE_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? (_isDebugAssertConfiguration() ? 20 : 40)
    }

    @Test func holdersWithoutAQuorumKeepThePromise() {
        var totals: [String: Int] = [:]
        for seed in 1...Self.seeds {
            var simulation = LoneSimulation(seed: seed)
            if let violation = simulation.run() { Issue.record("seed \(seed): \(violation)") }
            totals.merge(simulation.counts, uniquingKeysWith: +)
        }
        #expect(totals["lone claims", default: 0] > 5 && totals["overlaps", default: 0] > 0, "\(totals)")
    }
}
