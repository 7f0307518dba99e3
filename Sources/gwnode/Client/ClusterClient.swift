import FoundationEssentials
import Gateway

/// An admin API client that tries several nodes in order, because any of them may be down.
package struct ClusterClient: Sendable {
    private let addresses: [AdminPlace]
    private let token: AdminToken?
    private let exchange: @Sendable (AdminCall, AdminPlace) throws(AdminExchangeError) -> AdminAnswer

    /// Creates a client. If `identity` is set, TCP endpoints are contacted over TLS.
    package init(addresses: [AdminPlace], token: AdminToken? = nil, identity: AdminIdentity? = nil) {
        self.init(addresses: addresses, token: token) { call, place throws(AdminExchangeError) in
            try AdminExchange.run(call, at: place, as: identity)
        }
    }

    package init(
        addresses: [AdminPlace], token: AdminToken? = nil,
        exchange: @escaping @Sendable (AdminCall, AdminPlace) throws(AdminExchangeError) -> AdminAnswer
    ) {
        self.addresses = addresses
        self.token = token
        self.exchange = exchange
    }

    /// Returns a copy of this client that contacts only `endpoint`.
    func asking(_ place: AdminPlace) -> ClusterClient {
        ClusterClient(addresses: [place], token: token, exchange: exchange)
    }

    /// Returns the status from the first node that has a quorum, or else from the first node that responds.
    package func status(
        _ consistency: AdminServices.Consistency = .linearizable
    ) throws(CommandFailure) -> StatusDocument {
        var withoutQuorum: StatusDocument?
        var failures: [String] = []
        for address in addresses {
            do throws(AdminExchangeError) {
                let call = AdminCall.get("/v1/status", [], consistency, timeout: AdminCall.statusTimeout)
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
    package func askingNewNodes(for what: String) throws(CommandFailure) -> ClusterClient {
        var old: [String] = []
        let new = addresses.filter { address in
            guard let status = try? asking(address).status(.stale) else { return true }
            if status.featureLevel == nil { old.append("\(address)") }
            return status.featureLevel != nil
        }
        guard !new.isEmpty else {
            throw CommandFailure(
                .failure,
                "\(old.joined(separator: ", ")): this node runs an older version of gwnode, which has no \(what); upgrade it first"
            )
        }
        return ClusterClient(addresses: new, token: token, exchange: exchange)
    }

    /// Tries the nodes in order until one executes `request`. A request that may already have been executed is retried
    /// only if it is a GET.
    package func ask(_ call: AdminCall) throws(CommandFailure) -> AdminAnswer {
        var failures: [String] = []
        var refusal: CommandFailure?
        for address in addresses {
            switch attempt(call, at: address) {
            case .success(let answer) where (200...202).contains(answer.status): return answer
            case .success(let answer) where answer.status == 503: refusal = Self.failure(answer, from: address)
            case .success(let answer): throw Self.failure(answer, from: address)
            case .failure(.noAnswer(let reason)) where call.method != .get:
                throw CommandFailure(
                    .unreachable,
                    "\(address): \(reason); the command may or may not have taken effect, see `gwnode status`")
            case .failure(let error): failures.append("\(address): \(error.reason)")
            }
        }
        throw refusal ?? Self.unreachable(failures)
    }

    /// Sends `request` to the first available node and decodes the JSON response body as `type`.
    package func ask<Document: Decodable>(
        for type: Document.Type, _ call: AdminCall
    ) throws(CommandFailure) -> Document {
        let answer = try ask(call)
        guard let document = try? JSONDecoder().decode(type, from: Data(answer.body)) else {
            throw CommandFailure(.failure, "cannot read the node's response; does it run another version of gwnode?")
        }
        return document
    }

    private func attempt(_ call: AdminCall, at address: AdminPlace) -> Result<AdminAnswer, AdminExchangeError> {
        do throws(AdminExchangeError) { return .success(try send(call, to: address)) } catch { return .failure(error) }
    }

    private func send(_ call: AdminCall, to address: AdminPlace) throws(AdminExchangeError) -> AdminAnswer {
        var call = call
        call.token = token
        return try exchange(call, address)
    }

    private func decode<Document: Decodable>(
        _ type: Document.Type, _ answer: AdminAnswer
    ) throws(AdminExchangeError) -> Document {
        guard answer.status == 200, let document = try? JSONDecoder().decode(type, from: Data(answer.body)) else {
            throw .noAnswer("not a gwnode admin API (HTTP status \(answer.status))")
        }
        return document
    }

    private static func unreachable(_ failures: [String]) -> CommandFailure {
        let reasons = failures.joined(separator: "; ")
        return CommandFailure(
            .unreachable, "no node answered (\(reasons)); is a node running, and is --admin or GWNODE_ADMIN correct?")
    }

    /// Converts an error response into a command error. Validation problems are passed on without a prefix, because
    /// scripts parse them.
    private static func failure(_ answer: AdminAnswer, from address: AdminPlace) -> CommandFailure {
        let code: ExitCode = answer.status == 503 || answer.status == 504 ? .noQuorum : .failure
        guard let problem = try? JSONDecoder().decode(ProblemDetails.self, from: Data(answer.body)) else {
            return CommandFailure(code, "\(address) responded with HTTP status \(answer.status) and no reason")
        }
        let mark = problem.retryable == true ? " (try again)" : ""
        return CommandFailure(code, lines: problem.problems ?? ["\(address): \(problem.line)\(mark)"])
    }
}
