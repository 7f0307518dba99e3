import Model
import Posix

extension ClusterStatusInputs {
    /// The most recent status report from a peer and the time at which it arrived.
    package struct LastReport: Sendable {
        package var report: NodeReport
        package var at: Instant
        /// The peer's latest traffic sample, which may come from an earlier report.
        package var sample: NodeTrafficInterval?
        package var sampledAt: Instant
        /// The additional status from the peer process that sent `report`. It has default values until `hasExtension`.
        package var reportExtension: NodeReportExtension { didSet { hasExtension = true } }
        /// False while the process has sent only reports, any of which can precede its first extension.
        package private(set) var hasExtension: Bool

        /// Stores a status report from a peer, received at `at`.
        ///
        /// - Parameter previous: The entry for the same peer until now. Its traffic sample is kept if `report` has
        ///   none.
        package init(
            report: NodeReport, at: Instant, after previous: LastReport? = nil,
            reportExtension: NodeReportExtension? = nil
        ) {
            self.report = report
            self.at = at
            let ofThisProcess: NodeReportExtension? = reportExtension?.pid == report.pid ? reportExtension : nil
            hasExtension = ofThisProcess != nil
            // The transport admits no peer that knows fewer levels.
            self.reportExtension =
                ofThisProcess ?? NodeReportExtension(pid: report.pid, newestLevel: FeatureLevel.fifth.rawValue)
            sample = report.sample ?? previous?.sample
            sampledAt = report.sample == nil ? previous?.sampledAt ?? .zero : at
        }

        /// The peer's highest feature level and whether it can hold virtual addresses, or nil while the first message
        /// that announces them may still be in flight.
        package var capabilities: NodeCapabilities? { hasExtension ? reportExtension.capabilities : nil }
    }
}
