import Posix
import Raft

/// A simulated machine and the node process that runs on it.
final class SimulatedNode {
    /// The small files of the data directory, beside the log that `SimulatedDisk` holds.
    struct StoredFiles {
        var starts = NodeStartHistory()
        var peerStarts = PeerStartHistoryFile()
        var standing = DataStanding.Record()
    }

    let id: NodeID
    /// Whether the node stands for 0.4.0.
    let isReleased: Bool
    let clock: SimulatedClock
    let initialMembership: Membership
    let keyCount: Int
    let settings: RaftSettings
    let entriesPerSnapshot: UInt64

    var disk: SimulatedDisk
    var stored = StoredFiles()
    var core: Raft
    /// The process of each peer that this process has admitted.
    var admittedBoots: [NodeID: Int] = [:]
    private var refusingPeers: Set<NodeID> = []
    /// The machine stays switched off until this time.
    var offUntil: UInt64 = 0
    var machine: RegisterMachine
    var served = ServedStateSelector<LogIndex>()
    var lastDurableChange = LogIndex.zero
    /// The index of the newest durable change that any process of this node has served.
    var newestServedChange = LogIndex.zero
    var isUp = false
    var outage: StorageOutage?
    var isDiskCheckScheduled = false
    var missedCommits = ApplyLagDetector(timeout: RaftTiming.enforcementTimeout)
    /// The commit indexes that this process has heard of during a storage outage, oldest first.
    var heardCommits: [(index: LogIndex, time: UInt64)] = []
    /// The time since which an applied change has been waiting for its commit index to become durable.
    var unrecordedSince: UInt64?
    /// Whether the node refuses to start because its disk is corrupted, which only an operator could fix.
    var isLost = false
    /// Whether the process has exited for an upgrade, leaving its lease and `resumeState` to the next process.
    var isBeingReplaced = false
    var resumeState: RaftResumeState?
    /// Whether the process is stopped, as by SIGSTOP. Its events are deferred while time continues.
    var isPaused = false
    var deferredEvents: [Simulation.Event] = []
    /// The number of starts so far, which identifies stale events of an earlier process.
    var boot = 0
    /// The number of wake-ups scheduled so far. Only the most recent one is valid.
    var wakeGeneration = 0
    var diskFreeAt: UInt64 = 0
    /// The core's lease as of its last turn, which may have expired since.
    var lease: LeaderLease?
    /// The core's membership as of the end of its last turn.
    var membership: Membership
    var snapshotIndex = LogIndex.zero
    var isSnapshotInProgress = false

    init(id: NodeID, clock: SimulatedClock, initialMembership: Membership, plan: SimulationPlan) {
        self.id = id
        isReleased = id.number <= plan.releasedNodes
        disk = SimulatedDisk(node: id)
        self.clock = clock
        self.initialMembership = initialMembership
        keyCount = plan.keyCount
        entriesPerSnapshot = plan.entriesPerSnapshot
        settings = RaftSettings(
            id: id, timing: plan.timing, adaptsLease: id.number > plan.fixedLeaseNodes, limits: plan.limits, seed: 0)
        core = Raft(settings, recovered: RecoveredRaftState(initialMembership: initialMembership), at: .zero)
        machine = RegisterMachine(keys: plan.keyCount)
        membership = initialMembership
    }

    var hasFailed: Bool { core.storage == .failed }

    var isRunning: Bool { isUp && !isPaused }

    func setRefusal(_ isRefused: Bool, by peer: NodeID) {
        if isRefused { refusingPeers.insert(peer) } else { refusingPeers.remove(peer) }
        core.setRefusingPeers(refusingPeers.sorted())
    }

    func start(_ recovered: RecoveredRaftState, seed: UInt64, at time: UInt64) {
        isUp = true
        isDiskCheckScheduled = false
        isSnapshotInProgress = false
        isPaused = false
        boot += 1
        lease = nil
        deferredEvents = []
        diskFreeAt = time
        var settings = settings
        settings.seed = seed
        settings.skippedTerms = isBeingReplaced ? 0 : UInt8(truncatingIfNeeded: seed >> 8)
        core = Raft(settings, recovered: recovered, resuming: resumeState, at: clock.instant(at: time))
        core.standing = DataStanding(stored.standing, peerStarts: stored.peerStarts)
        if recovered.isDurable, !isBeingReplaced {
            let marks = (stored.starts.marks + [seed]).suffix(NodeStartHistory.maxMarks)
            stored.starts = NodeStartHistory(marks: Array(marks), count: stored.starts.count + 1)
        }
        (admittedBoots, refusingPeers) = ([:], [])
        resumeState = nil
        isBeingReplaced = false
        membership = core.membership
        machine = recovered.snapshot.map { RegisterMachine(decoding: $0.state) } ?? RegisterMachine(keys: keyCount)
        snapshotIndex = recovered.snapshot?.index ?? .zero
    }
}
