import HTTP
import Model
import Posix
import Synchronization

/// The authentication and authorization rules of a route: which credentials it accepts and which consumers may use it.
struct RouteAuthRules {
    private static let maxKeyLength = 512
    /// At most this many candidate API keys in one request are looked up.
    private static let maxKeysPerRequest = 4

    /// The names of the API consumers that may use the route, with groups written as `group:NAME`. An empty list allows
    /// every authenticated consumer.
    private let allowedConsumers: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The header fields from which backends learn the consumer's identity. Clients must not be able to set them.
    let identityFields: FieldNameSet
    /// Whether API keys are accepted in the conventional fields: `apikey`, `X-API-Key` and `Authorization: Bearer`.
    private let acceptsAPIKeys: Bool
    /// The names of additional header fields that carry API keys, as configured by the route's auth providers.
    private let customKeyFields: UnsafeBufferPointer<UnsafeRawBufferPointer>
    let acceptsPasswords: Bool
    /// The route's JWT issuers. The references are unretained because the routing table keeps the issuers alive.
    let issuers: UnsafeBufferPointer<Unmanaged<JWTIssuer>>
    private let epochs: UnsafeBufferPointer<UnsafeMutablePointer<Atomic<UInt64>>>
    /// The external authentication server that decides if no other credential identifies the client.
    let forwardAuth: UnsafePointer<CompiledForwardAuth>?
    /// The complete `WWW-Authenticate` field lines for a 401 response.
    let challenge: UnsafeRawBufferPointer
    /// The `WWW-Authenticate` field lines for a client that presented an invalid bearer token (RFC 6750 section 3).
    let invalidTokenChallenge: UnsafeRawBufferPointer

    /// Compiles the authentication and authorization rules of a route.
    ///
    /// - Parameters:
    ///   - providers: All configured auth providers, not only those of this route.
    ///   - issuers: The JWT issuers, by auth provider name.
    ///   - forwardTarget: The index of the forward-auth upstream in `RoutingTable.targets`.
    init(
        _ behavior: RouteBehavior, _ providers: [AuthProvider], _ issuers: [String: JWTIssuer],
        forwardTarget: Int32, in arena: MemoryArena
    ) {
        allowedConsumers = arena.copy(behavior.consumers.map { arena.copy($0) })
        acceptsAPIKeys = behavior.auth.contains(.key)
        acceptsPasswords = behavior.auth.contains(.basic)
        let routeProviders = providers.filter { behavior.auth.contains(.provider($0.name)) }
        var headers: [String] = []
        var forwardAuth: UnsafePointer<CompiledForwardAuth>?
        for provider in routeProviders {
            switch provider.kind {
            case .key(let header): headers.append(header)
            case .jwt: break
            case .forward(let settings):
                forwardAuth = arena.copy(
                    CompiledForwardAuth(settings, name: provider.name, target: forwardTarget, in: arena))
            }
        }
        self.forwardAuth = forwardAuth
        identityFields = FieldNameSet(
            AuthMethod.consumerHeaders + routeProviders.flatMap(\.identityHeaders)
                + behavior.foreignIdentityHeaders(of: providers),
            in: arena)
        customKeyFields = arena.copy(headers.map { arena.copy($0) })
        let routeIssuers = routeProviders.compactMap { issuers[$0.name] }
        self.issuers = arena.copy(routeIssuers.map { Unmanaged.passUnretained($0) })
        epochs = arena.copy(routeIssuers.map(\.epoch))
        var challenges = headers.map { "ApiKey realm=\"gwnode\", header=\"\($0)\"" }
        if acceptsPasswords { challenges.insert("Basic realm=\"gwnode\", charset=\"UTF-8\"", at: 0) }
        let acceptsBearerTokens = acceptsAPIKeys || !routeIssuers.isEmpty || forwardAuth != nil
        let bearer = "Bearer realm=\"gwnode\""
        let lines = (acceptsBearerTokens ? [bearer] : []) + challenges
        challenge = arena.copy(lines.map { "WWW-Authenticate: \($0)\r\n" }.joined())
        let tokenLines = ["\(bearer), error=\"invalid_token\""] + challenges
        invalidTokenChallenge = arena.copy(tokenLines.map { "WWW-Authenticate: \($0)\r\n" }.joined())
    }

