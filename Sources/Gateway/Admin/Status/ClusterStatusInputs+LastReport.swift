import Model
import Posix

extension ClusterStatusInputs {
    /// The most recent status report from a peer and the time at which it arrived.
    package struct LastReport: Sendable {
        /// A peer that sends status reports but no `NodeReportExtension` for this long is assumed to run a version
        /// without that message. Newer versions send one immediately and then every 2 s.
        package static let firstExtensionTimeout = Nanoseconds.milliseconds(2500)
        /// The capabilities that a peer announced in its `NodeReportExtension` expire unless it repeats that message
        /// within this time. The PID alone cannot reveal a restart, because in a container the next process gets the
        /// same PID.
        package static let extensionLifetime = Nanoseconds.seconds(10)

        package var report: NodeReport
        package var at: Instant
        /// The peer's latest traffic sample, which may come from an earlier report.
        package var sample: NodeTrafficInterval?
        package var sampledAt: Instant
        /// The additional status from the peer process that sent `report`. It has default values if that process sends
        /// none, as is the case for the first gwnode release.
        package var reportExtension: NodeReportExtension { didSet { withoutExtensionSince = at } }
        private var withoutExtensionSince: Instant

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
            self.reportExtension =
                reportExtension.flatMap { $0.pid == report.pid ? $0 : nil }
                ?? NodeReportExtension(pid: report.pid, newestLevel: FeatureLevel.released.rawValue)
            sample = report.sample ?? previous?.sample
            sampledAt = report.sample == nil ? previous?.sampledAt ?? .zero : at
            if let previous, previous.report.pid == report.pid, at - previous.at < ClusterStatusInputs.reportTimeout {
                withoutExtensionSince = previous.withoutExtensionSince
            } else {
                withoutExtensionSince = at
            }
        }

        /// The peer's highest feature level and whether it can hold virtual addresses, or nil while the first message
        /// that announces them may still be in flight.
        package var capabilities: NodeCapabilities? {
            let baseline = NodeCapabilities(newestLevel: Int(FeatureLevel.released.rawValue))
            let waited = at - withoutExtensionSince
            if reportExtension.newestLevel > FeatureLevel.released.rawValue {
                return waited < Self.extensionLifetime ? reportExtension.capabilities : baseline
            }
            return waited < Self.firstExtensionTimeout ? nil : baseline
        }
    }
}
