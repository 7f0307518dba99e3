import Configuration
import HTTP
import Model
import Posix
import State

extension AdminHandler {
    /// Explains how the active configuration would route `request`, given the backends that are currently usable.
    func explain(
        _ request: RequestToExplain, _ consistency: AdminServices.Consistency,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        services.readState(consistency) { [services] state in
            services.status(consistency) { status in
                respond(
                    Self.response(state) { state in
                        Self.response(status) { Self.explain(request, state, $0, with: services.explain) }
                    })
            }
        }
    }

    private static func explain(
        _ request: RequestToExplain, _ state: ClusterState, _ status: StatusDocument,
        with explain: AdminServices.Explain
    ) -> AdminResponse {
        guard let source = state.configuration?.source,
            let configuration = try? GatewayConfiguration.load(Array(source.utf8), file: "", as: .stored).value
        else {
            return .problem(
                409, "there is no active configuration that this version of gwnode can read",
                hint: "apply one, or query a node that runs the newest version")
        }
        let result = explain(request, configuration, state.consumers) { name in
            let backends = status.upstreams.first { $0.name == name }?.backends ?? []
            return backends.filter { $0.healthy && $0.mode == BackendAdminMode.enabled.rawValue }.map(\.address)
        }
        return switch result {
        case .success(let document): .json(document)
        case .failure(.invalidURL(let text)):
            .problem(400, "\(text) is not a valid URL", hint: "write it like https://example.org/api")
        case .failure(.invalidRequest(let error)):
            .problem(400, "the gateway would reject this request: \(error.reason)")
        }
    }
}
