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
        /// The vitals of the peer process that sent `report`. They have default values until `hasVitals`.
        package var vitals: NodeVitals { didSet { hasVitals = true } }
        /// False while the process has sent only reports, any of which can precede its first vitals.
        package private(set) var hasVitals: Bool

        /// Stores a status report from a peer, received at `at`.
        ///
        /// - Parameter previous: The entry for the same peer until now. Its traffic sample is kept if `report` has
        ///   none.
        package init(
            report: NodeReport, at: Instant, after previous: LastReport? = nil,
            vitals: NodeVitals? = nil
        ) {
            self.report = report
            self.at = at
            let ofThisProcess: NodeVitals? = vitals?.pid == report.pid ? vitals : nil
            hasVitals = ofThisProcess != nil
            // The transport admits no peer that knows fewer levels.
            self.vitals =
                ofThisProcess ?? NodeVitals(pid: report.pid, newestLevel: FeatureLevel.fifth.rawValue)
            sample = report.sample ?? previous?.sample
            sampledAt = report.sample == nil ? previous?.sampledAt ?? .zero : at
        }

        /// The peer's highest feature level and whether it can hold virtual addresses, or nil while the first message
        /// that announces them may still be in flight.
        package var capabilities: NodeCapabilities? { hasVitals ? vitals.capabilities : nil }
    }
}
