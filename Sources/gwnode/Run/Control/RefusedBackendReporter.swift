import Admin
import Model
import Posix

/// Reports the backends from DNS names, Kubernetes and registrations that are outside the grant of their part.
struct RefusedBackendReporter {
    private static let subjectPrefix = "grant "

    private let report: LocalNodeReportExtension
    private var reported: [BackendKey] = []

    init(_ report: LocalNodeReportExtension) { self.report = report }

    mutating func update(_ refused: [BackendKey]) {
        guard refused != reported else { return }
        reported = refused
        let byPart = Dictionary(grouping: refused) { PartName.owner(of: $0.upstream) }
        let problems = byPart.sorted { $0.key < $1.key }.map { part, backends in
            let others = backends.count > 1 ? " and \(backends.count - 1) more" : ""
            let summary = "backend \(backends[0])\(others): outside the networks that are granted to part \(part)"
            Log.warning("config: \(summary)", [.event("backend-not-granted"), .upstream(backends[0].upstream)])
            return ClusterProblem(
                Self.subjectPrefix + part, .degraded, summary: summary,
                effect: "these addresses get no requests and no health checks", command: "gwnode config show",
                since: .now())
        }
        report.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }
}
