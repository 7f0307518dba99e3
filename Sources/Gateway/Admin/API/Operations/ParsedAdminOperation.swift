import Configuration
import FoundationEssentials
import Model
import Posix
import Raft
import State
import VirtualIPModel

/// A parsed admin API request: the operation together with its validated arguments.
package indirect enum ParsedAdminOperation: Sendable {
    case dashboard
    case liveness
    case readiness
    case metrics(MetricsFilter)
    case document
    case version
    case access(AdminAccessOperation)
    case node
    case upgrade
    case orderAddresses(LoneHolderOrder)
    case status(AdminServices.Consistency)
    case health(AdminServices.Consistency)
    case configuration(ConfigurationOperation)
    /// Lists the named upstream, or all upstreams if the name is nil.
    case upstreams(named: String?, AdminServices.Consistency)
    case backends(AdminServices.Consistency)
    case listeners(AdminServices.Consistency)
    case rateLimits(AdminServices.Consistency)
    case quotas(of: String?, AdminServices.Consistency)
    case resetQuota(QuotaResetDocument)
    case setMode(BackendKey, BackendAdminMode)
    case selectBackend(BackendKey)
    /// Edits the configuration's source text. Unless `expected` is nil, the active revision must be among its elements.
    case edit(ConfigurationEdit, expected: [ConfigurationRevision]?)
    case registrations(of: String, AdminServices.Consistency)
    case register(BackendRegistrationKey, BackendRegistration)
    case deregister(BackendRegistrationKey)
    case events(after: UInt64, AdminServices.Consistency)
    case liveDocument
    case stream(EventStreamSubscription)
    case members(AdminServices.Consistency)
    case changeMember(MemberChangeCommand.Request, isForced: Bool = false)
    case trust(TrustOperation)
    case leader(AdminServices.Consistency)
    case transferLeadership(to: NodeID?)
    case readKey(KeyValueKey, AdminServices.Consistency)
    case listKeys(prefix: String, AdminServices.Consistency)
    /// Sets a key in the key-value store, or deletes it if `value` is nil, provided that one of the preconditions is
    /// met.
    case changeKey(KeyValueKey, value: [UInt8]?, [KeyValueChange.Condition])
    case snapshot(AdminServices.Consistency)
    case secrets(SecretOperation)
    case consumers(AdminServices.Consistency)
    case changeConsumer(String, APIConsumerChange.Change)
    case createConsumerKey(of: String)
    case signOut(subject: String)
    case importConsumers([APIConsumerImport.Entry])
    case setConsumerPassword(of: String, to: String)
    case purgeCache(CachePurgeSelector)
    case testNotifications
    case requests(parameters: [String: String])

    /// Parses the arguments of an admitted request, or throws the error response for it.
    static func parseArguments(
        _ operation: AdminOperation, _ request: AdminRequest, _ path: PathParameters
    ) throws(Rejection) -> ParsedAdminOperation {
        switch operation {
        case .getDashboard: .dashboard
        case .getLiveness: .liveness
        case .getReadiness: .readiness
        case .getMetrics: .metrics(metricsFilter(request))
        case .getDocument: .document
        case .getVersion: .version
        case .getAccess: .access(.describeClient)
        case .listTokens: .access(.listTokens(try consistency(request)))
        case .createToken: .access(try tokenCreation(request, path))
        case .revokeToken: .access(.revokeToken(try path.token()))
        case .getNode: .node
        case .upgradeNode: .upgrade
        case .holdAddresses: .orderAddresses(.hold)
        case .releaseAddresses: .orderAddresses(.release)
        case .getStatus: .status(try consistency(request))
        case .getHealth: .health(try consistency(request))
        case .getConfiguration: try configuration(reading(request), request)
        case .putConfiguration: try configuration(upload(request), request)
        case .putFiles: try configuration(filesUpload(request), request)
        case .removePart: try configuration(partRemoval(request), request)
        case .listParts: try configuration(.listParts, request)
        case .listRoutes: try configuration(.listRoutes, request)
        case .listListeners: .listeners(try consistency(request))
        case .listRateLimits: .rateLimits(try consistency(request))
        case .listQuotas: .quotas(of: request.query["consumer"], try consistency(request))
        case .resetQuota:
            .resetQuota(
                try decodeBody(QuotaResetDocument.self, in: request, example: #"{"consumer": "acme", "limit": "plan"}"#)
            )
        case .getHistory: try configuration(.history, request)
        case .getDifference:
            try configuration(.diff(from: revision(in: request, "from"), to: revision(in: request, "to")), request)
        case .rollBack:
            try configuration(.rollBack(to: rollbackRevision(request), expected: expectedRevisions(request)), request)
        case .listUpstreams: .upstreams(named: nil, try consistency(request))
        case .getUpstream: .upstreams(named: path["upstream"], try consistency(request))
        case .listBackends: .backends(try consistency(request))
        case .setBackendMode: try modeChange(request, path)
        case .selectBackend: try backendSelection(request, path)
        case .putBackend:
            .edit(.backend(try backendEdit(request, path)), expected: try expectedRevisions(request))
        case .removeBackend:
            .edit(.backend(.remove(try path.backend())), expected: try expectedRevisions(request))
        case .putRouteWeight:
            .edit(.routeWeight(try weight(request, path)), expected: try expectedRevisions(request))
        case .explainRequest: try configuration(.explain(explainedRequest(request), assuming: []), request)
        case .explainFiles: try configuration(.explain(explainedRequest(request), assuming: files(request)), request)
        case .listRegistrations: .registrations(of: path["upstream"], try consistency(request))
        case .putRegistration: .register(try path.registration(), try registration(request))
        case .deleteRegistration: .deregister(try path.registration())
        case .listMembers: .members(try consistency(request))
        case .addMember: .changeMember(try addRequest(request, of: try path.node()))
        case .removeMember: .changeMember(.remove(try path.node()), isForced: try isTrue("force", in: request))
        case .promoteMember: .changeMember(.promote(try path.node()))
        case .demoteMember: .changeMember(.demote(try path.node()), isForced: try isTrue("force", in: request))
        case .drainMember: try drain(request, of: try path.node())
        case .undrainMember: .changeMember(.undrain(try path.node()))
        case .listJoinTokens: .trust(.listTokens(try consistency(request)))
        case .createJoinToken: .trust(try joinTokenCreation(request))
        case .revokeJoinToken: .trust(try joinTokenRevocation(path))
        case .getAuthority: .trust(.readAuthority(try consistency(request)))
        case .rotateAuthority: .trust(.rotateAuthority)
        case .getLeader: .leader(try consistency(request))
        case .transferLeadership: .transferLeadership(to: try transferTarget(request))
        case .listEvents: .events(after: try sequence(request), try consistency(request))
        case .getSnapshot: .snapshot(try consistency(request))
        case .exportSnapshot: .secrets(try snapshotExport(request))
        case .listSecrets: .secrets(.listSecrets(try consistency(request)))
        case .putSecret: .secrets(.edit(try secret(request, path)))
        case .removeSecret: .secrets(.edit(.removeSecret(try path.name(of: "secret"))))
        case .listCertificates: .secrets(.listCertificates(try consistency(request)))
        case .putCertificate: .secrets(.edit(try certificate(request, path)))
        case .removeCertificate: .secrets(.edit(.removeCertificate(try path.name(of: "certificate"))))
        case .renewCertificate: .secrets(.edit(.renewCertificate(path["host"].lowercased())))
        case .restoreCertificate: .secrets(.edit(.restoreCertificate(try path.name(of: "certificate"))))
        case .getEncryptionKey: .secrets(.describeKey(try consistency(request)))
        case .rotateEncryptionKey: .secrets(.rotateKey)
        case .getLive: .liveDocument
        case .watch: .stream(try subscription(request))
        case .listConsumers: .consumers(try consistency(request))
        case .purgeCache: .purgeCache(try purge(request))
        case .testNotifications: .testNotifications
        case .listRequests: .requests(parameters: request.query)
        case .putConsumer: try consumer(request, path)
        case .removeConsumer: .changeConsumer(try path.consumer(), .remove)
        case .makeConsumerKey: .createConsumerKey(of: try path.consumer())
        case .removeConsumerKey: .changeConsumer(try path.consumer(), .removeKey(id: path["id"]))
        case .signOut: try signOut(request)
        case .importConsumers: try consumerImport(request)
        case .putConsumerPassword: .setConsumerPassword(of: try path.consumer(), to: try password(request))
        case .removeConsumerPassword: .changeConsumer(try path.consumer(), .removePassword)
        case .listKeys: .listKeys(prefix: try prefix(request), try consistency(request))
        case .getKey: .readKey(try path.key(), try consistency(request))
        case .putKey: try keyChange(request, try path.key())
        case .deleteKey: .changeKey(try path.key(), value: nil, try conditions(request.fields))
        }
    }

    /// An error that carries the response to a rejected request.
    package struct Rejection: Error {
        package let response: AdminResponse
    }

    static func rejection(_ status: UInt16, _ detail: String, _ hint: String) -> Rejection {
        Rejection(response: .problem(status, detail, hint: hint))
    }

    struct PathParameters {
        let values: [String: String]

        subscript(_ name: String) -> String {
            guard let value = values[name] else { preconditionFailure("the path has no parameter \(name)") }
            return value
        }
    }

    /// Parses the `stale` query parameter, which may be written as `?stale` or `?stale=true`.
    static func consistency(_ request: AdminRequest) throws(Rejection) -> AdminServices.Consistency {
        switch request.query["stale"] {
        case nil, "false": return .linearizable
        case "", "true": return .stale
        case _: throw rejection(400, "invalid parameter stale", "use true or false, or omit it")
        }
    }

    /// Decodes the JSON request body. If the body is invalid, the error response shows `example`.
    static func decodeBody<Document: Decodable>(
        _ type: Document.Type, in request: AdminRequest, example: String
    ) throws(Rejection) -> Document {
        guard let document = try? JSONDecoder().decode(type, from: Data(request.body)) else {
            throw rejection(400, "invalid request body", "send JSON like \(example)")
        }
        return document
    }

    private static func purge(_ request: AdminRequest) throws(Rejection) -> CachePurgeSelector {
        let document = try decodeBody(CachePurgeDocument.self, in: request, example: CachePurgeDocument.example)
        do {
            return try document.purge()
        } catch {
            throw rejection(400, "invalid purge: \(error.message)", error.hint)
        }
    }

    private static func sequence(_ request: AdminRequest) throws(Rejection) -> UInt64 {
        try number(ofEvent: request.query["after"], "the parameter after") ?? 0
    }

    private static func number(ofEvent text: String?, _ source: String) throws(Rejection) -> UInt64? {
        guard let text else { return nil }
        guard let revision = ConfigurationRevision(parsing: text) else {
            throw rejection(400, "\(source) is not a number", "use the sequence number of an event")
        }
        return revision.number
    }

    private static func list(_ parameter: String, in request: AdminRequest) -> Set<String>? {
        request.query[parameter].map { Set($0.split(separator: ",").map(String.init)) }
    }

    private static func metricsFilter(_ request: AdminRequest) -> MetricsFilter {
        MetricsFilter(
            only: list("only", in: request), without: list("without", in: request) ?? [],
            upstreams: list("upstreams", in: request))
    }

    /// Parses an event stream subscription from `?only=status,event`, `?after=N`, and the `Last-Event-ID` header that a
    /// browser sends when it reconnects.
    private static func subscription(_ request: AdminRequest) throws(Rejection) -> EventStreamSubscription {
        var subscription = EventStreamSubscription()
        let queryValue = try number(ofEvent: request.query["after"], "the parameter after")
        let headerValue = try number(ofEvent: request.fields.lastEventID, "Last-Event-ID")
        subscription.after = queryValue ?? headerValue
        subscription.upstreams = list("upstreams", in: request)
        guard let only = request.query["only"] else { return subscription }
        subscription.topics = []
        for topicName in only.split(separator: ",") {
            guard let topic = EventStreamSubscription.Topic(rawValue: String(topicName)) else {
                let topics = EventStreamSubscription.Topic.allCases.map(\.rawValue).joined(separator: ", ")
                throw rejection(400, "unknown message type \(topicName)", "use \(topics)")
            }
            subscription.topics.insert(topic)
        }
        return subscription
    }

    /// Parses the revision numbers in an `If-Match` value (RFC 9110, section 13.1.1). Revisions are strong entity tags.
    static func numbers(ifMatch field: String) throws(Rejection) -> [UInt64] {
        let tags = AdminResponse.tags(in: field)
        let numbers = tags.prefix(maximumTags).compactMap { tag -> UInt64? in
            guard tag.count > 2, tag.hasPrefix("\""), tag.hasSuffix("\"") else { return nil }
            return ConfigurationRevision(parsing: tag.dropFirst().dropLast())?.number
        }
        guard !numbers.isEmpty, numbers.count == tags.count else {
            throw rejection(
                400, "invalid revision in If-Match",
                "send a quoted revision such as \"3\", up to \(maximumTags) separated by commas, or *")
        }
        return numbers
    }

    private static let maximumTags = 16
}

extension ConfigurationRevision {
    /// Parses decimal digits, without a sign.
    package init?(parsing text: some StringProtocol) {
        guard text.utf8.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }), let number = UInt64(text) else {
            return nil
        }
        self.init(number)
    }
}
