import HTTP
import Model

/// An operation of the admin API. Both request routing and the OpenAPI document are derived from this list, so they
/// cannot diverge. The raw value is the OpenAPI `operationId`.
package enum AdminOperation: String, CaseIterable, Sendable {
    case getDashboard, getLiveness, getReadiness, getMetrics, getDocument, getVersion, getNode, upgradeNode, getStatus,
        getHealth
    case getConfiguration, putConfiguration, getHistory, getDifference, rollBack
    case listUpstreams, getUpstream, listBackends, setBackendMode, selectBackend, putBackend, removeBackend
    case putFiles, listParts, removePart
    case listRoutes, explainRequest, explainFiles, putRouteWeight
    case listRegistrations, putRegistration, deleteRegistration
    case listMembers, addMember, removeMember, promoteMember, demoteMember, drainMember, undrainMember
    case getLeader, transferLeadership
    case getAccess, listTokens, createToken, revokeToken
    case listJoinTokens, createJoinToken, revokeJoinToken, getAuthority, rotateAuthority
    case listEvents, getSnapshot, getLive, watch
    case listSecrets, putSecret, removeSecret, listCertificates, putCertificate, removeCertificate, restoreCertificate
    case renewCertificate
    case getEncryptionKey, rotateEncryptionKey, exportSnapshot
    case listKeys, getKey, putKey, deleteKey
    case listConsumers, putConsumer, removeConsumer, makeConsumerKey, removeConsumerKey, putConsumerPassword,
        removeConsumerPassword
    case importConsumers, signOut
    case purgeCache
    case testNotifications
    case listRequests
    case listListeners, listRateLimits, listQuotas, resetQuota
    case holdAddresses, releaseAddresses

    package var endpoint: AdminRouteTemplate {
        switch self {
        case .getDashboard: .init(.get, "/")
        case .getLiveness: .init(.get, "/livez")
        case .getReadiness: .init(.get, "/readyz")
        case .getMetrics: .init(.get, "/metrics")
        case .getDocument: .init(.get, "/v1/openapi.json")
        case .getVersion: .init(.get, "/v1/version")
        case .getAccess: .init(.get, "/v1/access")
        case .listTokens: .init(.get, "/v1/tokens")
        case .createToken: .init(.post, "/v1/tokens/{name}")
        case .revokeToken: .init(.delete, "/v1/tokens/{name}")
        case .getNode: .init(.get, "/v1/node")
        case .upgradeNode: .init(.post, "/v1/node/upgrade")
        case .holdAddresses: .init(.put, "/v1/node/hold")
        case .releaseAddresses: .init(.delete, "/v1/node/hold")
        case .getStatus: .init(.get, "/v1/status")
        case .getHealth: .init(.get, "/v1/health")
        case .getConfiguration: .init(.get, "/v1/config")
        case .putConfiguration: .init(.put, "/v1/config")
        case .removePart: .init(.delete, "/v1/config")
        case .putFiles: .init(.put, "/v1/config/files")
        case .listParts: .init(.get, "/v1/config/parts")
        case .getHistory: .init(.get, "/v1/config/history")
        case .getDifference: .init(.get, "/v1/config/diff")
        case .rollBack: .init(.post, "/v1/config/rollback")
        case .listUpstreams: .init(.get, "/v1/upstreams")
        case .getUpstream: .init(.get, "/v1/upstreams/{upstream}")
        case .listBackends: .init(.get, "/v1/backends")
        case .setBackendMode: .init(.put, "/v1/backends/{upstream}/{address}")
        case .selectBackend: .init(.put, "/v1/upstreams/{upstream}/selected-backend")
        case .putBackend: .init(.put, "/v1/upstreams/{upstream}/backends/{address}")
        case .removeBackend: .init(.delete, "/v1/upstreams/{upstream}/backends/{address}")
        case .explainRequest: .init(.get, "/v1/explain")
        case .explainFiles: .init(.post, "/v1/explain")
        case .listRoutes: .init(.get, "/v1/routes")
        case .listListeners: .init(.get, "/v1/listeners")
        case .listRateLimits: .init(.get, "/v1/rate-limits")
        case .listQuotas: .init(.get, "/v1/quotas")
        case .resetQuota: .init(.post, "/v1/quotas/reset")
        case .putRouteWeight: .init(.put, "/v1/routes/{route}/weights/{upstream}")
        case .listRegistrations: .init(.get, "/v1/upstreams/{upstream}/registrations")
        case .putRegistration: .init(.put, "/v1/upstreams/{upstream}/registrations/{name}")
        case .deleteRegistration: .init(.delete, "/v1/upstreams/{upstream}/registrations/{name}")
        case .listMembers: .init(.get, "/v1/members")
        case .addMember: .init(.put, "/v1/members/{id}")
        case .removeMember: .init(.delete, "/v1/members/{id}")
        case .promoteMember: .init(.put, "/v1/members/{id}/vote")
        case .demoteMember: .init(.delete, "/v1/members/{id}/vote")
        case .drainMember: .init(.put, "/v1/members/{id}/drain")
        case .undrainMember: .init(.delete, "/v1/members/{id}/drain")
        case .listJoinTokens: .init(.get, "/v1/join-tokens")
        case .createJoinToken: .init(.post, "/v1/join-tokens")
        case .revokeJoinToken: .init(.delete, "/v1/join-tokens/{id}")
        case .getAuthority: .init(.get, "/v1/ca")
        case .rotateAuthority: .init(.post, "/v1/ca/rotate")
        case .getLeader: .init(.get, "/v1/leader")
        case .transferLeadership: .init(.post, "/v1/leader/transfer")
        case .listEvents: .init(.get, "/v1/events")
        case .getSnapshot: .init(.get, "/v1/snapshot")
        case .exportSnapshot: .init(.post, "/v1/snapshot")
        case .listSecrets: .init(.get, "/v1/secrets")
        case .putSecret: .init(.put, "/v1/secrets/{secret}")
        case .removeSecret: .init(.delete, "/v1/secrets/{secret}")
        case .listCertificates: .init(.get, "/v1/certificates")
        case .putCertificate: .init(.put, "/v1/certificates/{certificate}")
        case .removeCertificate: .init(.delete, "/v1/certificates/{certificate}")
        case .restoreCertificate: .init(.post, "/v1/certificates/{certificate}/restore")
        case .renewCertificate: .init(.post, "/v1/acme/certificates/{host}/renew")
        case .getEncryptionKey: .init(.get, "/v1/encryption-key")
        case .rotateEncryptionKey: .init(.post, "/v1/encryption-key/rotate")
        case .listRequests: .init(.get, "/v1/requests")
        case .getLive: .init(.get, "/v1/live")
        case .watch: .init(.get, "/v1/stream")
        case .listConsumers: .init(.get, "/v1/consumers")
        case .putConsumer: .init(.put, "/v1/consumers/{consumer}")
        case .removeConsumer: .init(.delete, "/v1/consumers/{consumer}")
        case .makeConsumerKey: .init(.post, "/v1/consumers/{consumer}/keys")
        case .removeConsumerKey: .init(.delete, "/v1/consumers/{consumer}/keys/{id}")
        case .putConsumerPassword: .init(.put, "/v1/consumers/{consumer}/password")
        case .importConsumers: .init(.post, "/v1/consumers")
        case .signOut: .init(.post, "/v1/sign-outs")
        case .removeConsumerPassword: .init(.delete, "/v1/consumers/{consumer}/password")
        case .purgeCache: .init(.post, "/v1/cache/purge")
        case .testNotifications: .init(.post, "/v1/notifications/test")
        case .listKeys: .init(.get, "/v1/keys")
        case .getKey: .init(.get, "/v1/keys/{key...}")
        case .putKey: .init(.put, "/v1/keys/{key...}")
        case .deleteKey: .init(.delete, "/v1/keys/{key...}")
        }
    }

    /// Whether success means that every reachable node serves the change.
    var waitsUntilInForce: Bool { Self.servedChanges.contains(self) }

    private static let servedChanges: Set<AdminOperation> = [
        .putConfiguration, .putFiles, .removePart, .rollBack, .putBackend, .removeBackend, .putRouteWeight,
        .setBackendMode, .selectBackend, .createToken, .revokeToken, .putSecret, .removeSecret, .putCertificate,
        .removeCertificate, .restoreCertificate, .putConsumer, .removeConsumer, .makeConsumerKey, .removeConsumerKey,
        .putConsumerPassword,
        .removeConsumerPassword, .importConsumers, .signOut, .resetQuota,
    ]

    /// Whether the operation can be harmful, and so takes the parameters of `ReviewOptions`.
    var isReviewed: Bool { Self.reviewedChanges.contains(self) }

    private static let reviewedChanges: Set<AdminOperation> = [
        .putConfiguration, .putFiles, .removePart, .rollBack, .putBackend, .removeBackend, .putRouteWeight,
        .setBackendMode, .deleteRegistration,
        .putCertificate, .restoreCertificate, .putConsumer, .removeConsumer, .removeConsumerKey,
        .removeConsumerPassword, .drainMember, .removeMember,
    ]

    package var isPublic: Bool { requiredAccess == .none }

    /// Returns the operation that matches the request's method and path, with the path parameters. Throws a 404 or 405
    /// response if none matches.
    package static func find(
        _ request: AdminRequest
    ) throws(ParsedAdminOperation.Rejection) -> (operation: AdminOperation, parameters: [String: String]) {
        var methods: [HTTPMethod] = []
        for (operation, endpoint) in table {
            guard let parameters = endpoint.parameters(of: request.path) else { continue }
            if endpoint.accepts(request.method) { return (operation, parameters) }
            methods += endpoint.method == .get ? [.get, .head] : [endpoint.method]
        }
        if methods.isEmpty {
            throw ParsedAdminOperation.rejection(
                404, RejectionCause.noSuchPath.text, "see GET /v1/openapi.json for all paths")
        }
        let allowed = methods.map { "\($0)".uppercased() }.joined(separator: ", ")
        var response = AdminResponse.problem(405, "method not allowed", hint: "use \(allowed)")
        response.allow = allowed
        throw ParsedAdminOperation.Rejection(response: response)
    }

    private static let table = allCases.map { ($0, $0.endpoint) }

    package var requiredAccess: AdminAccessRequirement {
        switch self {
        case .getDashboard, .getLiveness, .getReadiness: .none
        case .getDocument, .getVersion, .getAccess: .anyRole
        case .listTokens, .createToken, .revokeToken: .role(.admin)
        case .getMetrics, .getNode, .getStatus, .getHealth, .getLive, .watch, .listEvents: .role(.read)
        case .listUpstreams, .getUpstream, .listBackends, .listMembers, .getLeader: .role(.read)
        case .getHistory, .listParts, .listRoutes: .orPreview(.roleOrPart(.read))
        case .listRequests: .roleOrPart(.read)
        case .listRegistrations: .roleOrUpstream(.read)
        case .putRegistration, .deleteRegistration: .roleOrUpstream(.register)
        case .setBackendMode, .selectBackend, .putRouteWeight, .purgeCache, .resetQuota: .role(.operate)
        case .holdAddresses, .releaseAddresses, .testNotifications: .role(.operate)
        case .drainMember, .undrainMember, .transferLeadership: .role(.operate)
        case .getAuthority, .listListeners, .listRateLimits, .listQuotas: .role(.read)
        case .listJoinTokens, .createJoinToken, .revokeJoinToken, .rotateAuthority: .role(.admin)
        // The text of a gateway file and the headers in an explanation can contain credentials.
        case .getConfiguration, .getDifference, .explainRequest, .explainFiles: .orPreview(.roleOrPart(.configure))
        case .putConfiguration, .removePart, .rollBack: .orPreviewIfDryRun(.roleOrPart(.configure))
        case .putFiles: .orPreviewIfDryRun(.role(.configure))
        case .putBackend, .removeBackend: .role(.configure)
        case .upgradeNode, .addMember, .removeMember, .promoteMember, .demoteMember, .getSnapshot: .role(.admin)
        case .listCertificates, .getEncryptionKey: .role(.read)
        case .listSecrets: .role(.configure)
        case .putSecret, .removeSecret, .putCertificate, .removeCertificate, .restoreCertificate: .role(.admin)
        case .renewCertificate, .rotateEncryptionKey, .exportSnapshot: .role(.admin)
        case .listKeys, .getKey, .putKey, .deleteKey: .role(.admin)
        case .listConsumers, .putConsumer, .removeConsumer, .makeConsumerKey, .removeConsumerKey: .role(.admin)
        case .putConsumerPassword, .removeConsumerPassword, .importConsumers, .signOut: .role(.admin)
        }
    }
}