    /// The lowercase names of the header fields that may carry a credential.
    var credentialHeaders: [[UInt8]] {
        ["authorization", "apikey", "x-api-key"].map { Array($0.utf8) } + customKeyFields.map { $0.map(\.lowercased) }
    }

    /// Returns the request's bearer token and the index of the `Authorization` field that carries it.
    func bearerToken(
        in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> (field: Int, text: UnsafeRawBufferPointer)? {
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "authorization") {
            guard let text = source.credentials(in: fields[index].value, after: "bearer "),
                1...JWT.maxLength ~= text.count
            else { continue }
            return (index, text)
        }
        return nil
    }

    /// Whether `epoch` is the current key epoch of one of the route's JWT issuers. An issuer's epoch changes when it
    /// withdraws a key, so a cached token verification is valid only if this is true.
    func isCurrentEpoch(_ epoch: UInt64) -> Bool { epochs.contains { $0.pointee.load(ordering: .acquiring) == epoch } }

    /// Returns the consumer whose API key the request carries, or nil if there is none. Drops the header field with
    /// that key so that it is not forwarded.
    func consumeAPIKey(
        of head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        among consumers: APIConsumerLookupTables
    ) -> UnsafePointer<CompiledAPIConsumer>? {
        guard acceptsAPIKeys || !customKeyFields.isEmpty else { return nil }
        var keyCount = 0
        for index in 0..<head.fieldCount {
            guard let key = key(in: fields[index], source), 1...Self.maxKeyLength ~= key.count else { continue }
            keyCount += 1
            if keyCount > Self.maxKeysPerRequest { return nil }
            guard let consumer = consumers.consumer(withKey: key) else { continue }
            fields.drop(index)
            return consumer
        }
        return nil
    }

    private func key(in field: HeaderField, _ source: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        for name in customKeyFields
        where name.count == Int(field.name.count) && source.equalsIgnoringCase(field.name, name) {
            return UnsafeRawBufferPointer(rebasing: source[field.value.range])
        }
        guard acceptsAPIKeys else { return nil }
        switch field.name.count {
        case 6 where source.equalsIgnoringCase(field.name, "apikey"),
            9 where source.equalsIgnoringCase(field.name, "x-api-key"):
            return UnsafeRawBufferPointer(rebasing: source[field.value.range])
        case 13 where source.equalsIgnoringCase(field.name, "authorization"):
            return source.credentials(in: field.value, after: "bearer ")
        case _: return nil
        }
    }

    func authorizes(_ consumer: UnsafePointer<CompiledAPIConsumer>) -> Bool {
        if allowedConsumers.isEmpty { return true }
        return allowedConsumers.contains { entry in
            entry.equalsExactly(consumer.pointee.name) || consumer.pointee.groups.contains { entry.equalsExactly($0) }
        }
    }

    /// Adds the header fields that tell the backend which consumer has authenticated. Drops any such fields that the
    /// client sent, in whatever spelling, so that it cannot forge an identity.
    func addIdentityFields(
        _ consumer: UnsafePointer<CompiledAPIConsumer>, of head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable, to edits: inout RequestHeadEdits
    ) {
        identityFields.drop(from: fields, count: head.fieldCount, of: source)
        edits.lines.add(consumer.pointee.identityLines)
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the part of an `Authorization` value after `scheme`, which includes the trailing space, or nil for
    /// another scheme.
    func credentials(in value: HeadByteRange, after scheme: StaticString) -> UnsafeRawBufferPointer? {
        let start = HeadByteRange(offset: value.start, count: Swift.min(Int(value.count), scheme.utf8CodeUnitCount))
        guard equalsIgnoringCase(start, scheme) else { return nil }
        return UnsafeRawBufferPointer(rebasing: self[start.end..<value.end])
    }
}
