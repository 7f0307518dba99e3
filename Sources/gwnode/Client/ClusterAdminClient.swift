import Admin
import FoundationEssentials
import HTTP
import Model
import Node
import Posix
import VirtualIP

/// An admin API client that tries several nodes in order, because any of them may be down.
package struct ClusterAdminClient: Sendable {
    private static let pollInterval = Nanoseconds.milliseconds(50)
    /// The time to wait for a leadership transfer. It includes the time that in-flight requests get to finish first.
    private static let transferTimeout = NodeConfiguration.maxMoveTimeout + .seconds(5)
    /// The maximum number of attempts at a leadership transfer. An attempt can fail because another node wins the
    /// election, or because the target resigns immediately.
    private static let maxTransferAttempts = 3
    /// The time in which a node that runs reports the term of a new leader.
    private static let newTermTimeout = Nanoseconds.milliseconds(300)
    /// The leader gives up a transfer within this time of its target's silence. Versions before 0.4.0 do not report that.
    private static let silentTargetTimeout = Nanoseconds.seconds(5)
    private static let reportTimeout = Nanoseconds.seconds(2)

    private var addresses: [AdminAddress]
    private let token: AdminToken?
    private let exchange: @Sendable (AdminClientRequest, AdminAddress) throws(AdminExchangeError) -> AdminClientResponse
    /// Whether the user has named no other node than that of this machine's service.
    var expectsLocalService: Bool = false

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
        var client = self
        client.addresses = [endpoint]
        return client
    }

    /// A client that refuses nodes before the previous release, which ignore parameters such as `validate` and `part` and
    /// would make the wrong change. One still runs after a package has been installed whose upgrade was refused.
    var refusingOlderNodes: ClusterAdminClient {
        var client = ClusterAdminClient(addresses: addresses, token: token) {
            request, address throws(AdminExchangeError) in
            let version: AdminClientResponse
            do throws(AdminExchangeError) { version = try send(.get("/v1/version"), to: address) } catch {
                throw .notSent(error.reason)
            }
            guard version.status == 200 else { return version }
            guard (try? version.decoded(as: VersionDocument.self))?.reviewsChanges == true else {
                throw .notSent("it runs a version before \(Release.previousVersion); upgrade it first")
            }
            return try exchange(request, address)
        }
        client.expectsLocalService = expectsLocalService
        return client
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
        throw refusal ?? unreachable(failures)
    }

    /// Tries the nodes in order until one executes `request`. A request that may already have been executed is retried
    /// only if it is a GET.
    @discardableResult
    package func send(
        _ request: AdminClientRequest, accepting otherStatus: Int? = nil, returnsRefusedReview: Bool = false
    ) throws(CommandError)
        -> AdminClientResponse
    {
        var failures: [String] = []
        var unavailableError: CommandError?
        for address in addresses {
            switch attempt(request, at: address) {
            case .success(let response)
            where (200...202).contains(response.status) || Int(response.status) == otherStatus:
                if let names = response.laggingNodes {
                    Terminal.writeNotice(
                        "warning: the change is not in force yet on \(printable(names)); see `gwnode status`")
                }
                return response
            case .success(let response) where returnsRefusedReview && Self.problem(in: response)?.review != nil:
                return response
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
        throw unavailableError ?? unreachable(failures)
    }

    /// Sends `request` to the first available node and decodes the JSON response body as `type`.
    package func send<Document: Decodable>(
        expecting type: Document.Type, _ request: AdminClientRequest
    ) throws(CommandError) -> Document {
        try send(request).decoded(as: type)
    }

    /// Looks up a cluster member by name, or else by ID.
    package func member(_ nameOrID: String) throws(CommandError) -> StatusDocument.Node {
        let nodes = try status().nodes
        if let node = nodes.first(where: { $0.name == nameOrID }) ?? nodes.first(where: { "\($0.id)" == nameOrID }) {
            return node
        }
        let known = nodes.map { "\($0.name) (\($0.id))" }.joined(separator: ", ")
        throw CommandError(
            .failure, printable("no node \(nameOrID) in this cluster; its nodes are \(known)"))
    }

    /// Transfers leadership and waits until `target` is the leader. If `target` is nil, any leader other than the one
    /// in `before` will do.
    package func transferLeadership(
        from before: StatusDocument, to target: UInt64?
    ) throws(CommandError) -> (leader: StatusDocument.Node, StatusDocument) {
        func isWanted(_ leader: StatusDocument.Node) -> Bool {
            target == nil ? leader.id != before.leader : leader.id == target
        }
        var latest = before
        for attempt in 1...Self.maxTransferAttempts {
            try send(.post("/v1/leader/transfer", json: LeadershipMoveDocument(to: target)))
            let (term, failures) = (latest.term, latest.failedTransfersOfLeader)
            func hasEnded(_ status: StatusDocument) -> Bool {
                latest = status
                // The target may have won an election of its own in the term that `before` already shows.
                let hasNewLeader = status.term > term || status.leader == target
                let hasFailed: Bool =
                    status.failedTransfersOfLeader > failures || attempt > 1 && !status.isInCurrentTerm(target)
                return status.leader != nil && (hasNewLeader || hasFailed)
            }
            _ = try wait(Self.transferTimeout) { hasEnded($0) || $0.nodes.contains { $0.id == target && !$0.alive } }
            if !hasEnded(latest) { _ = try wait(Self.silentTargetTimeout, until: hasEnded) }
            guard latest.term > term, let leader = latest.nodes.first(where: { $0.id == latest.leader }) else { break }
            if isWanted(leader) { return (leader, latest) }
            // A transfer to a node that has paused fails without an election, so another attempt would wait in vain.
            let isResponsive = try wait(Self.newTermTimeout) { status in
                latest = status
                return status.isInCurrentTerm(target)
            }
            guard isResponsive else { break }
        }
        guard let leader = latest.nodes.first(where: { $0.id == latest.leader }) else {
            throw CommandError(.failure, "leadership did not move: there is no leader; try again")
        }
        if isWanted(leader) { return (leader, latest) }
        let outcome = leader.id == before.leader ? "did not move" : "went to another node"
        throw CommandError(
            .failure,
            "leadership \(outcome): \(printable(leader.name)) (\(leader.id)) leads, term \(latest.term); try again")
    }

    /// Returns a line that says how many requests `node` has cut since this status of it, or nothing if it has cut none. Call it
    /// after a planned move away from that node.
    ///
    /// - Parameter expectsCuts: Whether the node was told to end open connections. It counts them only after they are gone.
    package func cutRequestsNotice(of node: StatusDocument.Node, expectsCuts: Bool = false) -> String {
        var latest: StatusDocument.Node?
        // The new leader can be known before the report in which the former one counts the move.
        _ = try? wait(Self.reportTimeout) { status in
            latest = status.nodes.first { $0.id == node.id }
            let hasCounted: Bool = latest?.movedConnections?.lost != node.movedConnections?.lost
            return latest?.role != .leader && (hasCounted || !expectsCuts)
        }
        guard let before = node.movedConnections?.lost, let after = latest?.movedConnections?.lost, after > before
        else { return "" }
        let count = after - before
        let notice =
            "the move cut \(counted(Int(count), "request")) in flight; to wait longer, raise moveTimeout in the node "
            + "file of \(printable(node.name))\n"
        guard let reason = latest?.forwarding?.obstacle ?? latest?.forwarding?.lastFallback else { return notice }
        return notice + printable("connections could not stay on \(node.name), because \(reason)") + "\n"
    }

    /// Waits until the node is no member any more. Returns false on timeout.
    func waitForRemoval(of id: UInt64, isResponder: Bool, _ timeout: Nanoseconds) throws(CommandError) -> Bool {
        do { return try wait(timeout) { status in !status.nodes.contains { $0.id == id } } } catch {
            // A command on the removed node learns of its success when the node has stopped, or its certificate is refused.
            if isResponder, error.code == .unreachable { return true }
            guard error.rejection == .removedNode(id) else { throw error }
            return true
        }
    }

    /// Polls the cluster status until there is a quorum and `condition` holds. Returns false on timeout.
    func wait(
        _ timeout: Nanoseconds, until condition: (StatusDocument) -> Bool
    ) throws(CommandError) -> Bool {
        try sleep(until: .now() + timeout, checkingEvery: Self.pollInterval) { () throws(CommandError) in
            let status = try status()
            return status.quorum && condition(status)
        }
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
            throw .noResponse(
                "not the admin API of gwnode \(Release.previousVersion) or later (HTTP status \(response.status))")
        }
        return document
    }

    private func unreachable(_ failures: [String]) -> CommandError {
        if expectsLocalService, LocalService.isStopped {
            return CommandError(.unreachable, "no node answered: \(LocalService.startAdvice)")
        }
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
        return CommandError(
            code, lines: problem.problems ?? ["\(address): \(problem.line)\(retryHint)"],
            rejection: RejectionCause(detail: problem.detail, problems: problem.problems ?? []))
    }
}

extension StatusDocument {
    fileprivate var failedTransfersOfLeader: UInt64 { nodes.first { $0.id == leader }?.failedTransfers ?? 0 }

    /// Returns whether the target of a transfer is reachable and knows the current term. True if any node will do.
    fileprivate func isInCurrentTerm(_ target: UInt64?) -> Bool {
        target == nil || nodes.contains { $0.id == target && $0.alive && $0.term ?? 0 >= term }
    }
}

extension AdminClientResponse {
    func decoded<Document: Decodable>(as type: Document.Type) throws(CommandError) -> Document {
        guard let document = try? JSONDecoder().decode(type, from: Data(body)) else {
            throw CommandError(.failure, "cannot read the node's response; does it run another version of gwnode?")
        }
        return document
    }
}
