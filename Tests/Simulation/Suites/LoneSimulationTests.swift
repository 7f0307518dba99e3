import Glibc
import Posix
import SpreadSimulation
import Testing

@Suite struct LoneSimulationTests {
    /// The number of seeds to run, from `GWNODE_SEEDS`. The default is lower if unoptimised.
    private static var seeds: UInt64 {
        getenv("GWNODE_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? (isOptimizedBuild ? 20 : 6)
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
