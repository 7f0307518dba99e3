import Posix

package struct RaftSettings: Hashable, Sendable {
    package var id: NodeID
    package var timing: RaftTiming
    /// The `leaseWaitTime` of this node's previous process, which may have acknowledged a lease that is still valid.
    package var previousLeaseWaitTime: Nanoseconds
    /// Whether this node lengthens its lease, and waits longer for votes, while the cluster is slow.
    package var adaptsLease: Bool
    package var limits: RaftLimits
    /// The seed of the Raft core's random number generator. It must differ at every start, because the IDs that
    /// distinguish election attempts are derived from it.
    package var seed: UInt64
    /// The number of terms that the first election after a cold start skips.
    package var skippedTerms: UInt8

    package init(
        id: NodeID, timing: RaftTiming = .lan, previousLeaseWaitTime: Nanoseconds = .zero,
        adaptsLease: Bool = true, limits: RaftLimits = RaftLimits(), seed: UInt64, skippedTerms: UInt8 = 0
    ) {
        self.id = id
        self.timing = timing
        self.previousLeaseWaitTime = previousLeaseWaitTime
        self.adaptsLease = adaptsLease
        self.limits = limits
        self.seed = seed
        self.skippedTerms = skippedTerms
    }
}

/// The intervals and timeouts of a Raft node. MixedTiming.swift keeps leases safe while they differ between nodes.
package struct RaftTiming: Hashable, Sendable {
    package var heartbeatInterval: Nanoseconds
    /// How long a leader may act alone, measured from sending the newest heartbeat that a quorum acknowledged.
    package var leaseDuration: Nanoseconds
    /// The lower bound of the randomized election timeout, after which a follower starts a pre-vote (see
    /// Succession.swift).
    package var minElectionTimeout: Nanoseconds
    package var maxElectionTimeout: Nanoseconds
    /// The extra time that a new leader waits after an old lease has expired, in case the old leader is late in
    /// removing its virtual addresses.
    package var leaseMargin: Nanoseconds
    /// The delay between the campaigns of successive voters once there is proof that the leader's process is dead.
    package var campaignStagger: Nanoseconds
    /// How long the leader waits before it sends a new commit index in a message of its own, unless a member is waiting
    /// for it. Meanwhile the leader responds to its client, and the next append may carry the commit index for free.
    package var commitNoticeDelay = Nanoseconds.milliseconds(1)
    /// The full length of the long lease, with which a leader outlasts an in-place upgrade or a slowdown.
    package var longLeaseDuration = Nanoseconds.seconds(2)
    /// A disk write that takes longer than this has stalled. The value is well above the lease duration: a leader
    /// can commit without its own disk, so clients do not notice a short stall, but they do notice a leader change.
    package var diskStallTimeout: Nanoseconds

    /// The Raft timing profile for nodes on one local network. The machine must schedule threads within about 20 ms.
    package static let lan = RaftTiming(
        heartbeatInterval: .milliseconds(10), leaseDuration: .milliseconds(40), minElectionTimeout: .milliseconds(50),
        maxElectionTimeout: .milliseconds(75), leaseMargin: .milliseconds(5), campaignStagger: .milliseconds(4))

    /// The Raft timing profile for clusters that are idle most of the time. It sends fewer heartbeats than `lan`, at
    /// the cost of slower failover.
    package static let calm = RaftTiming(
        heartbeatInterval: .milliseconds(40), leaseDuration: .milliseconds(90), minElectionTimeout: .milliseconds(100),
        maxElectionTimeout: .milliseconds(150), leaseMargin: .milliseconds(5), campaignStagger: .milliseconds(4))

    /// The Raft timing profile for nodes on one switch. The consensus thread must be scheduled within about 8 ms, which
    /// requires SCHED_FIFO on busy machines.
    package static let fast = RaftTiming(
        heartbeatInterval: .milliseconds(5), leaseDuration: .milliseconds(20), minElectionTimeout: .milliseconds(25),
        maxElectionTimeout: .milliseconds(34), leaseMargin: .milliseconds(3), campaignStagger: .milliseconds(3))

    /// The Raft timing profile for busy or virtual machines, which often have shared disks too.
    package static let cautious = RaftTiming(
        heartbeatInterval: .milliseconds(50), leaseDuration: .milliseconds(250), minElectionTimeout: .milliseconds(300),
        maxElectionTimeout: .milliseconds(450), leaseMargin: .milliseconds(20), campaignStagger: .milliseconds(10),
        diskStallTimeout: .seconds(5))

    /// The Raft timing profile for nodes with up to about 150 ms of latency between them.
    package static let wan = RaftTiming(
        heartbeatInterval: .milliseconds(200), leaseDuration: .milliseconds(1200),
        minElectionTimeout: .milliseconds(1500),
        maxElectionTimeout: .milliseconds(2500), leaseMargin: .milliseconds(50), campaignStagger: .milliseconds(300),
        diskStallTimeout: .seconds(5))

    /// Returns the maximum time that a lease of `duration` can last on any node's clock, plus the margin. Each clock runs
    /// within 1% of true time. The leader's may be slow and the waiting node's fast, so the factor must exceed 1.01 / 0.99.
    package func waitTime(forLease duration: Nanoseconds) -> Nanoseconds { duration * 103 / 100 + leaseMargin }

    /// How long the short lease can last after a voter's last contact with the leader.
    package var leaseWaitTime: Nanoseconds { waitTime(forLease: leaseDuration) }

    package var longLeaseWaitTime: Nanoseconds { waitTime(forLease: longLeaseDuration) }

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
        heartbeatInterval: Nanoseconds, leaseDuration: Nanoseconds, minElectionTimeout: Nanoseconds,
        maxElectionTimeout: Nanoseconds,
        leaseMargin: Nanoseconds, campaignStagger: Nanoseconds, diskStallTimeout: Nanoseconds = .milliseconds(500)
    ) {
        self.heartbeatInterval = heartbeatInterval
        self.leaseDuration = leaseDuration
        self.minElectionTimeout = minElectionTimeout
        self.maxElectionTimeout = maxElectionTimeout
        self.leaseMargin = leaseMargin
        self.campaignStagger = campaignStagger
        self.diskStallTimeout = diskStallTimeout
    }

    package func validate() throws(ValidationError) {
        if heartbeatInterval == .zero || campaignStagger == .zero { throw .zeroPeriod }
        if heartbeatInterval * 2 > leaseDuration { throw .heartbeatTooLongForLease }
        if leaseWaitTime >= minElectionTimeout { throw .leaseTooLongForElection }
        if minElectionTimeout >= maxElectionTimeout { throw .electionRangeEmpty }
        if leaseDuration > longLeaseDuration { throw .pauseShorterThanLease }
    }
}