/// An HTTP method and a path template whose parameters are in braces.
package struct AdminRouteTemplate: Sendable {
    private enum Segment: Sendable {
        case literal(String)
        case parameter(String)
        /// A parameter written as `{name...}`, which captures this segment and all following ones, including their
        /// slashes.
        case rest(String)
    }

    package let method: HTTPMethod
    /// The path template in OpenAPI syntax.
    package let template: String
    private let segments: [Segment]

    init(_ method: HTTPMethod, _ path: String) {
        self.method = method
        template = path.replacing("...}", with: "}")
        segments = path.split(separator: "/").map { part in
            guard part.hasPrefix("{") else { return .literal(String(part)) }
            return part.hasSuffix("...}")
                ? .rest(String(part.dropFirst().dropLast(4))) : .parameter(String(part.dropFirst().dropLast()))
        }
    }

    /// Returns whether this endpoint serves `method`. A GET endpoint also serves HEAD.
    package func accepts(_ method: HTTPMethod) -> Bool {
        method == self.method || (method == .head && self.method == .get)
    }

    /// Returns the values of the path parameters, or nil if `path` does not match the template.
    package func parameters(of path: [String]) -> [String: String]? {
        guard path.count >= segments.count else { return nil }
        var values: [String: String] = [:]
        for (index, segment) in segments.enumerated() {
            switch segment {
            case .literal(let text): if path[index] != text { return nil }
            case .parameter(let name): values[name] = path[index]
            case .rest(let name):
                values[name] = path[index...].joined(separator: "/")
                return values
            }
        }
        return path.count == segments.count ? values : nil
    }
}
