import FoundationEssentials
import Gateway

/// An admin API client that tries several nodes in order, because any of them may be down.
package struct ClusterClient: Sendable {
    private let addresses: [AdminAddress]
    private let token: AdminToken?
    private let exchange: @Sendable (AdminClientRequest, AdminAddress) throws(AdminExchangeError) -> AdminClientResponse

    /// Creates a client. If `identity` is set, TCP endpoints are contacted over TLS.
    package init(addresses: [AdminAddress], token: AdminToken? = nil, identity: AdminClientIdentity? = nil) {
        self.init(addresses: addresses, token: token) { call, place throws(AdminExchangeError) in
            try AdminExchange.run(call, at: place, as: identity)
        }
    }

    package init(
        addresses: [AdminAddress], token: AdminToken? = nil,
        exchange: @escaping @Sendable (AdminClientRequest, AdminAddress) throws(AdminExchangeError) -> AdminClientResponse
    ) {
        self.addresses = addresses
        self.token = token
        self.exchange = exchange
    }

    /// Returns a copy of this client that contacts only `endpoint`.
    func asking(_ place: AdminAddress) -> ClusterClient {
        ClusterClient(addresses: [place], token: token, exchange: exchange)
    }

    /// Returns the status from the first node that has a quorum, or else from the first node that responds.
    package func status(
        _ consistency: AdminServices.Consistency = .linearizable
    ) throws(CommandError) -> StatusDocument {
        var withoutQuorum: StatusDocument?
        var failures: [String] = []
        for address in addresses {
            do throws(AdminExchangeError) {
                let call = AdminClientRequest.get("/v1/status", [], consistency, timeout: AdminClientRequest.statusTimeout)
                let document = try decode(StatusDocument.self, send(call, to: address))
                if document.quorum { return document }
                withoutQuorum = withoutQuorum ?? document
            } catch {
                failures.append("\(address): \(error.reason)")
            }
        }
        if let withoutQuorum { return withoutQuorum }
        throw Self.unreachable(failures)
    }

    /// Returns a copy of this client without the nodes that predate feature levels, because those nodes silently ignore
    /// unknown parameters.
    package func askingNewNodes(for what: String) throws(CommandError) -> ClusterClient {
        var old: [String] = []
        let new = addresses.filter { address in
            guard let status = try? asking(address).status(.stale) else { return true }
            if status.featureLevel == nil { old.append("\(address)") }
            return status.featureLevel != nil
        }
        guard !new.isEmpty else {
            throw CommandError(
                .failure,
                "\(old.joined(separator: ", ")): this node runs an older version of gwnode, which has no \(what); upgrade it first"
            )
        }
        return ClusterClient(addresses: new, token: token, exchange: exchange)
    }

    /// Tries the nodes in order until one executes `request`. A request that may already have been executed is retried
    /// only if it is a GET.
    package func ask(_ call: AdminClientRequest) throws(CommandError) -> AdminClientResponse {
        var failures: [String] = []
        var refusal: CommandError?
        for address in addresses {
            switch attempt(call, at: address) {
            case .success(let answer) where (200...202).contains(answer.status): return answer
            case .success(let answer) where answer.status == 503: refusal = Self.failure(answer, from: address)
            case .success(let answer): throw Self.failure(answer, from: address)
            case .failure(.noAnswer(let reason)) where call.method != .get:
                throw CommandError(
                    .unreachable,
                    "\(address): \(reason); the command may or may not have taken effect, see `gwnode status`")
            case .failure(let error): failures.append("\(address): \(error.reason)")
            }
        }
        throw refusal ?? Self.unreachable(failures)
    }

    /// Sends `request` to the first available node and decodes the JSON response body as `type`.
    package func ask<Document: Decodable>(
        for type: Document.Type, _ call: AdminClientRequest
    ) throws(CommandError) -> Document {
        let answer = try ask(call)
        guard let document = try? JSONDecoder().decode(type, from: Data(answer.body)) else {
            throw CommandError(.failure, "cannot read the node's response; does it run another version of gwnode?")
        }
        return document
    }

    private func attempt(_ call: AdminClientRequest, at address: AdminAddress) -> Result<AdminClientResponse, AdminExchangeError> {
        do throws(AdminExchangeError) { return .success(try send(call, to: address)) } catch { return .failure(error) }
    }

    private func send(_ call: AdminClientRequest, to address: AdminAddress) throws(AdminExchangeError) -> AdminClientResponse {
        var call = call
        call.token = token
        return try exchange(call, address)
    }

    private func decode<Document: Decodable>(
        _ type: Document.Type, _ answer: AdminClientResponse
    ) throws(AdminExchangeError) -> Document {
        guard answer.status == 200, let document = try? JSONDecoder().decode(type, from: Data(answer.body)) else {
            throw .noAnswer("not a gwnode admin API (HTTP status \(answer.status))")
        }
        return document
    }

    private static func unreachable(_ failures: [String]) -> CommandError {
        let reasons = failures.joined(separator: "; ")
        return CommandError(
            .unreachable, "no node answered (\(reasons)); is a node running, and is --admin or GWNODE_ADMIN correct?")
    }

    /// Converts an error response into a command error. Validation problems are passed on without a prefix, because
    /// scripts parse them.
    private static func failure(_ answer: AdminClientResponse, from address: AdminAddress) -> CommandError {
        let code: ExitCode = answer.status == 503 || answer.status == 504 ? .noQuorum : .failure
        guard let problem = try? JSONDecoder().decode(ProblemDetails.self, from: Data(answer.body)) else {
            return CommandError(code, "\(address) responded with HTTP status \(answer.status) and no reason")
        }
        let mark = problem.retryable == true ? " (try again)" : ""
        return CommandError(code, lines: problem.problems ?? ["\(address): \(problem.line)\(mark)"])
    }
}
