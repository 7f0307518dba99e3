import HTTP
import Model
import Posix

/// The values of an auth provider's `type` key.
private enum AuthProviderType: String, CaseIterable {
    case key
    case jwt
    case forward
    case oidc
}

extension SchemaField where Value == [AuthProvider] {
    static var authProviders: SchemaField {
        .optional(
            "authProviders",
            .array(of: .authProvider, count: 0...GatewayConfiguration.Limit.authProviders).rule(
                \.agreeOnAuthorities, message: "providers with the same keys have different tls settings",
                hint: "give them the same tls.authority"),
            default: [], parts: .refused,
            "Authentication methods that routes can list in auth, besides the built-in \"key\" and \"basic\"."
        ).definingNames.example(
            "[{ name: \"accounts\", type: \"jwt\", issuer: \"https://id.example.org\", audiences: [\"shop\"], "
                + "keys: \"https://id.example.org/jwks.json\" }]")
    }
}

extension Schema where Value == AuthProvider {
    fileprivate static let authProvider = tagged("type", default: nil as AuthProviderType?) { providerType in
        switch providerType {
        case .key:
            object(
                name, type,
                .required(
                    "header", Schema<String>.headerName(isAllowed: HeaderEdits.isEditableInRequests), parts: .refused,
                    "Request header that carries the consumer's API key. Other headers are ignored."
                ).example("\"X-Token\""),
                make: { name, _, header in AuthProvider(name: name, .key(header: header)) })
        case .jwt:
            object(of: SchemaFieldGroup(name, type, allowAnyAudience, make: { name, _, _ in name }), .jwt) {
                name, settings in
                AuthProvider(name: name, .jwt(settings))
            }.rule(
                at: "keys", \.hasKeysForItsAlgorithms, message: "no key matches an accepted algorithm",
                hint: "set algorithms; a shared secret needs HS256, HS384 or HS512"
            ).rule(
                at: "groupSeparators", \.hasGroupsForItsSeparators, message: "has no effect without groupsClaim",
                hint: "set groupsClaim, or remove it"
            ).rule(
                at: "issuer", \.canDiscoverItsKeys, message: "is not a URL, so its keys cannot be discovered",
                hint: "use a URL such as \"https://id.example.org\", or set keys"
            ).rule(
                at: "tls", \.usesItsAuthority, message: "has no effect, because the keys are not fetched from a URL",
                hint: "remove it"
            ).refusingForeignTokens
        case .oidc:
            object(of: SchemaFieldGroup(name, type, make: { name, _ in name }), .oidc) { name, settings in
                AuthProvider(name: name, .oidc(settings))
            }.rule(
                at: "groupSeparators", \.hasGroupsForItsSeparators, message: "has no effect without groupsClaim",
                hint: "set groupsClaim, or remove it")
        case .forward:
            object(of: SchemaFieldGroup(name, type, make: { name, _ in name }), .forward) { name, settings in
                AuthProvider(name: name, .forward(settings))
            }.rule(
                at: "groupSeparators", \.hasGroupsForItsSeparators, message: "has no effect without groupsHeader",
                hint: "set groupsHeader, or remove it"
            ).requiringPath
        }
    }

    private var refusingForeignTokens: Schema {
        Schema(shape, write: write) { node, reader in
            guard let provider = read(node, &reader) else { return nil }
            if !provider.selectsItsTokens, node["allowAnyAudience"]?.content != .boolean(true) {
                reader.report(
                    as: .unsafeSetting, at: node.offset,
                    "provider \(provider.name) would admit tokens that were issued for other services",
                    "add audiences: [\"NAME\"] with the aud of your tokens, or claims that only they have; if every "
                        + "token with these keys is for you, add allowAnyAudience: true")
            }
            return provider
        }
    }

    /// Most auth servers respond to `/` with their sign-in page and 200, which admits the client.
    private var requiringPath: Schema {
        Schema(shape, write: write) { node, reader in
            guard let provider = read(node, &reader) else { return nil }
            if node["path"] == nil {
                reader.report(
                    as: .unsafeSetting, at: node.offset,
                    "provider \(provider.name) has no path, and would admit everybody if the auth server has a page at /",
                    "add the server's endpoint for gateways, such as path: \"/oauth2/auth\", or path: \"/\" if that is it"
                )
            }
            return provider
        }
    }

    private static var name: SchemaField<String> {
        .required(
            "name",
            .name.distinct().rule(
                { if case .provider = AuthMethod($0) { true } else { false } },
                message: "is built in", hint: "use another name"), parts: .refused,
            "Name by which routes refer to the provider in auth."
        )
    }

    private static var allowAnyAudience: SchemaField<Bool> {
        .optional(
            "allowAnyAudience", .boolean, default: false, parts: .refused,
            "Accept a provider without audiences or claims. Only safe if its keys sign no tokens for other services."
        ).since(.sixth)
    }

    private static var type: SchemaField<AuthProviderType> {
        .required(
            "type", .choice, parts: .refused,
            "\"key\": consumer API keys in a custom header. \"jwt\": JSON Web Tokens, such as those of an OpenID "
                + "Connect provider. \"forward\": ask an external auth server such as oauth2-proxy. "
                + "\"oidc\": sign people in by OpenID Connect.")
    }
}

extension AuthProvider {
    fileprivate var hasGroupsForItsSeparators: Bool {
        switch kind {
        case .key: true
        case .oidc(let settings): settings.idToken.groupSeparators == nil || settings.idToken.groupsClaim != nil
        case .jwt(let settings): settings.groupSeparators == nil || settings.groupsClaim != nil
        case .forward(let settings): settings.groupSeparators == nil || settings.groupsHeader != nil
        }
    }

    /// The settings of a JWT provider whose keys come from its issuer's discovery document.
    private var discovering: JWTSettings? {
        guard case .jwt(let settings) = kind, let issuer = settings.issuer else { return nil }
        return settings.keys == .url(OIDCProviderMetadata.location(of: issuer)) ? settings : nil
    }

    fileprivate var canDiscoverItsKeys: Bool { discovering?.issuer.map { HTTPURL($0) != nil } ?? true }

    /// The tokens for other services have the same issuer and verified addresses, so those claims exclude none.
    fileprivate var selectsItsTokens: Bool {
        guard case .jwt(let settings) = kind else { return true }
        return !settings.audiences.isEmpty
            || settings.conditions.contains { condition in !["iss", "email_verified"].contains(condition.claim) }
    }

    fileprivate var usesItsAuthority: Bool {
        guard case .jwt(let settings) = kind, settings.authority != nil else { return true }
        return if case .url = settings.keys { true } else { false }
    }

    /// False if the JWT keys are inline in the configuration and none of them fits an accepted algorithm. Keys from a
    /// URL or file are not checked.
    fileprivate var hasKeysForItsAlgorithms: Bool {
        guard case .jwt(let settings) = kind, case .inline(let text) = settings.keys,
            let document = try? JWTKeyDocument(Array(text.utf8)), !document.hasKeyForOtherOperations
        else { return true }
        return settings.algorithms.contains { algorithm in document.keys.all.contains { $0.supports(algorithm) } }
    }
}

extension [AuthProvider] {
    /// The keys at one URL are fetched once for all providers.
    fileprivate var agreeOnAuthorities: Bool {
        let settings = compactMap { if case .jwt(let settings) = $0.kind { settings } else { nil } }
        return settings.allSatisfy { one in settings.allSatisfy { $0.keys != one.keys || $0.authority == one.authority }
        }
    }
}
