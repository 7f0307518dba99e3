import Posix
import Raft

/// Decides when a node sends its `NodeVitals`: at once if it has changed or a peer has reconnected, and
/// periodically because messages can be lost.
package struct NodeVitalsSchedule {
    private static let repeatInterval: Nanoseconds = .seconds(2)
    /// Every change of the cluster advances `promptlyServedChange`, so a series of them shares reports.
    private static let progressInterval: Nanoseconds = .milliseconds(100)

    private var lastSent: (report: NodeVitals, openedConnections: UInt64)?
    private var nextRepeat: Instant = .zero
    private var nextProgress: Instant = .zero

    package init() {}

    package mutating func recordIfDue(_ report: NodeVitals, openedConnections: UInt64, at now: Instant) -> Bool {
        var known: NodeVitals? = lastSent?.report
        let hasProgressed: Bool = (report.promptlyServedChange ?? .zero) > (known?.promptlyServedChange ?? .zero)
        if hasProgressed, now < nextProgress { known?.promptlyServedChange = report.promptlyServedChange }
        guard known != report || lastSent?.openedConnections != openedConnections || now >= nextRepeat else {
            return false
        }
        lastSent = (report, openedConnections)
        nextRepeat = now + Self.repeatInterval
        if hasProgressed { nextProgress = now + Self.progressInterval }
        return true
    }
}
