import Glibc
import Posix
import Simulation
import Testing

@Suite struct SimulationTests {
    private static let shards: UInt64 = 4

    /// The number of seeds to run, from `GWNODE_SEEDS`. The default is lower if unoptimised.
    private static var seeds: UInt64 {
        getenv("GWNODE_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? (isOptimizedBuild ? 100 : 4)
    }

    @Test(arguments: 1...shards)
    func everySeedKeepsTheInvariants(shard: UInt64) {
        var coverage = SimulationCoverage()
        for seed in stride(from: shard, through: Self.seeds, by: Int(Self.shards)) {
            let outcome = Simulation.outcome(ofSeed: seed)
            coverage += outcome.coverage
            guard let violation = outcome.violation else { continue }
            Issue.record("seed \(seed): \(violation)\n\(outcome.transcript.suffix(120).joined(separator: "\n"))")
            return
        }
        print("a \(Self.shards)th of \(Self.seeds) seeds: \(coverage)")
    }

    /// Guards against a simulation that passes only because it exercises nothing.
    @Test func seedsExerciseTheIntendedFaultsAndFeatures() {
        var coverage = SimulationCoverage()
        for seed in UInt64(1)...20 { coverage += Simulation.outcome(ofSeed: seed).coverage }
        #expect(coverage[.elections] > 20 && coverage[.transfers] > 2 && coverage.faultCount > 200)
        #expect(coverage[.processCrashes] > 5 && coverage[.powerLosses] > 5 && coverage[.interruptedStarts] > 2)
        #expect(coverage[.failedWrites] > 2 && coverage[.flippedBits] > 0)
        #expect(coverage[.snapshotsTaken] > 20 && coverage[.snapshotsInstalled] > 2)
        #expect(coverage[.replacements] > 5 && coverage[.continuedTerms] > 2)
        #expect(coverage[.replaysWithoutLeader] > 5 && coverage[.startsWithUnknownCommit] > 2)
        #expect(coverage[.comparedHeartbeats] > 1000)
        #expect(coverage[.membershipChanges] > 2 && coverage[.writes] > 500 && coverage[.reads] > 500)
    }

    @Test func revertedDisksGiveNoSecondLeaderAndLoseNoCommitOfAConnectedVoter() {
        var coverage = SimulationCoverage()
        // With these seeds, an older snapshot would win unless its node deferred its campaign.
        for seed in [47, 62] + (1...Self.seeds / 4) {
            let outcome = Simulation.outcome(ofSeed: seed, hasRevert: true)
            coverage += outcome.coverage
            #expect(outcome.violation == nil, "seed \(seed)\n\(outcome.transcript.suffix(120).joined(separator: "\n"))")
        }
        #expect(coverage[.revertedMachines] > 2 && coverage[.deferredCampaigns] > 0, "\(coverage)")
    }

    @Test func runsAreDeterministic() {
        for seed in 1...UInt64(isOptimizedBuild ? 4 : 1) {
            var first = Simulation(SimulationPlan(seed: seed), recording: true)
            var second = Simulation(SimulationPlan(seed: seed), recording: true)
            let (one, other) = (first.run(), second.run())
            #expect(one.fingerprint == other.fingerprint, "seed \(seed)")
            #expect(one.transcript == other.transcript, "seed \(seed)")
        }
    }

    @Test func aSnapshotThatIsNotYetServedDoesNotEndTheRefusalOfKeys() {
        var simulation = Simulation(SimulationPlan(seed: 8688))
        #expect(simulation.run().violation == nil)
    }
}
