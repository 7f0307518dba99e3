import Admin
import FoundationEssentials
import HTTP
import Model
import Node

/// An admin API client that tries several nodes in order, because any of them may be down.
package struct ClusterAdminClient: Sendable {
    private let addresses: [AdminAddress]
    private let token: AdminToken?
    private let exchange: @Sendable (AdminClientRequest, AdminAddress) throws(AdminExchangeError) -> AdminClientResponse

    /// Creates a client. If `identity` is set, TCP endpoints are contacted over TLS.
    package init(addresses: [AdminAddress], token: AdminToken? = nil, identity: AdminClientTLS? = nil) {
        self.init(addresses: addresses, token: token) { request, endpoint throws(AdminExchangeError) in
            try AdminExchange.run(request, at: endpoint, as: identity)
        }
    }

    package init(
        addresses: [AdminAddress], token: AdminToken? = nil,
        exchange:
            @escaping @Sendable (AdminClientRequest, AdminAddress) throws(AdminExchangeError) -> AdminClientResponse
    ) {
        self.addresses = addresses
        self.token = token
        self.exchange = exchange
    }

    /// Returns a copy of this client that contacts only `endpoint`.
    func targeting(_ endpoint: AdminAddress) -> ClusterAdminClient {
        ClusterAdminClient(addresses: [endpoint], token: token, exchange: exchange)
    }

    /// A client for each of the nodes.
    var nodes: [ClusterAdminClient] { addresses.map(targeting) }

    /// Returns the status from the first node that has a quorum, or else from the first node that responds.
    package func status(
        _ consistency: AdminServices.Consistency = .linearizable
    ) throws(CommandError) -> StatusDocument {
        var withoutQuorum: StatusDocument?
        var refusal: CommandError?
        var failures: [String] = []
        for address in addresses {
            do throws(AdminExchangeError) {
                let request = AdminClientRequest.get(
                    "/v1/status", [], consistency, timeout: AdminClientRequest.statusTimeout)
                let response = try send(request, to: address)
                if Self.problem(in: response) != nil {
                    refusal = refusal ?? Self.failure(response, from: address)
                    continue
                }
                let document = try decode(StatusDocument.self, response)
                if document.quorum { return document }
                withoutQuorum = withoutQuorum ?? document
            } catch {
                failures.append("\(address): \(error.reason)")
            }
        }
        if let withoutQuorum { return withoutQuorum }
        throw refusal ?? Self.unreachable(failures)
    }

    /// Returns a copy of this client without the nodes whose version predates feature levels, because those nodes
    /// silently ignore unknown request parameters.
    package func excludingOldNodes(for feature: String) throws(CommandError) -> ClusterAdminClient {
        var oldNodes: [String] = []
        let newNodes = addresses.filter { address in
            guard let status = try? targeting(address).status(.stale) else { return true }
            if status.featureLevel == nil { oldNodes.append("\(address)") }
            return status.featureLevel != nil
        }
        guard !newNodes.isEmpty else {
            throw CommandError(
                .failure,
                "\(oldNodes.joined(separator: ", ")): this node runs an older version of gwnode, which has no \(feature); upgrade it first"
            )
        }
        return ClusterAdminClient(addresses: newNodes, token: token, exchange: exchange)
    }

    /// Tries the nodes in order until one executes `request`. A request that may already have been executed is retried
    /// only if it is a GET.
    package func send(_ request: AdminClientRequest) throws(CommandError) -> AdminClientResponse {
        var failures: [String] = []
        var unavailableError: CommandError?
        for address in addresses {
            switch attempt(request, at: address) {
            case .success(let response) where (200...202).contains(response.status): return response
            case .success(let response) where response.status == 503:
                unavailableError = Self.failure(response, from: address)
            case .success(let response): throw Self.failure(response, from: address)
            case .failure(.noResponse(let reason)) where request.method != .get:
                throw CommandError(
                    .unreachable,
                    "\(address): \(reason); the command may or may not have taken effect, see `gwnode status`")
            case .failure(let error): failures.append("\(address): \(error.reason)")
            }
        }
        throw unavailableError ?? Self.unreachable(failures)
    }

    /// Sends `request` to the first available node and decodes the JSON response body as `type`.
    package func send<Document: Decodable>(
        expecting type: Document.Type, _ request: AdminClientRequest
    ) throws(CommandError) -> Document {
        let response = try send(request)
        guard let document = try? JSONDecoder().decode(type, from: Data(response.body)) else {
            throw CommandError(.failure, "cannot read the node's response; does it run another version of gwnode?")
        }
        return document
    }

    private func attempt(_ request: AdminClientRequest, at address: AdminAddress) -> Result<
        AdminClientResponse, AdminExchangeError
    > {
        do throws(AdminExchangeError) { return .success(try send(request, to: address)) } catch {
            return .failure(error)
        }
    }

    private func send(_ request: AdminClientRequest, to address: AdminAddress) throws(AdminExchangeError)
        -> AdminClientResponse
    {
        var request = request
        request.token = token
        return try exchange(request, address)
    }

    private func decode<Document: Decodable>(
        _ type: Document.Type, _ response: AdminClientResponse
    ) throws(AdminExchangeError) -> Document {
        guard response.status == 200, let document = try? JSONDecoder().decode(type, from: Data(response.body)) else {
            throw .noResponse("not a gwnode admin API (HTTP status \(response.status))")
        }
        return document
    }

    private static func unreachable(_ failures: [String]) -> CommandError {
        let reasons = failures.joined(separator: "; ")
        return CommandError(
            .unreachable, "no node answered (\(reasons)); is a node running, and is --admin or GWNODE_ADMIN correct?")
    }

    private static func problem(in response: AdminClientResponse) -> ProblemDetails? {
        response.status < 400 ? nil : try? JSONDecoder().decode(ProblemDetails.self, from: Data(response.body))
    }

    /// Converts an error response into a command error. Validation problems are passed on without a prefix, because
    /// scripts parse them.
    private static func failure(_ response: AdminClientResponse, from address: AdminAddress) -> CommandError {
        let code: ExitCode = response.status == 503 || response.status == 504 ? .noQuorum : .failure
        guard let problem = problem(in: response) else {
            return CommandError(code, "\(address) responded with HTTP status \(response.status) and no reason")
        }
        let retryHint = problem.retryable == true ? " (try again)" : ""
        return CommandError(code, lines: problem.problems ?? ["\(address): \(problem.line)\(retryHint)"])
    }
}
