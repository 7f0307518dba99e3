import FailoverSimulation
import Glibc
import Posix
import Simulation
import Testing
import VirtualIP

@Suite struct FailoverSimulationTests {
    /// Runs the number of seeds in `GWNODE_SEEDS`. The default is lower if unoptimised.
    ///
    /// - Returns: The counts of the seeds that both builds run, so that CI notices when those cover too little.
    private func run(_ scenario: (UInt64) -> ScenarioReport, seeds: (optimized: UInt64, unoptimized: UInt64))
        -> [String: Int]
    {
        let requested = getenv("GWNODE_SEEDS").flatMap { UInt64(String(cString: $0)) }
        var totals: [String: Int] = [:]
        var commonTotals: [String: Int] = [:]
        for seed in 1...(requested ?? (isOptimizedBuild ? seeds.optimized : seeds.unoptimized)) {
            let report = scenario(seed)
            check(report, "seed \(seed)")
            totals.merge(report.counts, uniquingKeysWith: +)
            if seed <= seeds.unoptimized { commonTotals = totals }
        }
        #expect(HangExcuse.violation(in: totals) == nil)
        return commonTotals
    }

    private func check(_ report: ScenarioReport, _ run: String) {
        guard let violation = report.violation else { return }
        Issue.record("\(run): \(violation)\n\(report.transcript.suffix(80).joined(separator: "\n"))")
    }

    @Test func noSpreadAddressEverHasTwoHoldersAndAllAreHeldInTheEnd() {
        let totals = run({ SpreadScenario.run(seed: $0) }, seeds: (16, 3))
        #expect(totals["changes of loans", default: 0] > 10 && totals["crashes", default: 0] > 5, "\(totals)")
    }

    /// With this seed, a borrower is elected just after the previous leader has recalled its loan.
    @Test func aLeadersOwnRecalledLoanDoesNotStopBalancing() { check(SpreadScenario.run(seed: 863), "seed 863") }

    @Test func addressesEndWhereTheirNeedsAreMetAndOnTheirPreferredNodes() {
        let totals = run(SpreadScenario.runWithNeeds, seeds: (16, 2))
        #expect(totals["changes of loans", default: 0] > 0 && totals["changes of needs", default: 0] > 5, "\(totals)")
    }

    @Test func aLeaderWithAFastClockWaitsForABorrowerWithASlowOne() {
        check(ClockDriftScenario.run(seed: 1), "clock drift")
    }

    @Test func addressesStayHeldThroughDelayLossAndPauses() {
        let totals = run(SlowdownScenario.run, seeds: (18, 1))
        #expect(totals["troubles with 0 moves", default: 0] > 0, "\(totals)")
    }

    @Test(arguments: LongLeaseScenario.Script.allCases)
    func aLongLeaseEndsNeitherTooEarlyNorTooLate(script: LongLeaseScenario.Script) {
        check(LongLeaseScenario.run(script, seed: 1), "\(script)")
    }

    /// With these seeds, a datagram with the leader's grant would overtake its request.
    @Test(arguments: [263, 483] as [UInt64]) func aDeposedLeaderContinuesDespiteReorderedDatagrams(seed: UInt64) {
        check(LongLeaseScenario.run(.linksReturnWhileDisksHang, seed: seed), "seed \(seed)")
    }

