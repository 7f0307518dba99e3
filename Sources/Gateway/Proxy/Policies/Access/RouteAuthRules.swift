import HTTP
import Model
import Posix
import TLS

/// The authentication and authorization rules of a route: which credentials it accepts and which consumers may use it.
struct RouteAuthRules {
    private static let maxKeyLength = 512
    /// At most this many candidate API keys in one request are looked up.
    private static let maxKeysPerRequest = 4

    /// A consumer may use the route if it is in each of these lists.
    private let allowedConsumers: UnsafeBufferPointer<ConsumerList>
    /// The header fields from which backends learn the consumer's identity. Clients must not be able to set them.
    let identityFields: FieldNameSet
    /// Whether API keys are accepted in the conventional fields: `apikey`, `X-API-Key` and `Authorization: Bearer`.
    private let acceptsAPIKeys: Bool
    /// The names of additional header fields that carry API keys, as configured by the route's auth providers.
    private let customKeyFields: UnsafeBufferPointer<UnsafeRawBufferPointer>
    /// The `PresentedKey.field` of each of them.
    private let customKeyFieldHashes: UnsafeBufferPointer<UInt64>
    private let providerNames: UnsafeBufferPointer<UnsafeRawBufferPointer>
    let acceptsPasswords: Bool
    let tokens: RouteTokenRules
    let embeddedCredentials: EmbeddedCredentials
    /// Whether the route accepts a credential in a header field, so that a request may carry a second one.
    private let acceptsHeaderCredentials: Bool
    /// The external authentication server that decides if no other credential identifies the client.
    let forwardAuth: UnsafePointer<CompiledForwardAuth>?
    let signIn: UnsafePointer<CompiledSignIn>?
    /// The complete `WWW-Authenticate` field lines for a 401 response.
    let challenge: UnsafeRawBufferPointer
    /// The lines of `challenge` that remain if the forward-auth server sends its own.
    let additionalChallenge: UnsafeRawBufferPointer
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
        let consumerLists = Set(behavior.accessLists.map(\.consumers)).filter { !$0.isEmpty }
        allowedConsumers = arena.copy(consumerLists.map { ConsumerList($0, in: arena) })
        acceptsAPIKeys = behavior.auth.contains(.key)
        acceptsPasswords = behavior.auth.contains(.basic)
        let routeProviders = providers.filter { behavior.auth.contains(.provider($0.name)) }
        let identityHeaders =
            AuthMethod.consumerHeaders + routeProviders.flatMap(\.identityHeaders)
            + behavior.foreignIdentityHeaders(of: providers)
        var headers: [String] = []
        var forwardAuth: UnsafePointer<CompiledForwardAuth>?
        for provider in routeProviders {
            switch provider.kind {
            case .key(let header): headers.append(header)
            case .jwt, .oidc: break
            case .forward(let settings):
                forwardAuth = arena.copy(
                    CompiledForwardAuth(
                        settings, name: provider.name, target: forwardTarget, identityHeaders: identityHeaders,
                        in: arena))
            }
        }
        self.forwardAuth = forwardAuth
        signIn = routeProviders.first { $0.oidc != nil }.map { provider in
            arena.shared(for: provider.name) { CompiledSignIn(provider: provider.name, in: arena) }
        }
        identityFields = FieldNameSet(identityHeaders, in: arena)
        customKeyFields = arena.copy(headers.map { arena.copy($0) })
        customKeyFieldHashes = arena.copy(headers.map { name in StableHash.hash(name.lowercased()) })
        providerNames = arena.copy(routeProviders.map { provider in arena.copy(provider.name) })
        tokens = RouteTokenRules(routeProviders, issuers, cors: behavior.cors, in: arena)
        let cookies = routeProviders.flatMap(\.credentialCookies)
        embeddedCredentials = EmbeddedCredentials(
            cookies: cookies.isEmpty || signIn != nil ? cookies : cookies + providers.signInCookies,
            parameters: routeProviders.flatMap(\.credentialParameters), in: arena)
        acceptsHeaderCredentials = acceptsAPIKeys || acceptsPasswords || !headers.isEmpty || !tokens.providers.isEmpty
        var challenges = headers.map { "ApiKey realm=\"gwnode\", header=\"\($0)\"" }
        if acceptsPasswords { challenges.insert("Basic realm=\"gwnode\", charset=\"UTF-8\"", at: 0) }
        func lines(_ values: [String]) -> UnsafeRawBufferPointer {
            arena.copy(values.map { "WWW-Authenticate: \($0)\r\n" }.joined())
        }
        let bearer = "Bearer realm=\"gwnode\""
        let own = (acceptsAPIKeys || !tokens.providers.isEmpty ? [bearer] : []) + challenges
        additionalChallenge = lines(own)
        challenge = lines(own.first != bearer && (forwardAuth != nil || own.isEmpty) ? [bearer] + own : own)
        invalidTokenChallenge = lines(["\(bearer), error=\"invalid_token\""] + challenges)
    }

    /// The lowercase names of the header fields that may carry a credential.
    var credentialHeaders: [[UInt8]] {
        let names = ["authorization", "apikey", "x-api-key"] + (embeddedCredentials.usesCookies ? ["cookie"] : [])
        return names.map { Array($0.utf8) } + customKeyFields.map { $0.map(\.lowercased) }
    }

    /// Drops the header fields with further credentials for this route, after one has identified the consumer. Other
    /// values of the same fields are forwarded, because they may be meant for the backend.
    ///
    /// - Parameters:
    ///   - kept: The verified token that backends receive, or an empty buffer.
    ///   - scratch: Memory for decoding a password.
    func dropUnusedCredentials(
        of head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        among consumers: APIConsumerLookupTables, keeping kept: UnsafeRawBufferPointer,
        using scratch: UnsafeMutableRawBufferPointer
    ) {
        guard acceptsHeaderCredentials else { return }
        var hasAuthorization = false
        var isAuthorizationUsed = false
        for index in 0..<head.fieldCount {
            let field = fields[index]
            if source.equalsIgnoringCase(field.name, "authorization") {
                let token = source.credentials(in: field.value, after: "bearer ")
                if !kept.isEmpty, token?.equalsExactly(kept) == true { continue }
                // A backend that receives verified tokens must not receive others.
                if field.known == .dropped || isAuthorizationUsed || tokens.forwardsAnyToken {
                    isAuthorizationUsed = true
                    fields.drop(index)
                    continue
                }
                hasAuthorization = true
            }
            guard field.known != .dropped, let key = key(in: field, source), 1...Self.maxKeyLength ~= key.count else {
                continue
            }
            if consumers.consumer(withKey: key) != nil { fields.drop(index) }
        }
        guard hasAuthorization, acceptsPasswords,
            let presented = BasicCredentials(in: head, source, fields, decodedInto: scratch),
            consumers.consumer(named: presented.name)?.pointee.passwordHash.isEmpty == false
        else { return }
        fields.drop(presented.fieldIndex)
    }

    /// Returns the consumer whose API key the request carries, or nil if there is none. Drops the header field with
    /// that key so that it is not forwarded.
    func consumeAPIKey(
        of head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        among consumers: APIConsumerLookupTables
    ) -> (consumer: UnsafePointer<CompiledAPIConsumer>, key: PresentedKey)? {
        guard acceptsAPIKeys || !customKeyFields.isEmpty else { return nil }
        var keyCount = 0
        for index in 0..<head.fieldCount {
            guard let key = key(in: fields[index], source), 1...Self.maxKeyLength ~= key.count else { continue }
            keyCount += 1
            if keyCount > Self.maxKeysPerRequest { return nil }
            let digest: SecretDigest = SecretDigest(of: key)
            guard let consumer = consumers.consumer(withKey: digest) else { continue }
            let custom: UInt64? = customKeyIndex(of: fields[index], source).map { customKeyFieldHashes[$0] }
            fields.drop(index)
            return (
                consumer,
                PresentedKey(digestPrefix: digest.words.first, field: custom ?? PresentedKey.conventionalField)
            )
        }
        return nil
    }

    /// Returns whether the request has an API key, be it valid or not.
    func hasAPIKey(_ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable) -> Bool
    {
        (0..<head.fieldCount).contains { key(in: fields[$0], source) != nil }
    }

    /// - Parameter field: See `PresentedKey.field`.
    func acceptsKeys(in field: UInt64) -> Bool {
        field == PresentedKey.conventionalField ? acceptsAPIKeys : customKeyFieldHashes.contains(field)
    }

    func hasProvider(named name: String) -> Bool { providerNames.contains { $0.elementsEqual(name.utf8) } }

    private func customKeyIndex(of field: HeaderField, _ source: UnsafeRawBufferPointer) -> Int? {
        customKeyFields.firstIndex { name in
            name.count == Int(field.name.count) && source.equalsIgnoringCase(field.name, name)
        }
    }

    private func key(in field: HeaderField, _ source: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        if customKeyIndex(of: field, source) != nil {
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

    /// The sign-in page of the route's auth server, if the client is a browser. Other clients are not redirected,
    /// because they would mistake that page for the real response.
    func signInPage(for parsed: ParsedRequest) -> CompiledTemplate? {
        let method = parsed.head.traits.method
        guard let page = forwardAuth?.pointee.signInURL, method == .get || method == .head,
            LocalResponseFormat.negotiate(inHead: parsed.bytes) == .html
        else { return nil }
        return page
    }

    func authorizes(_ consumer: UnsafePointer<CompiledAPIConsumer>) -> Bool {
        allowedConsumers.allSatisfy { $0.contains(consumer) }
    }
}

extension AuthProvider {
    /// The bytes with which the cookies start that carry this provider's credentials.
    var credentialCookies: [String] {
        switch kind {
        case .key, .forward: []
        case .oidc: SignInCookies.prefixes
        case .jwt(let settings): settings.tokenCookie.map { ["\($0)="] } ?? []
        }
    }

    fileprivate var credentialParameters: [String] {
        if case .jwt(let settings) = kind, let name = settings.tokenQuery { ["\(name)="] } else { [] }
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the part of an `Authorization` value after `scheme`, which includes the trailing space, or nil for
    /// another scheme.
    func credentials(in value: HeadByteRange, after scheme: StaticString) -> UnsafeRawBufferPointer? {
        let start = HeadByteRange(offset: value.start, count: Swift.min(Int(value.count), scheme.utf8CodeUnitCount))
        guard equalsIgnoringCase(start, scheme) else { return nil }
        return UnsafeRawBufferPointer(rebasing: self[start.end..<value.end].drop { $0 == .space })
    }
}
