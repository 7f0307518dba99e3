import Model

/// Generates the OpenAPI 3.1 description of the admin API from `AdminOperation` and the document types.
package enum OpenAPIDocument {
    package static func make(version: String) -> JSONValue {
        var paths: [String: JSONValue] = [:]
        for operation in AdminOperation.allCases {
            let endpoint = operation.endpoint
            let path = paths[endpoint.template] ?? [:]
            paths[endpoint.template] = path.with(["\(endpoint.method)": describe(operation)])
        }
        return [
            "openapi": "3.1.0",
            "info": [
                "title": "gwnode admin API", "version": .string(version),
                "description": """
                Any node accepts requests and forwards changes to the leader. Errors are problem details (RFC \
                9457). 503 with `retryable` means that nothing was changed, 504 that a change may still apply. \
                `remoteAdmin`, and `admin` with `adminToken`, require a token for all paths except /, /livez and \
                /readyz. So does a loopback port, except from root and the node's own user; other local users may also \
                read /metrics. Each operation names the role that it needs. \
                Later versions may add properties to any document.
                """,
                "license": ["name": "Apache-2.0", "identifier": "Apache-2.0"],
            ],
            "servers": [["url": "/"]],
            "tags": .array(OpenAPIOperation.Tag.allCases.map { ["name": .string($0.rawValue)] }),
            "security": [["token": []], [:]],
            "paths": JSONValue(members: paths),
            "components": [
                "schemas": JSONValue(members: JSONSchemaDeriver.all),
                "securitySchemes": ["token": ["type": "http", "scheme": "bearer"]],
            ],
        ]
    }

    private static func describe(_ operation: AdminOperation) -> JSONValue {
        let description = operation.description
        var members: [String: JSONValue] = [
            "operationId": .string(operation.rawValue), "summary": .string(description.summary),
            "tags": [.string(description.tag.rawValue)], "responses": responses(description),
            "description": .string("Needs \(operation.requiredAccess)."),
        ]
        if operation.isPublic { members["security"] = [] }
        if !description.parameters.isEmpty {
            members["parameters"] = .array(description.parameters.map(describe))
        }
        if let body = description.body {
            members["requestBody"] = [
                "required": .boolean(body.isRequired), "content": [body.contentType: ["schema": body.schema]],
            ]
        }
        return JSONValue(members: members)
    }

    private static func describe(_ parameter: OpenAPIOperation.Parameter) -> JSONValue {
        [
            "name": .string(parameter.name), "in": .string(parameter.location.rawValue),
            "description": .string(parameter.summary), "required": .boolean(parameter.isRequired),
            "schema": parameter.schema,
        ]
    }

    private static func responses(_ description: OpenAPIOperation) -> JSONValue {
        let response = description.response
        var content: [String: JSONValue] = [response.contentType: ["schema": response.schema]]
        if response.mayBeJSON { content["application/json"] = ["schema": ["type": "object"]] }
        var success: JSONValue = [
            "description": .string(AdminResponse.reasonPhrase(response.status)),
            "content": JSONValue(members: content),
        ]
        if response.hasEntityTag {
            let tag: JSONValue = ["description": "The revision, in quotes.", "schema": ["type": "string"]]
            success = success.with(["headers": ["ETag": tag]])
        }
        var responses = ["\(response.status)": success]
        for status in OpenAPIOperation.commonErrorStatuses + description.errorStatuses {
            responses["\(status)"] = [
                "description": .string(AdminResponse.reasonPhrase(status)),
                "content": [
                    "application/problem+json": ["schema": JSONSchemaDeriver.reference(to: ProblemDetails.self)]
                ],
            ]
        }
        return JSONValue(members: responses)
    }
}

extension JSONSchemaDeriver {
    /// A schema that is listed by name under `components/schemas` in the OpenAPI document.
    private struct NamedSchema {
        let name: String
        let type: ObjectIdentifier
        let schema: JSONValue

        init<Document: Decodable>(_ name: String, _ type: Document.Type) {
            self.name = name
            self.type = ObjectIdentifier(type)
            schema = of(type)
        }
    }

    private static let named: [NamedSchema] = [
        .init("Access", AccessDocument.self), .init("Tokens", TokensDocument.self),
        .init("TokenRequest", TokenRequestDocument.self), .init("NewToken", NewTokenDocument.self),
        .init("Backends", BackendsDocument.self), .init("BackendMode", BackendModeDocument.self),
        .init("ChangedBackendMode", ChangedBackendModeDocument.self),
        .init("BackendWeight", BackendWeightDocument.self), .init("Consumer", ConsumerDocument.self),
        .init("NewKey", NewKeyDocument.self), .init("Password", PasswordDocument.self),
        .init("Consumers", ConsumersDocument.self),
        .init("ConsumerImport", ConsumerImportDocument.self), .init("SignOut", SignOutDocument.self),
        .init("CachePurge", CachePurgeDocument.self), .init("Events", EventsDocument.self),
        .init("Explanation", ExplanationDocument.self), .init("Health", HealthDocument.self),
        .init("History", HistoryDocument.self), .init("KeyRevision", KeyRevisionDocument.self),
        .init("Keys", KeysDocument.self), .init("Leader", LeaderDocument.self),
        .init("LeadershipMove", LeadershipMoveDocument.self), .init("Live", LiveDocument.self),
        .init("Members", MembersDocument.self),
        .init("NewMember", NewMemberDocument.self), .init("Node", NodeDocument.self),
        .init("Problem", ProblemDetails.self), .init("Registered", RegisteredDocument.self),
        .init("Registration", RegistrationDocument.self),
        .init("Registrations", RegistrationsDocument.self), .init("Restored", RestoredDocument.self),
        .init("Revision", RevisionDocument.self), .init("Rollback", RollbackDocument.self),
        .init("RouteWeight", RouteWeightDocument.self), .init("SelectedBackend", SelectedBackendDocument.self),
        .init("Authority", AuthorityDocument.self),
        .init("Files", FilesDocument.self),
        .init("JoinTokenRequest", JoinTokenRequestDocument.self),
        .init("JoinTokens", JoinTokensDocument.self),
        .init("NewJoinToken", NewJoinTokenDocument.self),
        .init("Parts", PartsDocument.self),
        .init("Routes", RoutesDocument.self),
        .init("Requests", RequestsDocument.self),
        .init("Listeners", ListenersDocument.self), .init("RateLimits", RateLimitsDocument.self),
        .init("Quotas", QuotasDocument.self), .init("QuotaReset", QuotaResetDocument.self),
        .init("Secret", SecretDocument.self), .init("Secrets", SecretsDocument.self),
        .init("CertificateBundle", CertificateBundleDocument.self),
        .init("Certificates", StoredCertificatesDocument.self), .init("Passphrase", PassphraseRequest.self),
        .init("EncryptionKey", EncryptionKeyDocument.self), .init("NewEncryptionKey", NewEncryptionKeyDocument.self),
        .init("Status", StatusDocument.self), .init("Upstream", StatusDocument.Upstream.self),
        .init("Upgrade", UpgradeDocument.self), .init("Version", VersionDocument.self),
        .init("NotificationTest", NotificationTestDocument.self),
        .init("Wish", AcceptedDocument.self),
    ]

    static var all: [String: JSONValue] { Dictionary(named.map { ($0.name, $0.schema) }) { first, _ in first } }

    static func reference(to type: any Decodable.Type) -> JSONValue {
        guard let name = named.first(where: { $0.type == ObjectIdentifier(type) })?.name else {
            preconditionFailure("\(type) is missing among the named documents")
        }
        return ["$ref": .string("#/components/schemas/\(name)")]
    }
}
