import Admin
import Model
import Posix
import Raft

/// Tells the log and the other nodes when and why this leader's lease is long.
package struct LongLeaseReporter {
    private static let subject: String = "slow nodes"
    private static let refreshInterval: Nanoseconds = .seconds(1)
    /// A shorter slowdown leaves an operator nothing to do.
    private static let warningDelay: Nanoseconds = .seconds(10)

    private let vitals: LocalNodeVitals
    private let peerPort: UInt16
    private var reported: LongLeaseStatus?
    private var isAnnounced: Bool = false
    private var nextRefresh: Instant = .zero

    package init(_ vitals: LocalNodeVitals, peerPort: UInt16) {
        (self.vitals, self.peerPort) = (vitals, peerPort)
    }

    package mutating func update(_ raft: RaftCoreStatus, at now: Instant) {
        let reason = LongLeaseStatus.Reason(raft, at: now)
        if isAnnounced, raft.longLeaseReason == nil {
            isAnnounced = false
            if raft.role == .leader { Log.info("raft: returning to the short lease", [.event("lease-shortened")]) }
        }
        guard reason != reported?.reason || reason != nil && now >= nextRefresh else { return }
        let status = reason.map { reason in
            LongLeaseStatus(reason, since: reported?.since ?? WallTime.now().description, roundTrip: raft.roundTrip)
        }
        if let status, status.reason != .expiring, !isAnnounced { announce(status) }
        (reported, nextRefresh) = (status, now + Self.refreshInterval)
        vitals.update { $0.longLease = status }
        guard let status, case .slowdown(let slowdown) = raft.longLeaseReason,
            slowdown.lastSeenAt - slowdown.since >= Self.warningDelay
        else { return vitals.resolveProblem(Self.subject) }
        vitals.recordProblem(
            Self.subject, .warning, summary: "the nodes or their network are slow: \(status.summary)",
            effect: "clients are served, but replacing a dead machine takes about 2 s; look for delay, packet loss "
                + "or CPU throttling, or set a slower timing in the node files",
            command: "cat /proc/pressure/cpu; ss -ti dport = :\(peerPort)")
    }

    private mutating func announce(_ status: LongLeaseStatus) {
        isAnnounced = true
        Log.info(
            "raft: lengthening the lease, because \(status.summary)",
            [.event("lease-lengthened"), .reason(status.reason.rawValue)])
    }
}
