import Posix
import Raft

/// The parameters of one simulation run, derived from its seed. Each seed gets its own mix of faults, because a uniform
/// mix hides bugs that need many faults of one kind and none of another (swarm testing, Groce et al. 2012).
package struct SimulationPlan: Sendable {
    package var seed: UInt64
    package var nodeCount: Int
    /// How long faults are injected. The cluster then has `recoveryDuration` to converge.
    package var faultDuration: Nanoseconds = .milliseconds(1500)
    package var recoveryDuration: Nanoseconds { .milliseconds(800) + Nanoseconds(quietDuration) }
    /// The final part of the recovery, in nanoseconds, during which clients send no requests. It starts with a crash,
    /// which may have to wait out a long lease.
    var quietDuration: UInt64 { (.milliseconds(400) + timing.longLeaseWaitTime).count }
    package var timing = RaftTiming.lan
    package var limits = SimulationPlan.tightLimits
    /// The number of entries that a node applies between two snapshots.
    package var entriesPerSnapshot: UInt64 = 12
    package var keyCount = 3
    /// The number of nodes without `adaptsLease`, which neither renew the long lease nor wait longer for votes.
    var fixedLeaseNodes: UInt64
    /// The number of nodes that stand for 0.4.0.
    var releasedNodes: UInt64
    /// Whether machines return to snapshots when the faults end.
    let hasRevert: Bool
    /// Whether the disks of any set of nodes stop working for seconds.
    var hasStorageOutage: Bool

    /// The write latency in nanoseconds after the faults have ended, low enough for the cluster to recover.
    static let healthyWriteLatency: ClosedRange<UInt64> = 100_000...300_000
    static let healthyReconnectDelay: ClosedRange<UInt64> = 0...2_000_000
    static let maxUngroupedWrites = 8
    /// The padding of a command is long enough to cover two full sectors at any alignment.
    static let paddingBytes = 1600
    static let recoveryOperationInterval: ClosedRange<UInt64> = 2_000_000...10_000_000

    /// The share of messages that are lost, in thousandths. The other rates use the same unit.
    var lossRate: Int
    var duplicationRate: Int
    var longDelayRate: Int
    var delay: ClosedRange<UInt64>
    var longDelay: ClosedRange<UInt64>
    var writeLatency: ClosedRange<UInt64>
    /// The share of writes that stall for `stallDuration`, in thousandths.
    var stallRate: Int
    var stallDuration: ClosedRange<UInt64>
    /// The time between two faults, in nanoseconds.
    var faultInterval: ClosedRange<UInt64>
    var operationInterval: ClosedRange<UInt64>
    /// The share of commands that are padded with `paddingBytes` zeros, in thousandths.
    var paddingRate: Int
    /// The share of turns that defer `ready()` to batch more events, in thousandths.
    var batchingRate: Int
    /// The share of term or vote writes around which the machine loses power, in thousandths.
    var voteCrashRate: Int
    /// The share of starts that are interrupted before the node runs, in thousandths.
    var startCrashRate: Int
    /// The share of crashes that are power losses rather than process crashes, in thousandths.
    var powerLossRate: Int
    /// The share of write completions that complete all pending writes together, in thousandths.
    var groupCommitRate: Int
    /// The time that a node's connections take to come up after it starts, in nanoseconds.
    var reconnectDelay: ClosedRange<UInt64>
    var weights: [(fault: Fault, weight: Int)]

    enum Fault: Int, CaseIterable, Sendable {
        case crash, pause, split, isolate, cutOneWay, bridge, restartVoter
        case falseEvidence, transfer, stepDown, diskStall, diskFailure, rot, changeMembers, replaceProcess
        case resign, makeWay
    }

    /// Limits that are small enough for a run to reach each of them often.
    private static var tightLimits: RaftLimits {
        var limits = RaftLimits()
        limits.maxEntriesPerAppend = 4
        limits.maxInFlightAppends = 3
        limits.maxUncommittedBytes = 64 * 40
        limits.maxPendingReads = 16
        limits.snapshotChunkBytes = 10
        limits.maxInFlightSnapshotChunks = 2
        limits.retainedEntries = 6
        limits.maxCommittedPerReady = 5
        return limits
    }

    package init(seed: UInt64, hasRevert: Bool = false) {
        self.seed = seed
        self.hasRevert = hasRevert
        var random = RandomSource(seed: seed)
        func pick<Value>(_ values: [Value]) -> Value { values[Int(random.next() % UInt64(values.count))] }
        nodeCount = pick([3, 3, 5])
        lossRate = pick([0, 0, 10, 100, 300])
        duplicationRate = pick([0, 10, 100])
        longDelayRate = pick([0, 10, 100])
        delay = 50_000...pick([200_000, 1_000_000, 4_000_000])
        longDelay = 5_000_000...pick([20_000_000, 120_000_000])
        writeLatency = 100_000...pick([300_000, 2_000_000, 12_000_000])
        stallRate = pick([0, 0, 20])
        stallDuration = 20_000_000...200_000_000
        faultInterval = 1_000_000...pick([20_000_000, 60_000_000, 200_000_000])
        operationInterval = 100_000...pick([2_000_000, 8_000_000, 40_000_000, 400_000_000])
        paddingRate = pick([0, 20, 300])
        batchingRate = pick([0, 100, 500])
        voteCrashRate = pick([0, 0, 30, 150])
        startCrashRate = pick([0, 50, 300])
        powerLossRate = pick([0, 500, 1000])
        groupCommitRate = pick([0, 300])
        reconnectDelay = 0...pick([0, 2_000_000, 30_000_000])
        timing.longLeaseDuration = .milliseconds(pick([60, 150, 400]))
        // Disk corruption suppresses membership changes, so it is enabled in only a quarter of the seeds.
        weights = Fault.allCases.map { ($0, $0 == .rot ? pick([0, 0, 0, 1]) : pick([0, 1, 1, 4])) }
        fixedLeaseNodes = pick([0, 0, 1, 2, 5])
        hasStorageOutage = pick([false, false, false, true])
        releasedNodes = pick([0, 0, 0, 0, 1, 2])
        if hasRevert {
            weights.removeAll { $0.fault == .rot }
            // A compacted log cannot prove that it has a peer's entries.
            entriesPerSnapshot = pick([entriesPerSnapshot, 100_000, 100_000])
        }
        if hasStorageOutage {
            faultDuration = .milliseconds(3500)
            // Few processes would otherwise live long enough to miss the deadline for a revocation.
            faultInterval = faultInterval.lowerBound...faultInterval.upperBound * pick([1, 10])
            limits.maxBufferedBytes = pick([2000, 1 << 20])
        }
    }
}
