import Admin
import Model
import Posix
import State

/// Reports the backends that this node refuses to use.
struct RefusedBackendReporter {
    private static let subjectPrefix = "grant "

    private let report: LocalNodeVitals
    private var reported: [RefusedBackend] = []

    init(_ report: LocalNodeVitals) { self.report = report }

    mutating func update(_ refused: [RefusedBackend]) {
        guard refused != reported else { return }
        reported = refused
        let groups = Dictionary(grouping: refused) { backend in
            switch backend.reason {
            case .outsideGrant: PartName.owner(of: backend.key.upstream)
            case .controlPort: "control port"
            case .loop: "backend loop"
            }
        }
        let problems = groups.sorted { $0.key < $1.key }.map { group, backends in
            let first = backends[0].key
            let others = backends.count > 1 ? " and \(backends.count - 1) more" : ""
            let reason =
                switch backends[0].reason {
                case .outsideGrant: "outside the networks that are granted to part \(group)"
                case .controlPort: "leads to a node's admin or Raft port, which only the main file may name"
                case .loop:
                    "is a listener of the gateway that leads to this upstream again; use another port, or give the "
                        + "listener addresses"
                }
            let summary = "backend \(first)\(others): \(reason)"
            Log.warning("config: \(summary)", [.event("backend-not-granted"), .upstream(first.upstream)])
            return ClusterProblem(
                Self.subjectPrefix + group, .degraded, summary: summary,
                effect: "these addresses get no requests and no health checks", command: "gwnode config show",
                since: .now())
        }
        report.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }
}
