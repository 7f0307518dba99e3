import Posix

extension StatusSources {
    /// The most recent report from a peer and the time at which it arrived.
    package struct LastReport: Sendable {
        /// A process that sends reports without an extension for this long is assumed not to support extensions.
        /// Versions that do support them send one immediately and then every 2 s.
        package static let firstSupplementTimeout = Nanoseconds.milliseconds(2500)
        /// A report extension expires if it is not repeated within this time. The PID alone cannot reveal a restart,
        /// because in a container the next process gets the same PID.
        package static let supplementLifetime = Nanoseconds.seconds(10)

        package var report: NodeReport
        package var at: Instant
        /// The peer's latest traffic sample, which may come from an earlier report.
        package var sample: TrafficSample?
        package var sampledAt: Instant
        /// The report extension from the process that sent `report`. It has default values if that process sends none,
        /// as is the case for the first release.
        package var supplement: ReportExtension { didSet { onlyReportsSince = at } }
        private var onlyReportsSince: Instant

        /// - Parameter previous: The entry for the same peer before this report arrived.
        package init(
            report: NodeReport, at: Instant, after earlier: LastReport? = nil, supplement: ReportExtension? = nil
        ) {
            self.report = report
            self.at = at
            self.supplement =
                supplement.flatMap { $0.pid == report.pid ? $0 : nil }
                ?? ReportExtension(pid: report.pid, newestLevel: FeatureLevel.released.rawValue)
            sample = report.sample ?? earlier?.sample
            sampledAt = report.sample == nil ? earlier?.sampledAt ?? .zero : at
            if let earlier, earlier.report.pid == report.pid, at - earlier.at < StatusSources.silenceLimit {
                onlyReportsSince = earlier.onlyReportsSince
            } else {
                onlyReportsSince = at
            }
        }

        /// The peer's capabilities, or nil while its first report extension may still be in flight.
        package var capabilities: NodeCapabilities? {
            let first = NodeCapabilities(newestLevel: Int(FeatureLevel.released.rawValue))
            let waited = at - onlyReportsSince
            if supplement.newestLevel > FeatureLevel.released.rawValue {
                return waited < Self.supplementLifetime ? supplement.capabilities : first
            }
            return waited < Self.firstSupplementTimeout ? nil : first
        }
    }
}