/// The size limits on everything that the Raft core stores or sends.
package struct RaftLimits: Hashable, Sendable {
    package var maxEntriesPerAppend = 1024
    /// The maximum size of the entries in one append message. A larger entry is sent on its own.
    package var maxBytesPerAppend = 512 << 10
    package var maxInFlightAppends = 64
    /// The maximum size of the unacknowledged entries sent to one peer.
    package var maxInFlightBytes = 8 << 20
    package var maxProposalBytes = 4 << 20
    /// The size of the uncommitted entries in the leader's log at which it starts to reject proposals.
    package var maxUncommittedBytes = 32 << 20
    /// The size of the commands that a follower keeps in memory while it cannot write them.
    package var maxBufferedBytes: Int = 64 << 20
    /// The maximum number of reads that may wait for a quorum or for the state machine.
    package var maxPendingReads = 4096
    package var snapshotChunkBytes = 256 << 10
    package var maxInFlightSnapshotChunks = 4
    /// The maximum size of a snapshot that a follower accepts from the leader.
    package var maxSnapshotBytes = 256 << 20
    /// The number of entries that compaction keeps before a snapshot, so that slightly lagging followers can catch up
    /// from the log.
    package var retainedEntries: UInt64 = 1000
    /// The size of those entries, each of which may be a whole gateway file.
    package var retainedBytes = 16 << 20
    package var maxResourcesPerNode = RaftWireLimits.maxResources
    /// The maximum number of cluster members, including learners.
    package var maxMembers = 32
    package var maxCommittedPerReady = 1024

    package init() {}
}
