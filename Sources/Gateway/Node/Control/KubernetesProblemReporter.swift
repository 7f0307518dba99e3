import Admin
import Control
import Model
import Posix
import State

/// Shows in the status and the log why backends from Kubernetes are missing or may be out of date.
struct KubernetesProblemReporter {
    private static let subjectPrefix = "kubernetes "
    /// A node reports a limited number of problems, and those of Kubernetes must not push out the others.
    private static let maxProblems = 8

    private let report: LocalNodeVitals
    private var summaries: Set<String> = []

    init(_ report: LocalNodeVitals) { self.report = report }

    /// - Parameter severity: The severity of a failure to watch.
    mutating func update(
        _ services: Set<KubernetesServicePort>, _ reports: [KubernetesQuery: KubernetesWatcher.Report],
        _ discovery: KubernetesDiscovery, truncated: [KubernetesBackendKey], localProblem: String?,
        severity: ClusterProblem.Severity
    ) {
        var problems = Self.apiProblems(reports, severity)
        if let localProblem {
            problems.append(
                Self.problem(
                    "access", severity, "cannot watch Kubernetes: \(localProblem)",
                    effect: "changes of Services have no effect while this node is the leader"))
        }
        problems += truncated.map { key in
            Self.problem(
                "limit \(key)", .warning,
                "\(key) has too many endpoints: an upstream may have \(KubernetesEndpoints.Limit.perUpstream), and all "
                    + "together \(KubernetesEndpoints.Limit.total)", effect: "the others get no requests")
        }
        problems += services.compactMap { service in
            discovery.problem(of: service).map {
                Self.problem(
                    "service \(service)", .degraded, "the Kubernetes Service \(service) \($0)",
                    effect: "its upstream gets no backends from it", command: service.diagnosticCommand)
            }
        }.sorted { $0.subject < $1.subject }
        publish(Array(problems.prefix(Self.maxProblems)))
    }

    /// Returns one problem for each reason, because an API that is away fails the watches of all namespaces alike.
    private static func apiProblems(
        _ reports: [KubernetesQuery: KubernetesWatcher.Report], _ severity: ClusterProblem.Severity
    ) -> [ClusterProblem] {
        var failing: [String: Set<String>] = [:]
        for (query, report) in reports {
            if let reason = report.problem { failing[reason, default: []].insert(query.namespace) }
        }
        return failing.sorted { $0.key < $1.key }.enumerated().map { index, failure in
            let names = failure.value.sorted()
            let others = names.count > 1 ? " and \(counted(names.count - 1, "other namespace"))" : ""
            return problem(
                "API \(index + 1)", severity, "cannot watch Kubernetes: \(failure.key)",
                effect: "the Services in \(names[0])\(others) keep their last known endpoints while this node leads")
        }
    }

    private static func problem(
        _ subject: String, _ severity: ClusterProblem.Severity, _ summary: String, effect: String,
        command: String? = nil
    ) -> ClusterProblem {
        ClusterProblem(
            subjectPrefix + subject, severity, summary: summary, effect: effect, command: command, since: .now())
    }

    private mutating func publish(_ problems: [ClusterProblem]) {
        let current = Set(problems.map(\.summary))
        if current.isEmpty && summaries.isEmpty { return }
        for problem in problems where !summaries.contains(problem.summary) {
            Log.warning("kubernetes: \(problem.summary); \(problem.effect)", [.event("kubernetes-failed")])
        }
        summaries = current
        report.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }
}
