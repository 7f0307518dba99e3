import Model
import Posix
import Raft
import State

/// Handles the admin API while a node cannot start yet. The status says why, and every other operation gets 503.
package struct WaitingNodeHandler: AdminRequestHandler {
    /// The node has not read its log, so it knows no named tokens and no members.
    private struct UnreadState: AdminAccessServices {
        var adminTokens: NamedAdminTokens? { nil }
        func isRemoved(_ member: NodeID) -> Bool { false }
    }

    private let cluster: String
    private let problem: @Sendable () -> ClusterProblem
    private let access: AdminAccessControl
    private let log: AdminRequestLog = AdminRequestLog()

    /// - Parameter problem: Returns what the node waits for at the moment.
    package init(
        cluster: String, allowedHosts: Set<String>, token: AdminToken?,
        problem: @escaping @Sendable () -> ClusterProblem
    ) {
        (self.cluster, self.problem) = (cluster, problem)
        access = AdminAccessControl(
            fullAccess: token.map { .holders(of: $0) } ?? .owners, allowedHosts: allowedHosts, services: UnreadState())
    }

    package var requiresToken: Bool { access.requiresToken }

    package func checkAdmission(_ head: AdminRequest) -> AdminRequestReader.Admission {
        access.checkAdmission(head, log)
    }

    package func handle(_ request: AdminRequest, respond: @escaping @Sendable (AdminResponse) -> Void) {
        do throws(ParsedAdminOperation.Rejection) {
            let admission: AdminAccessControl.Admission = try access.admit(request, at: .now())
            let action: ParsedAdminOperation = try ParsedAdminOperation.parseArguments(
                admission.operation, request, .init(values: admission.parameters))
            switch action {
            case .status: respond(.json(status))
            case .health: respond(.json(HealthDocument(ClusterHealth(status))))
            case .liveness: respond(.text("live\n"))
            default: respond(.problem(503, problem().summary, hint: "see `gwnode status`"))
            }
        } catch {
            respond(error.response)
        }
    }

    package func flush() {}
    package func liveSnapshot() -> EventStreamClusterSnapshot? { nil }

    private var status: StatusDocument {
        StatusDocument(
            cluster: cluster, term: 0, leader: nil, quorum: false, stale: true, revision: 0, virtualAddresses: [],
            nodes: [], upstreams: [], problems: [ProblemDocument(problem())])
    }
}
