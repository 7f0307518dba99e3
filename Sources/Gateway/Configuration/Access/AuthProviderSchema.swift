import Model
import Posix

/// The values of an auth provider's `type` key.
private enum AuthProviderType: String, CaseIterable {
    case key
    case jwt
    case forward
}

extension SchemaField where Value == [AuthProvider] {
    static var authProviders: SchemaField {
        .optional(
            "authProviders", .array(of: .authProvider, count: 0...GatewayConfiguration.Limit.authProviders),
            default: [],
            "Authentication methods that routes can list in auth, besides the built-in \"key\" and \"basic\"."
        ).since(.second).definingNames.example(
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
                    "header", Schema<String>.headerName(isAllowed: HeaderEdits.isEditableInRequests),
                    "Request header that carries the consumer's API key. Other headers are ignored."
                ).example("\"X-Token\""),
                make: { name, _, header in AuthProvider(name: name, .key(header: header)) })
        case .jwt:
            object(of: SchemaFieldGroup(name, type, make: { name, _ in name }), .jwt) { name, settings in
                AuthProvider(name: name, .jwt(settings))
            }.rule(
                at: "keys", \.hasKeysForItsAlgorithms, message: "no key matches an accepted algorithm",
                hint: "set algorithms; a shared secret needs HS256, HS384 or HS512"
            ).rule(
                at: "groupSeparators", \.hasClaimForItsSeparators, message: "has no effect without groupsClaim",
                hint: "set groupsClaim, or remove it")
        case .forward:
            object(of: SchemaFieldGroup(name, type, make: { name, _ in name }), .forward) { name, settings in
                AuthProvider(name: name, .forward(settings))
            }
        }
    }

    private static var name: SchemaField<String> {
        .required(
            "name",
            .name.distinct().rule(
                { if case .provider = AuthMethod($0) { true } else { false } },
                message: "is built in", hint: "use another name"), "Name by which routes refer to the provider in auth."
        )
    }

    private static var type: SchemaField<AuthProviderType> {
        .required(
            "type", .choice,
            "\"key\": consumer API keys in a custom header. \"jwt\": JSON Web Tokens, such as those of an OpenID "
                + "Connect provider. \"forward\": ask an external auth server such as oauth2-proxy.")
    }
}

extension AuthProvider {
    fileprivate var hasClaimForItsSeparators: Bool {
        guard case .jwt(let settings) = kind else { return true }
        return settings.groupSeparators == nil || settings.groupsClaim != nil
    }

    /// False if the JWT keys are inline in the configuration and none of them fits an accepted algorithm. Keys from a
    /// URL or file are not checked.
    fileprivate var hasKeysForItsAlgorithms: Bool {
        guard case .jwt(let settings) = kind, case .inline(let text) = settings.keys,
            let keys = try? JWTVerificationKeySet(reading: Array(text.utf8))
        else { return true }
        return settings.algorithms.contains { algorithm in keys.all.contains { $0.supports(algorithm) } }
    }
}
