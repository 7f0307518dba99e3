/// Counts how often simulation runs exercised each feature and each kind of fault.
package struct SimulationCoverage: Sendable, CustomStringConvertible {
    package enum Count: Int, CaseIterable, Sendable {
        case steps, commits, writes, reads
        case elections, transfers, abdications, leaseSteps, membershipChanges, replacements, continuedTerms
        case starts, interruptedStarts, refusedStarts, processCrashes, powerLosses, failedWrites, flippedBits
        case replaysWithoutLeader, startsWithUnknownCommit
        case storageOutages, recoveries, readOnlyStarts, changesServedFromMemory, credentialRefusals
        case snapshotsTaken, snapshotsInstalled
        case logComparisons, revertedMachines, refusals, restoredClusters, catchUps, deferredCampaigns
        case electionsWithAllCommits, electionsWithLostCommits, revertsThatNeedAnOperator
        /// The number of heartbeats and replies for which the fast path was compared with the regular path.
        case comparedHeartbeats
    }

    private var counts = [Int](repeating: 0, count: Count.allCases.count)
    private var faults = [Int](repeating: 0, count: SimulationPlan.Fault.allCases.count)

    package init() {}

    package subscript(count: Count) -> Int {
        get { counts[count.rawValue] }
        set { counts[count.rawValue] = newValue }
    }

    /// The total number of fault injections that were attempted.
    package var faultCount: Int { faults.reduce(0, +) }

    mutating func record(_ fault: SimulationPlan.Fault) { faults[fault.rawValue] += 1 }

    package static func += (left: inout SimulationCoverage, right: SimulationCoverage) {
        for index in left.counts.indices { left.counts[index] += right.counts[index] }
        for index in left.faults.indices { left.faults[index] += right.faults[index] }
    }

    package var description: String {
        let done = Count.allCases.map { "\($0) \(self[$0])" }
        let tried = SimulationPlan.Fault.allCases.map { "\($0) \(faults[$0.rawValue])" }
        return "\(done.joined(separator: ", ")); faults: \(tried.joined(separator: ", "))"
    }
}
