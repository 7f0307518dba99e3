import Admin
import Model
import Posix
import Raft
import VirtualIP

/// Tells the log and the other nodes when and why this leader's lease is long, and what a dead machine would cost.
package struct LongLeaseReporter {
    private static let subject: String = "slow nodes"
    private static let refreshInterval: Nanoseconds = .seconds(1)
    /// A shorter slowdown leaves an operator nothing to do.
    private static let warningDelay: Nanoseconds = .seconds(10)

    private let vitals: LocalNodeVitals
    private let timing: RaftTiming
    private let peerPort: UInt16
    private var reported: LongLeaseStatus?
    private var reportedEstimate: Nanoseconds?
    private var isAnnounced: Bool = false
    private var nextRefresh: Instant = .zero

    package init(_ vitals: LocalNodeVitals, timing: RaftTiming, peerPort: UInt16) {
        (self.vitals, self.timing, self.peerPort) = (vitals, timing, peerPort)
    }

    package mutating func update(_ raft: RaftCoreStatus, at now: Instant) {
        let reason = LongLeaseStatus.Reason(raft, at: now)
        if isAnnounced, raft.longLeaseReason == nil {
            isAnnounced = false
            if raft.role == .leader { Log.info("raft: returning to the short lease", [.event("lease-shortened")]) }
        }
        let estimate: Nanoseconds? =
            raft.role == .leader && raft.roundTrip > .zero ? timing.takeoverTime(raft, at: now) : nil
        // The round trip changes all the time, so only a leap cannot wait for the refresh.
        let hasLeapt: Bool =
            estimate ?? .zero > (reportedEstimate ?? .zero) * 2 || estimate == nil && reportedEstimate != nil
        guard reason != reported?.reason || hasLeapt || raft.role == .leader && now >= nextRefresh else { return }
        let status = reason.map { reason in
            LongLeaseStatus(
                reason, since: reported?.since ?? WallTime.now().description, duration: raft.longLeaseDuration,
                roundTrip: raft.roundTrip)
        }
        let takeover: UInt64? = estimate.map(Self.roundedMilliseconds)
        if let status, status.reason != .expiring, !isAnnounced { announce(status) }
        (reported, reportedEstimate, nextRefresh) = (status, estimate, now + Self.refreshInterval)
        vitals.update { ($0.longLease, $0.takeoverMilliseconds) = (status, takeover) }
        guard let status, let takeover, case .slowdown(let slowdown) = raft.longLeaseReason,
            slowdown.lastSeenAt - slowdown.since >= Self.warningDelay
        else { return vitals.resolveProblem(Self.subject) }
        vitals.recordProblem(
            Self.subject, .warning, summary: "the nodes or their network are slow: \(status.summary)",
            effect: "clients are served, but replacing a dead machine takes about \(takeover) ms; look for delay, "
                + "packet loss or CPU throttling, or set a slower timing in the node files",
            command: "cat /proc/pressure/cpu; ss -ti dport = :\(peerPort)")
    }

    private static func roundedMilliseconds(_ time: Nanoseconds) -> UInt64 {
        let unit: Double = time < .milliseconds(100) ? 5 : 50
        return UInt64((time.milliseconds / unit).rounded() * unit)
    }

    private mutating func announce(_ status: LongLeaseStatus) {
        isAnnounced = true
        Log.info(
            "raft: lengthening the lease, because \(status.summary)",
            [.event("lease-lengthened"), .reason(status.reason.rawValue)])
    }
}
