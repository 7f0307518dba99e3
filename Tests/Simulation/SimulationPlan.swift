import Posix
import Raft

/// The parameters of one simulation run, derived from its seed. Each seed gets its own mix of faults, because a uniform
/// mix hides bugs that need many faults of one kind and none of another (swarm testing, Groce et al. 2012).
package struct SimulationPlan: Sendable {
    package var seed: UInt64
    package var nodes: Int
    /// How long faults are injected. The cluster then has `recoveryDuration` to converge.
    package var faultyTime: Nanoseconds = .milliseconds(1500)
    package var recovery: Nanoseconds = .milliseconds(1200)
    /// The final part of the recovery, in nanoseconds, during which clients send no requests.
    var quietTime: UInt64 { recovery.count / 3 }
    package var timing = RaftTiming.lan
    package var limits = SimulationPlan.tightLimits
    /// The number of entries that a node applies between two snapshots.
    package var snapshotEvery: UInt64 = 12
    package var keys = 3

    /// The write latency in nanoseconds after the faults have ended, low enough for the cluster to recover.
    static let healthyWrite: ClosedRange<UInt64> = 100_000...300_000
    static let healthyReconnect: ClosedRange<UInt64> = 0...2_000_000
    static let writesUnderWay = 8
    /// The padding of a command is long enough to cover two full sectors at any alignment.
    static let padding = 1600
    static let calmOperationGap: ClosedRange<UInt64> = 2_000_000...10_000_000

    /// The share of messages that are lost, in thousandths. The other rates use the same unit.
    var lost: Int
    var doubled: Int
    var delayed: Int
    var delay: ClosedRange<UInt64>
    var longDelay: ClosedRange<UInt64>
    var write: ClosedRange<UInt64>
    /// The share of writes that stall for `stallDuration`, in thousandths.
    var stalledWrites: Int
    var stall: ClosedRange<UInt64>
    /// The time between two faults, in nanoseconds.
    var faultGap: ClosedRange<UInt64>
    var operationGap: ClosedRange<UInt64>
    /// The share of commands that are padded with `paddingBytes` zeros, in thousandths.
    var padded: Int
    /// The share of turns that defer `ready()` to batch more events, in thousandths.
    var batched: Int
    /// The share of term or vote writes around which the machine loses power, in thousandths.
    var crashesAtVotes: Int
    /// The share of starts that are interrupted before the node runs, in thousandths.
    var crashesAtStarts: Int
    /// The share of crashes that are power losses rather than process crashes, in thousandths.
    var powerLosses: Int
    /// The share of write completions that complete all pending writes together, in thousandths.
    var grouped: Int
    /// The time that a node's connections take to come up after it starts, in nanoseconds.
    var reconnect: ClosedRange<UInt64>
    var weights: [(fault: Fault, weight: Int)]

    enum Fault: Int, CaseIterable, Sendable {
        case crash, pause, split, isolate, cutOneWay, bridge, restartVoter
        case falseEvidence, transfer, stepDown, diskStall, diskFailure, rot, changeMembers, replaceProcess
    }

    /// Limits that are small enough for a run to reach each of them often.
    private static var tightLimits: RaftLimits {
        var limits = RaftLimits()
        limits.messageEntries = 4
        limits.messagesInFlight = 3
        limits.uncommittedBytes = 64 * 40
        limits.pendingReads = 16
        limits.snapshotChunkBytes = 10
        limits.snapshotChunksInFlight = 2
        limits.retainedEntries = 6
        limits.appliesPerReady = 5
        return limits
    }

    package init(seed: UInt64) {
        self.seed = seed
        var random = RandomSource(seed: seed)
        func pick<Value>(_ values: [Value]) -> Value { values[Int(random.next() % UInt64(values.count))] }
        nodes = pick([3, 3, 5])
        lost = pick([0, 0, 10, 100, 300])
        doubled = pick([0, 10, 100])
        delayed = pick([0, 10, 100])
        delay = 50_000...pick([200_000, 1_000_000, 4_000_000])
        longDelay = 5_000_000...pick([20_000_000, 120_000_000])
        write = 100_000...pick([300_000, 2_000_000, 12_000_000])
        stalledWrites = pick([0, 0, 20])
        stall = 20_000_000...200_000_000
        faultGap = 1_000_000...pick([20_000_000, 60_000_000, 200_000_000])
        operationGap = 100_000...pick([2_000_000, 8_000_000, 40_000_000, 400_000_000])
        padded = pick([0, 20, 300])
        batched = pick([0, 100, 500])
        crashesAtVotes = pick([0, 0, 30, 150])
        crashesAtStarts = pick([0, 50, 300])
        powerLosses = pick([0, 500, 1000])
        grouped = pick([0, 300])
        reconnect = 0...pick([0, 2_000_000, 30_000_000])
        timing.pause = .milliseconds(pick([60, 150, 400]))
        // Disk corruption suppresses membership changes, so it is enabled in only a quarter of the seeds.
        weights = Fault.allCases.map { ($0, $0 == .rot ? pick([0, 0, 0, 1]) : pick([0, 1, 1, 4])) }
    }
}
