import Glibc
import Posix
import SpreadSimulation
import Testing

@Suite struct SpreadSimulationTests {
    private static let shards: UInt64 = isOptimizedBuild ? 4 : 1

    /// The number of seeds to run, from `GWNODE_SEEDS`. The default is lower if unoptimised.
    private static var seeds: UInt64 {
        getenv("GWNODE_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? (isOptimizedBuild ? 16 : 1)
    }

    @Test(arguments: 1...shards)
    func noAddressEverHasTwoHoldersAndAllAreHeldInTheEnd(shard: UInt64) {
        var totals: [String: Int] = [:]
        for seed in stride(from: shard, through: Self.seeds, by: Int(Self.shards)) {
            var simulation = SpreadSimulation(seed: seed)
            if let violation = simulation.run() {
                Issue.record("seed \(seed): \(violation)\n\(simulation.transcript.suffix(80).joined(separator: "\n"))")
                return
            }
            totals.merge(simulation.counts, uniquingKeysWith: +)
        }
        #expect(totals["changes of loans", default: 0] > 10 && totals["crashes", default: 0] > 5)
        print("spread, a \(Self.shards)th of \(Self.seeds) seeds: \(totals.sorted { $0.key < $1.key })")
    }

    @Test func runsAreDeterministic() {
        var (first, second) = (SpreadSimulation(seed: 3), SpreadSimulation(seed: 3))
        #expect(first.run() == second.run())
        #expect(first.transcript == second.transcript)
    }
}
