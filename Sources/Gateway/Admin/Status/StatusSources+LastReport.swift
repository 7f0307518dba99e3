import Model
import Posix

extension StatusSources {
    /// The most recent report from a peer and the time at which it arrived.
    package struct LastReport: Sendable {
        /// A process that sends reports without an extension for this long is assumed not to support extensions.
        /// Versions that do support them send one immediately and then every 2 s.
        package static let firstExtensionTimeout = Nanoseconds.milliseconds(2500)
        /// A report extension expires if it is not repeated within this time. The PID alone cannot reveal a restart,
        /// because in a container the next process gets the same PID.
        package static let extensionLifetime = Nanoseconds.seconds(10)

        package var report: NodeReport
        package var at: Instant
        /// The peer's latest traffic sample, which may come from an earlier report.
        package var sample: TrafficSample?
        package var sampledAt: Instant
        /// The report extension from the process that sent `report`. It has default values if that process sends none,
        /// as is the case for the first release.
        package var reportExtension: ReportExtension { didSet { withoutExtensionSince = at } }
        private var withoutExtensionSince: Instant

        /// - Parameter previous: The entry for the same peer before this report arrived.
        package init(
            report: NodeReport, at: Instant, after previous: LastReport? = nil, reportExtension: ReportExtension? = nil
        ) {
            self.report = report
            self.at = at
            self.reportExtension =
                reportExtension.flatMap { $0.pid == report.pid ? $0 : nil }
                ?? ReportExtension(pid: report.pid, newestLevel: FeatureLevel.released.rawValue)
            sample = report.sample ?? previous?.sample
            sampledAt = report.sample == nil ? previous?.sampledAt ?? .zero : at
            if let previous, previous.report.pid == report.pid, at - previous.at < StatusSources.reportTimeout {
                withoutExtensionSince = previous.withoutExtensionSince
            } else {
                withoutExtensionSince = at
            }
        }

        /// The peer's capabilities, or nil while its first report extension may still be in flight.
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
