import Posix

package struct RaftSettings: Hashable, Sendable {
    package var id: NodeID
    package var timing: RaftTiming
    package var limits: RaftLimits
    /// The seed of the core's random number generator. It must differ at every start, because campaign IDs are derived
    /// from it.
    package var seed: UInt64

    package init(id: NodeID, timing: RaftTiming = .lan, limits: RaftLimits = RaftLimits(), seed: UInt64) {
        self.id = id
        self.timing = timing
        self.limits = limits
        self.seed = seed
    }
}

/// The intervals and timeouts of a Raft cluster. They must be identical on all nodes.
package struct RaftTiming: Hashable, Sendable {
    package var heartbeat: Nanoseconds
    /// How long a leader may act alone, measured from sending the newest heartbeat that a quorum acknowledged.
    package var lease: Nanoseconds
    /// The lower bound of the randomized election timeout, after which a follower starts a pre-vote (see
    /// Succession.swift).
    package var electionMinimum: Nanoseconds
    package var electionMaximum: Nanoseconds
    /// The extra time that a new leader waits after an old lease, in case the old host is late in withdrawing what is
    /// tied to it.
    package var margin: Nanoseconds
    /// The delay between the campaigns of successive voters once there is proof that the leader's process is dead.
    package var evidenceStagger: Nanoseconds
    /// How long the leader delays announcing a commit that no append has carried, unless a member is waiting for it.
    /// Meanwhile the leader responds to its client, and the next append may carry the commit index.
    package var commitNotice = Nanoseconds.milliseconds(1)
    /// The duration of the long lease that a leader may request to cover the replacement of its process (see
    /// LongLease.swift).
    package var pause = Nanoseconds.seconds(2)
    /// A leader steps down if a disk write takes longer than this. The value is well above the lease duration: a leader
    /// can commit without its own disk, so clients do not notice a short stall, but they do notice a leader change.
    package var diskStall: Nanoseconds

    /// The profile for nodes on one local network. The machine must schedule threads within about 20 ms.
    package static let lan = RaftTiming(
        heartbeat: .milliseconds(10), lease: .milliseconds(40), electionMinimum: .milliseconds(50),
        electionMaximum: .milliseconds(75), margin: .milliseconds(5), evidenceStagger: .milliseconds(4))

    /// The profile for clusters that are idle most of the time.
    package static let calm = RaftTiming(
        heartbeat: .milliseconds(40), lease: .milliseconds(90), electionMinimum: .milliseconds(100),
        electionMaximum: .milliseconds(150), margin: .milliseconds(5), evidenceStagger: .milliseconds(4))

    /// The profile for nodes on one switch. The consensus thread must be scheduled within about 8 ms, which requires
    /// SCHED_FIFO on busy machines.
    package static let fast = RaftTiming(
        heartbeat: .milliseconds(5), lease: .milliseconds(20), electionMinimum: .milliseconds(25),
        electionMaximum: .milliseconds(34), margin: .milliseconds(3), evidenceStagger: .milliseconds(3))

    /// The profile for busy or virtual machines, which often have shared disks too.
    package static let cautious = RaftTiming(
        heartbeat: .milliseconds(50), lease: .milliseconds(250), electionMinimum: .milliseconds(300),
        electionMaximum: .milliseconds(450), margin: .milliseconds(20), evidenceStagger: .milliseconds(10),
        diskStall: .seconds(5))

    /// The profile for nodes with up to about 150 ms of latency between them.
    package static let wan = RaftTiming(
        heartbeat: .milliseconds(200), lease: .milliseconds(1200), electionMinimum: .milliseconds(1500),
        electionMaximum: .milliseconds(2500), margin: .milliseconds(50), evidenceStagger: .milliseconds(300),
        diskStall: .seconds(5))

    /// The maximum time that a lease can last after a voter's last contact with the leader, on any node's clock, plus
    /// the margin. Each clock runs within 1% of true time. The leader's may be slow and the waiting node's fast, so the
    /// factor must exceed 1.01 / 0.99.
    package var leaseGuard: Nanoseconds { lease * 103 / 100 + margin }

    /// The maximum time that a long lease can last on any node's clock, allowing for clock drift, plus the margin.
    package var pauseGuard: Nanoseconds { pause * 103 / 100 + margin }

    package enum ValidationError: Error, Equatable, Sendable {
        /// The heartbeat interval exceeds half the lease duration, so one lost heartbeat would end the lease.
        case heartbeatTooLongForLease
        /// `leaseWaitTime` is not below the minimum election timeout, so voters would campaign while they still have to
        /// reject votes.
        case leaseTooLongForElection
        case electionRangeEmpty
        case zeroPeriod
        case pauseShorterThanLease
    }

    package init(
        heartbeat: Nanoseconds, lease: Nanoseconds, electionMinimum: Nanoseconds, electionMaximum: Nanoseconds,
        margin: Nanoseconds, evidenceStagger: Nanoseconds, diskStall: Nanoseconds = .milliseconds(500)
    ) {
        self.heartbeat = heartbeat
        self.lease = lease
        self.electionMinimum = electionMinimum
        self.electionMaximum = electionMaximum
        self.margin = margin
        self.evidenceStagger = evidenceStagger
        self.diskStall = diskStall
    }

    package func validate() throws(ValidationError) {
        if heartbeat == .zero || evidenceStagger == .zero { throw .zeroPeriod }
        if heartbeat * 2 > lease { throw .heartbeatTooLongForLease }
        if leaseGuard >= electionMinimum { throw .leaseTooLongForElection }
        if electionMinimum >= electionMaximum { throw .electionRangeEmpty }
        if lease > pause { throw .pauseShorterThanLease }
    }
}

/// The size limits on everything that the Raft core stores or sends.
package struct RaftLimits: Hashable, Sendable {
    package var messageEntries = 1024
    /// The maximum size of the entries in one append message. A larger entry is sent on its own.
    package var messageBytes = 512 << 10
    package var messagesInFlight = 64
    /// The maximum size of the unacknowledged entries sent to one peer.
    package var bytesInFlight = 8 << 20
    package var proposalBytes = 4 << 20
    /// The size of the uncommitted entries in the leader's log at which it starts to reject proposals.
    package var uncommittedBytes = 32 << 20
    /// The maximum number of reads that may wait for a quorum or for the state machine.
    package var pendingReads = 4096
    package var snapshotChunkBytes = 256 << 10
    package var snapshotChunksInFlight = 4
    /// The maximum size of a snapshot that a follower accepts from the leader.
    package var snapshotBytes = 256 << 20
    /// The number of entries that compaction keeps before a snapshot, so that slightly lagging followers can catch up
    /// from the log.
    package var retainedEntries: UInt64 = 1000
    package var rights = 64
    /// The maximum number of cluster members, including learners.
    package var members = 32
    package var appliesPerReady = 1024

    package init() {}
}
