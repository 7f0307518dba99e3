import Posix
import Raft

/// Decides when a node sends its `NodeReport` to its peers. It does no I/O and gets the time as an argument.
package struct NodeReportScheduler: Sendable {
    /// The time between two status reports to the peers, unless an urgent change is reported earlier.
    package static let interval = Nanoseconds.milliseconds(100)
    /// The time between two status reports to the peers while their content is unchanged. Such reports only show that
    /// the node is alive, so this must be well below `ClusterStatusInputs.reportTimeout`.
    package static let idleInterval = Nanoseconds.milliseconds(450)

    /// The last status report that was sent to the peers, without its traffic sample. New reports are compared with it
    /// to detect changes.
    private var lastSent: NodeReport?
    private var nextReport = Instant.zero
    private var nextKeepAlive = Instant.zero

    package init() {}

    /// Returns whether a status report to the peers is due. A change of Raft role, term or held virtual addresses makes
    /// one due immediately.
    package func isDue(_ role: NodeRole, _ term: Term, _ heldAddresses: [IPAddress], at now: Instant) -> Bool {
        guard let lastSent, now < nextReport else { return true }
        return role != lastSent.role || term != lastSent.term || heldAddresses != lastSent.heldAddresses
    }

    /// Returns whether `report` should be sent to the peers, and if so records it as sent. An unchanged report is sent
    /// only as a periodic keep-alive.
    package mutating func recordIfWorthSending(_ report: NodeReport, at now: Instant) -> Bool {
        nextReport = now + Self.interval
        var withoutSample = report
        withoutSample.sample = nil
        guard report.sample != nil || withoutSample != lastSent || now >= nextKeepAlive else { return false }
        nextKeepAlive = now + Self.idleInterval
        lastSent = withoutSample
        return true
    }
}