    @Test func aLeaderLeavesOnlyIfThatHelpsAndTheDisksAllowIt() {
        let totals = run(StepDownScenario.run, seeds: (30, 9))
        #expect(
            totals["leaders that left", default: 0] > 0 && totals["leaders that stayed", default: 0] > 0, "\(totals)")
    }

    @Test func holdersWithoutAQuorumKeepThePromise() {
        let totals = run(LoneScenario.run, seeds: (20, 6))
        #expect(totals["lone claims", default: 0] > 5 && totals["overlaps", default: 0] > 0, "\(totals)")
    }

    @Test func aStandbyWhoseLinkReturnsLeavesTheAddressAlone() {
        _ = run(LoneScenario.runWithUnpluggedStandby, seeds: (40, 8))
    }

    @Test func randomMovesSurviveAFault() {
        let totals = run(MoveScenario.run, seeds: (50, 6))
        #expect(
            totals["connections migrated", default: 0] > 0 && totals["connections rebuilt", default: 0] > 0, "\(totals)"
        )
    }

    /// With this seed, the lease lapses during a transfer, and returns.
    @Test func aTransferIsRepeatedAfterABriefLapse() { check(MoveScenario.run(seed: 13), "seed 13") }

    /// With this seed, the address leaves and returns while all packets are blocked.
    @Test func aMigrationNoticesTheBriefestLapse() { check(MoveScenario.runWithInterruptedExport(seed: 28), "seed 28") }

    /// With this seed, a loan keeps failing, and the node must be free in between.
    @Test func aLoanThatKeepsFailingBlocksNothing() { check(MoveScenario.runWithForwarding(seed: 63), "seed 63") }

    @Test func stopsKeepClientsAndTheQuorum() {
        let totals = run(StopScenario.run(seed:), seeds: (36, 6))
        #expect(totals["stops", default: 0] >= 8 && totals["connections migrated", default: 0] > 0, "\(totals)")
    }

    /// With this seed, a node waits for one that has a lower ID and drains for longer.
    @Test func overlappingDrainsKeepTheQuorum() { check(StopScenario.run(seed: 341), "seed 341") }

    @Test func noClientHangsAfterALongOutage() { _ = run(MoveScenario.runWithLongOutage, seeds: (5, 1)) }

    /// With this seed, a holder pauses while it announces its connections, and the next one rebuilds some of them.
    @Test func aNodeThatPausedInAMoveDropsRebuiltConnections() {
        check(MoveScenario.runWithForwarding(seed: 1802), "seed 1802")
    }

    /// With these seeds, a borrower grants old reports after its pause, and the real holder then dies.
    @Test(arguments: [1212, 1396]) func aLateGrantKeepsTheHoldersRecordsValid(seed: UInt64) {
        check(MoveScenario.runWithForwarding(seed: seed), "seed \(seed)")
    }

    /// With this seed, the holder pauses just after a commit, while the batch is still on its owner's list.
    @Test func aBatchSurvivesTheReplacementOfItsHolder() { check(ForwardingScenario.run(seed: 1011), "seed 1011") }

    /// With this seed, a stalled node returns after its successor has rebuilt a connection, lapsed and dropped it.
    @Test func aReturningNodeContinuesNoStaleCopy() { check(ForwardingScenario.run(seed: 386), "seed 386") }

    /// With this seed, the lease lapses and returns while a move announces its last connections.
    @Test func aLapseDuringAMoveCausesNoFallback() { check(ForwardingScenario.run(seed: 424), "seed 424") }

    @Test func connectionsStayWithTheirNodeThroughMovesPausesAndFaults() {
        let totals = run(ForwardingScenario.run, seeds: (30, 3))
        #expect(
            totals["connections migrated in batches", default: 0] > 0 && totals["pauses", default: 0] > 0, "\(totals)")
    }

    /// Unoptimised, this checks only the usual move of each layout, without faults.
    @Test func everyPhaseOfAMoveSurvivesEveryFault() {
        // Only `StopScenario` takes two voters down.
        var reached: Set<MovePhase> = [.ended, .awaitingOtherVoter]
        var totals: [String: Int] = [:]
        for (layout, plans) in MovePlan.Layout.allCases.flatMap({ [($0, MovePlan.all), ($0, MovePlan.forwarding)] }) {
            var tried: Set<MovePhase> = []
            for plan in plans.filter({ $0.layout == layout }).prefix(isOptimizedBuild ? .max : 1) {
                let (report, phases) = MoveScenario.run(plan, seed: 1)
                check(report, "\(plan)")
                for phase in phases where isOptimizedBuild && tried.insert(phase).inserted {
                    for fault in MovePlan.Fault.allCases {
                        let disturbed = MoveScenario.run(plan, fault, in: phase, seed: 1)
                        check(disturbed, "\(plan), \(fault) in \(phase)")
                        totals.merge(disturbed.counts, uniquingKeysWith: +)
                    }
                }
            }
            reached.formUnion(tried)
        }
        #expect(!isOptimizedBuild || reached == Set(MovePhase.allCases))
        #expect(HangExcuse.violation(in: totals) == nil)
    }

    @Test func runsAreDeterministic() {
        #expect(SpreadScenario.run(seed: 3, recovers: false) == SpreadScenario.run(seed: 3, recovers: false))
        #expect(MoveScenario.run(seed: 3) == MoveScenario.run(seed: 3))
        #expect(ForwardingScenario.run(seed: 3) == ForwardingScenario.run(seed: 3))
        #expect(StopScenario.run(seed: 3) == StopScenario.run(seed: 3))
    }
}
