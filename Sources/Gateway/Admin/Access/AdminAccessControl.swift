import Glibc
import Model
import Posix
import Raft
import TLS

/// Decides who sent an admin API request, and whether that client may make it. The decision uses only this node's own
/// state, so it needs no quorum. It is final: the leader receives the resulting change, never the request.
package struct AdminAccessControl: Sendable {
    /// The clients that have all rights on a listener without a named token.
    package enum FullAccess: Sendable {
        /// Clients of the kind `owner`, and those with a certificate that the listener has verified.
        case owners
        /// Those who present the node file's `adminToken`.
        case holders(of: AdminToken)
        case nobody
    }

    package struct Admission: Sendable {
        package var operation: AdminOperation
        package var parameters: [String: String]
        /// Nil if the client may call the operation without saying who it is.
        package var principal: AdminPrincipal?
    }

    package typealias Rejection = ParsedAdminOperation.Rejection

    var fullAccess: FullAccess
    private let allowedHosts: Set<String>
    private let services: any AdminAccessServices

    /// - Parameter allowedHosts: The lowercase host names under which clients may reach a listener without a token.
    package init(fullAccess: FullAccess, allowedHosts: Set<String>, services: any AdminAccessServices) {
        self.fullAccess = fullAccess
        self.allowedHosts = allowedHosts
        self.services = services
    }

    var requiresToken: Bool {
        switch fullAccess {
        case .owners: false
        case .holders, .nobody: true
        }
    }

    /// Finds the operation for a request head and checks that the client may call it.
    package func admit(_ request: AdminRequest, at now: WallTime) throws(Rejection) -> Admission {
        if let refusal = CrossSiteProtection.rejection(
            of: request.fields, allowedHosts: requiresToken ? nil : allowedHosts)
        {
            throw Rejection(response: refusal)
        }
        let (operation, parameters) = try AdminOperation.find(request)
        if isOpen(operation, to: request) { return Admission(operation: operation, parameters: parameters) }
        let principal = try authenticate(request, at: now)
        let requirement = operation.requiredAccess
        let part = parameters["part"] ?? request.query["part"]
        let isDryRun: Bool = (try? ParsedAdminOperation.reviewOptions(request))?.isDryRun == true
        guard requirement.isMet(by: principal.grant, upstream: parameters["upstream"], part: part, isDryRun: isDryRun)
        else { throw Self.forbidden(requirement, for: principal) }
        return Admission(operation: operation, parameters: parameters, principal: principal)
    }

    func checkAdmission(_ head: AdminRequest, _ log: AdminRequestLog) -> AdminRequestReader.Admission {
        do throws(Rejection) {
            guard let principal = try admit(head, at: .now()).principal else { return .publicEndpoint }
            return principal.grant.role == .preview ? .preview : .authenticated
        } catch {
            log.recordRefusal(of: head, error.response)
            return .refused(error.response)
        }
    }

    private func isOpen(_ operation: AdminOperation, to request: AdminRequest) -> Bool {
        if requiresToken { return operation.isPublic }
        if request.isFromOwner { return false }
        // Prometheus runs as a user of its own. A route, however, would show the metrics to everybody.
        return operation.isPublic || operation == .getMetrics && request.clientKind == .otherUser
    }

    private func authenticate(_ request: AdminRequest, at now: WallTime) throws(Rejection) -> AdminPrincipal {
        if case .node(let name) = request.certificate, services.isRemoved(NodeID(name.node)) {
            throw ParsedAdminOperation.rejection(
                403, RejectionCause.removedNode(name.node).text, "use that of a member or an operator")
        }
        let unrestricted = AdminPrincipal(author: request.author, grant: .role(.admin))
        let authorization = request.fields.authorization
        if case .holders(let token) = fullAccess, token.isPresented(by: authorization) { return unrestricted }
        // A named token limits its client even where none is needed, so that a tunnel or proxy can pass one on.
        if let text = AdminToken.credentials(in: authorization), text.hasPrefix(NamedAdminToken.prefix) {
            let token = try namedToken(text, at: now)
            return AdminPrincipal(
                author: "token \(token.name) from \(request.author)", grant: token.grant, tokenName: token.name)
        }
        switch fullAccess {
        case .owners:
            guard request.isFromOwner else { throw Self.refusal(ofStranger: request.clientKind) }
            return unrestricted
        case .holders: throw Self.unauthorized("the token is missing or wrong", Self.howToSend)
        case .nobody:
            throw Self.unauthorized("the token is missing or wrong", "make one \(Self.howToGetToken)")
        }
    }

    private func namedToken(_ text: String, at now: WallTime) throws(Rejection) -> NamedAdminToken {
        guard let tokens = services.adminTokens else {
            throw Rejection(
                response: .problem(503, "this node is starting or outdated and cannot check tokens", isRetryable: true))
        }
        let hint = "make a new one with `gwnode tokens create`"
        guard let token = tokens.token(matching: text) else {
            throw Self.unauthorized("the token is wrong or was revoked", hint)
        }
        if let expiry = token.expiresAt, token.hasExpired(at: now) {
            throw Self.unauthorized("the token \(token.name) expired at \(expiry)", hint)
        }
        return token
    }

    private static let howToSend =
        "send it as Authorization: Bearer TOKEN; gwnode takes --token-file and GWNODE_TOKEN_FILE"

    private static let howToGetToken: String = "with `gwnode tokens create` on a node, and \(howToSend)"

    private static func refusal(ofStranger kind: AdminClientKind) -> Rejection {
        let alternative: String = "or make a token \(howToGetToken)"
        switch kind {
        case .gateway:
            return unauthorized(
                "a request that comes through the gateway needs a token", "give its route auth, \(alternative)")
        case .owner, .otherUser:
            let user: UInt32 = geteuid()
            let owners: String = user == 0 ? "root" : "root and the user \(ProcessUser.name(of: user) ?? "\(user)")"
            return unauthorized("only \(owners) may do this without a token", "use sudo, \(alternative)")
        case .unidentified:
            return unauthorized(
                "the kernel does not tell which user has made this connection, so it needs a token",
                "set admin to a Unix socket in the node file, \(alternative)")
        }
    }

    private static func unauthorized(_ detail: String, _ hint: String) -> Rejection {
        var response = AdminResponse.problem(401, detail, hint: hint)
        response.challenge = "Bearer realm=\"gwnode\""
        return Rejection(response: response)
    }

    private static func forbidden(_ requirement: AdminAccessRequirement, for principal: AdminPrincipal) -> Rejection {
        let advice = principal.grant.parts == nil ? "" : "; to work on one of its parts, add --part NAME"
        return ParsedAdminOperation.rejection(
            403, "the token \(principal.tokenName ?? "") has only the \(principal.grant)",
            "this needs \(requirement)\(advice)")
    }
}

extension AdminRequest {
    fileprivate var isFromOwner: Bool { clientKind == .owner || certificate != nil }
}
