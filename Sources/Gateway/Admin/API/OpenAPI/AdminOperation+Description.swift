import Model
import State

extension AdminOperation {
    var description: OpenAPIOperation {
        var description = ownDescription
        if isReviewed {
            description.parameters += [.validate, .strict, .confirm]
            description.errorStatuses += [404, 409]
        }
        return description
    }

    private var ownDescription: OpenAPIOperation {
        switch self {
        case .getDashboard:
            .init(tag: .node, summary: "The web dashboard.", response: .text("text/html; charset=utf-8"))
        case .getLiveness:
            .init(tag: .node, summary: "Liveness probe: succeeds if the process responds.", response: .text())
        case .getReadiness:
            .init(
                tag: .node, summary: "Readiness probe: succeeds if the node serves clients and is not drained.",
                response: .text(),
                errorStatuses: [503])
        case .getMetrics:
            .init(
                tag: .node, summary: "The node's metrics in the Prometheus text format.",
                parameters: [
                    .query("only", "Prefixes of the metrics to send, separated by commas.", ["type": "string"]),
                    .query("without", "Prefixes of the metrics to omit, separated by commas.", ["type": "string"]),
                    .query("upstreams", "The only upstreams to report, separated by commas.", ["type": "string"]),
                ],
                response: .text("text/plain; version=0.0.4; charset=utf-8"))
        case .getDocument:
            .init(
                tag: .node, summary: "This OpenAPI document.",
                response: .init(schema: ["type": "object", "required": ["openapi", "info", "paths"]]))
        case .getVersion: .init(tag: .node, summary: "The node's version.", response: .document(VersionDocument.self))
        case .getAccess:
            .init(tag: .tokens, summary: "The rights of the client.", response: .document(AccessDocument.self))
        case .listTokens: .readOperation(.tokens, "All named tokens, without their values.", TokensDocument.self)
        case .createToken:
            .init(
                tag: .tokens, summary: "Creates a named token, which is revealed only in this response.",
                parameters: [.token], body: .document(TokenRequestDocument.self),
                response: .document(NewTokenDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [409])
        case .revokeToken:
            .init(
                tag: .tokens, summary: "Revokes a named token, and ends its event streams.", parameters: [.token],
                response: .document(AcceptedDocument.self), errorStatuses: OpenAPIOperation.writeErrorStatuses + [404])
        case .getNode:
            .init(tag: .node, summary: "The identity of the responding node.", response: .document(NodeDocument.self))
        case .upgradeNode:
            .init(
                tag: .node,
                summary: "Replaces the running process with the installed binary. Responds when the new process "
                    + "has taken over.",
                response: .document(UpgradeDocument.self), errorStatuses: [409, 503])
        case .holdAddresses:
            .init(
                tag: .node,
                summary: "Tells this node to hold the virtual addresses without a quorum, until a majority returns. It "
                    + "takes those for which no other machine answers.",
                response: .document(AcceptedDocument.self, status: 202), errorStatuses: [409, 503])
        case .releaseAddresses:
            .init(
                tag: .node, summary: "Tells this node to hold no virtual address until a majority returns.",
                response: .document(AcceptedDocument.self, status: 202), errorStatuses: [409, 503])
        case .getStatus: .readOperation(.cluster, "The status of nodes, addresses and backends.", StatusDocument.self)
        case .getHealth: .readOperation(.cluster, "The health of the cluster and its problems.", HealthDocument.self)
        case .getLeader: .readOperation(.cluster, "The current leader.", LeaderDocument.self)
        case .transferLeadership:
            .init(
                tag: .cluster, summary: "Transfers leadership and the virtual addresses to another voter.",
                body: .document(LeadershipMoveDocument.self, isRequired: false),
                response: .document(AcceptedDocument.self, status: 202),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [409])
        case .listEvents:
            .readOperation(
                .cluster, "The most recent cluster events, oldest first.", EventsDocument.self,
                [.query("after", "Only events after this sequence number.", OpenAPIOperation.Parameter.number)])
        case .getSnapshot:
            .init(
                tag: .cluster, summary: "A backup of the replicated state, for `gwnode snapshot restore`.",
                parameters: [.stale], response: .text("application/octet-stream"),
                errorStatuses: OpenAPIOperation.readErrorStatuses)
        case .exportSnapshot:
            .init(
                tag: .cluster, summary: "A backup that includes the encryption key, sealed with a passphrase.",
                parameters: [.stale], body: .document(PassphraseRequest.self),
                response: .text("application/octet-stream"), errorStatuses: OpenAPIOperation.readErrorStatuses)
        case .listSecrets: .readOperation(.secrets, "All secrets, without their values.", SecretsDocument.self)
        case .putSecret: .secretChange("Sets a secret.", .secret, body: .document(SecretDocument.self))
        case .removeSecret: .secretChange("Removes a secret that the configuration does not use.", .secret)
        case .listCertificates:
            .readOperation(
                .secrets, "All certificates, without their keys, and which one each host gets.",
                StoredCertificatesDocument.self)
        case .putCertificate:
            .secretChange(
                "Adds or replaces a certificate.", .certificate, body: .document(CertificateBundleDocument.self))
        case .removeCertificate: .secretChange("Removes a certificate that no listener uses.", .certificate)
        case .restoreCertificate:
            .secretChange("Swaps a certificate with the version that it has replaced.", .certificate)
        case .renewCertificate:
            .secretChange(
                "Starts to order an ACME certificate again. The list of certificates shows the outcome.", .certifiedHost
            )
        case .getEncryptionKey:
            .readOperation(.secrets, "The ID of the encryption key, and what it seals.", EncryptionKeyDocument.self)
        case .rotateEncryptionKey:
            .init(
                tag: .secrets, summary: "Starts to replace the encryption key.",
                response: .document(NewEncryptionKeyDocument.self, status: 202),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [409])
        case .listConsumers: .readOperation(.consumers, "All consumers, without their keys.", ConsumersDocument.self)
        case .putConsumer:
            .consumerChange(
                "Adds a consumer, or changes its groups.", [.consumer],
                body: .document(ConsumerDocument.self, isRequired: false))
        case .removeConsumer: .consumerChange("Removes a consumer. Its keys stop working immediately.", [.consumer])
        case .makeConsumerKey:
            .init(
                tag: .consumers, summary: "Creates an API key, which is revealed only in this response.",
                parameters: [.consumer],
                response: .document(NewKeyDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404, 409])
        case .removeConsumerKey:
            .consumerChange("Revokes an API key immediately.", [.consumer, .consumerKey])
        case .putConsumerPassword:
            .consumerChange(
                "Sets the password. Only its yescrypt hash is stored.", [.consumer],
                body: .document(PasswordDocument.self))
        case .importConsumers:
            .consumerChange(
                "Adds consumers with existing API keys and password hashes, all or nothing.", [],
                body: .document(ConsumerImportDocument.self))
        case .signOut:
            .consumerChange(
                "Ends the OpenID Connect sessions of one person, or all sessions of a provider.", [],
                body: .document(SignOutDocument.self))
        case .removeConsumerPassword: .consumerChange("Revokes the password immediately.", [.consumer])
        case .purgeCache:
            .init(
                tag: .routes, summary: "Purges cached responses on all nodes: by path, by URL, by tag, or all.",
                body: .document(CachePurgeDocument.self), response: .document(AcceptedDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [409])
        case .testNotifications:
            .init(
                tag: .node, summary: "Sends a test message from this node to each webhook, and a heartbeat.",
                response: .document(NotificationTestDocument.self), errorStatuses: [409])
        case .getLive:
            .init(
                tag: .cluster, summary: "Rates and latencies of the last second, by node and upstream.",
                response: .document(LiveDocument.self))
        case .watch: .watch
        case .getConfiguration: .configuration
        case .putConfiguration: .upload
        case .putFiles:
            .init(
                tag: .configuration, summary: "Applies several files as one revision, or only validates them.",
                parameters: [
                    .query("prune", "Remove all other parts.", ["type": "string", "enum": ["true", "false"]]),
                    .message, .ifMatch,
                ], body: .document(FilesDocument.self), response: .document(RevisionDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [409, 412, 422])
        case .removePart:
            .init(
                tag: .configuration, summary: "Removes the part that the parameter `part` names.",
                parameters: [.part, .message, .ifMatch], response: .document(RevisionDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404, 412, 422])
        case .listParts: .readOperation(.configuration, "The parts in force.", PartsDocument.self, [.part])
        case .listRoutes:
            .readOperation(
                .routes, "The routes in force, with their traffic.", RoutesDocument.self, [.part],
                errorStatuses: [404, 409])
        case .listListeners:
            .readOperation(.configuration, "The listeners in force.", ListenersDocument.self, errorStatuses: [409])
        case .listRateLimits:
            .readOperation(.configuration, "The rate limits in force.", RateLimitsDocument.self, errorStatuses: [409])
        case .listQuotas:
            .readOperation(
                .consumers, "What consumers have used of their quotas.", QuotasDocument.self,
                [
                    .query(
                        "consumer", "One consumer. Default: the 1,000 fullest quotas of stored consumers.",
                        ["type": "string"])
                ],
                errorStatuses: [404, 409])
        case .resetQuota:
            .consumerChange(
                "Sets what a consumer has used of a quota to zero.", [], body: .document(QuotaResetDocument.self))
        case .listRequests: .requests
        case .explainFiles:
            .init(
                tag: .routes, summary: "Explains how a request would be handled if the given files were applied.",
                parameters: OpenAPIOperation.explanation.parameters, body: .document(FilesDocument.self),
                response: .document(ExplanationDocument.self),
                errorStatuses: OpenAPIOperation.explanation.errorStatuses + [422])
        case .getHistory:
            .readOperation(
                .configuration, "The retained configuration revisions.", HistoryDocument.self, [.part],
                errorStatuses: [404])
        case .getDifference: .diff
        case .rollBack:
            .init(
                tag: .configuration, summary: "Applies the text of an earlier revision as a new revision.",
                parameters: [.part, .ifMatch], body: .document(RollbackDocument.self, isRequired: false),
                response: .document(RestoredDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404, 412, 422])
        case .listUpstreams, .listBackends:
            .readOperation(.upstreams, "All upstreams and their backends.", BackendsDocument.self)
        case .getUpstream:
            .readOperation(
                .upstreams, "One upstream and its backends.", StatusDocument.Upstream.self, [.upstream],
                errorStatuses: [404])
        case .setBackendMode:
            .init(
                tag: .upstreams, summary: "Enables, drains or disables a backend.",
                parameters: [.upstream, .address], body: .document(BackendModeDocument.self),
                response: .document(ChangedBackendModeDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404])
        case .selectBackend:
            .init(
                tag: .upstreams, summary: "Selects the backend that a failover upstream uses.",
                parameters: [.upstream], body: .document(SelectedBackendDocument.self),
                response: .document(SelectedBackendDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404, 409])
        case .putBackend:
            .backendEdit(
                "Adds a backend to the configuration, or changes its weight. The rest of the text is preserved.",
                body: .document(BackendWeightDocument.self, isRequired: false))
        case .removeBackend: .backendEdit("Removes a backend from the configuration.")
        case .explainRequest: .explanation
        case .putRouteWeight:
            .init(
                tag: .routes,
                summary:
                    "Changes an upstream's weight in a route's traffic split. The rest of the text is preserved.",
                parameters: [.route, .upstream, .ifMatch], body: .document(RouteWeightDocument.self),
                response: .document(RevisionDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404, 409, 412, 422])
        case .listRegistrations:
            .readOperation(
                .upstreams, "The upstream's self-registered backends.", RegistrationsDocument.self, [.upstream],
                errorStatuses: [404])
        case .putRegistration:
            .init(
                tag: .upstreams,
                summary:
                    "Registers a backend, or renews its registration, which otherwise expires after ttlSeconds.",
                parameters: [.upstream, .registration], body: .document(RegistrationDocument.self),
                response: .document(RegisteredDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404, 409])
        case .deleteRegistration:
            .init(
                tag: .upstreams, summary: "Deregisters a backend immediately.",
                parameters: [.upstream, .registration], response: .document(AcceptedDocument.self),
                errorStatuses: OpenAPIOperation.writeErrorStatuses + [404])
        case .listMembers: .readOperation(.members, "All members, including unreachable ones.", MembersDocument.self)
        case .addMember:
            .memberChange("Adds a node to the running cluster.", body: .document(NewMemberDocument.self))
        case .listJoinTokens: .readOperation(.members, "The join tokens that are still valid.", JoinTokensDocument.self)
        case .createJoinToken: .createJoinToken
        case .revokeJoinToken: .revokeJoinToken
        case .getAuthority:
            .readOperation(.members, "The cluster's CA, and the progress of its rotation.", AuthorityDocument.self)
        case .rotateAuthority: .rotateAuthority
        case .removeMember:
            .memberChange("Permanently removes a node, whether or not it is reachable.", query: [.force])
        case .promoteMember: .memberChange("Promotes a learner to voter once it has caught up.")
        case .demoteMember: .memberChange("Makes a voter a learner.", query: [.force])
        case .drainMember:
            .memberChange(
                "Drains a node: it hands leadership and virtual addresses over without loss if another can take them.",
                query: [
                    .query(
                        "wait",
                        "With false, the node serves its connections for moveTimeout instead of up to an hour. The "
                            + "response does not wait; the node's `drain` in the status shows the progress.",
                        ["type": "string", "enum": ["true", "false"]])
                ])
        case .undrainMember: .memberChange("Allows a drained node to lead again.")
        case .listKeys:
            .readOperation(
                .keys, "The keys that start with a prefix.", KeysDocument.self,
                [
                    .query(
                        "prefix", "Only keys that start with this prefix.",
                        ["type": "string", "pattern": "^[A-Za-z0-9._/-]*$", "maxLength": 128])
                ])
        case .getKey: .key
        case .putKey:
            .keyChange(
                "Sets a key.",
                [.key, .ifMatch, .ifNoneMatch], body: .bytes(limit: KeyValueStore.Limit.valueBytes), hasEntityTag: true)
        case .deleteKey: .keyChange("Deletes a key.", [.key, .ifMatch], errorStatuses: [404])
        }
    }
}

extension OpenAPIOperation.Body {
    static func document(_ type: any Decodable.Type, isRequired: Bool = true) -> Self {
        Self(schema: JSONSchemaDeriver.reference(to: type), isRequired: isRequired)
    }

    fileprivate static func bytes(limit: Int) -> Self {
        Self(contentType: "application/octet-stream", schema: ["type": "string", "maxLength": .integer(limit)])
    }
}

extension OpenAPIOperation {
    /// Returns the OpenAPI description of a read operation that is linearizable by default and accepts the `stale`
    /// parameter.
    fileprivate static func readOperation(
        _ tag: Tag, _ summary: String, _ type: any Decodable.Type, _ parameters: [Parameter] = [],
        errorStatuses: [UInt16] = []
    ) -> Self {
        Self(
            tag: tag, summary: summary, parameters: parameters + [.stale], response: .document(type),
            errorStatuses: readErrorStatuses + errorStatuses)
    }

    fileprivate static func consumerChange(_ summary: String, _ parameters: [Parameter], body: Body? = nil) -> Self {
        Self(
            tag: .consumers, summary: summary, parameters: parameters, body: body,
            response: .document(AcceptedDocument.self), errorStatuses: writeErrorStatuses + [404, 409])
    }

    fileprivate static func secretChange(_ summary: String, _ name: Parameter, body: Body? = nil) -> Self {
        Self(
            tag: .secrets, summary: summary, parameters: [name], body: body,
            response: .document(AcceptedDocument.self), errorStatuses: writeErrorStatuses + [404, 409])
    }

    fileprivate static func backendEdit(_ summary: String, body: Body? = nil) -> Self {
        Self(
            tag: .upstreams, summary: summary, parameters: [.upstream, .address, .ifMatch], body: body,
            response: .document(RevisionDocument.self), errorStatuses: writeErrorStatuses + [404, 409, 412, 422])
    }

    fileprivate static func memberChange(_ summary: String, query: [Parameter] = [], body: Body? = nil) -> Self {
        Self(
            tag: .members, summary: summary, parameters: [.node] + query, body: body,
            response: .document(AcceptedDocument.self, status: 202), errorStatuses: writeErrorStatuses + [409])
    }

    fileprivate static let configuration = Self(
        tag: .configuration, summary: "The text of the active configuration, or of an earlier revision.",
        parameters: [
            .revision("revision", "The revision to return. Default: the active one."), .part,
            .query(
                "format", "With json, the text is converted to JSON.", ["type": "string", "enum": ["json5", "json"]]),
            .stale,
        ],
        response: Response(
            contentType: "application/json5", schema: ["type": "string"], hasEntityTag: true, mayBeJSON: true),
        errorStatuses: readErrorStatuses + [404])

    fileprivate static let explanation = Self(
        tag: .routes,
        summary: "Explains which route matches a request and how it is handled. Nothing is sent to a backend.",
        parameters: [
            .url,
            .query("method", "The request method. Default: GET.", ["type": "string"]),
            .query("headers", "The request headers, one per line, such as `X-Beta: 1`.", ["type": "string"]),
            .query("client", "The client's IP address.", ["type": "string"]),
            .query("consumer", "Assume valid credentials of `NAME` or `PROVIDER/NAME`.", ["type": "string"]),
            .query("groups", "Assume that the client is in these groups, one per line.", ["type": "string"]),
            .query("claims", "Assume a valid token with these claims, as a JSON object.", ["type": "string"]),
            .part, .stale,
        ], response: .document(ExplanationDocument.self), errorStatuses: readErrorStatuses + [404, 409])

    fileprivate static let watch = Self(
        tag: .cluster,
        summary: "A stream of server-sent events of these types: hello, history, hour, status, sample, event.",
        parameters: [
            .query("only", "The message types to send, separated by commas.", ["type": "string"]),
            .query("upstreams", "The only upstreams to report, separated by commas.", ["type": "string"]),
            .query("after", "Replay only past events after this sequence number.", Parameter.number),
            Parameter(
                name: "Last-Event-ID", location: .header,
                summary: "Like `after`. Browsers send it when they reconnect.",
                schema: Parameter.number),
        ],
        response: .text("text/event-stream"), errorStatuses: [503])

    fileprivate static let upload = Self(
        tag: .configuration, summary: "Applies a configuration to the whole cluster, or only validates it.",
        parameters: [
            .part,
            .query("name", "The file name to show in validation messages.", ["type": "string"]),
            .message, .ifMatch,
        ],
        body: Body(
            contentType: "application/json5",
            schema: ["type": "string", "maxLength": .integer(ClusterStateCommand.Limit.sourceBytes)]),
        response: .document(RevisionDocument.self), errorStatuses: writeErrorStatuses + [409, 412, 422])

    fileprivate static let diff = Self(
        tag: .configuration, summary: "The changes between two revisions, as a unified diff.",
        parameters: [
            .revision("from", "The older revision. Default: the one before the active one."),
            .revision("to", "The newer revision. Default: the active one."), .part, .stale,
        ], response: .text(), errorStatuses: readErrorStatuses + [404])

    fileprivate static let key = Self(
        tag: .keys, summary: "The value of a key, exactly as it was stored.", parameters: [.key, .stale],
        response: .text("application/octet-stream", hasEntityTag: true), errorStatuses: readErrorStatuses + [404])

    fileprivate static func keyChange(
        _ summary: String, _ parameters: [Parameter], body: Body? = nil, hasEntityTag: Bool = false,
        errorStatuses: [UInt16] = []
    ) -> Self {
        Self(
            tag: .keys, summary: summary, parameters: parameters, body: body,
            response: .document(KeyRevisionDocument.self, hasEntityTag: hasEntityTag),
            errorStatuses: writeErrorStatuses + errorStatuses + [409, 412])
    }
}
