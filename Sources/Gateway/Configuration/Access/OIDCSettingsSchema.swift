import HTTP
import Model
import Posix

extension SchemaFieldGroup where Value == OIDCSettings {
    private typealias Token = SchemaFieldGroup<JWTSettings>

    /// The configuration keys of an auth provider of type `oidc`.
    static let oidc = SchemaFieldGroup(
        issuer, clientID, clientSecret, scopes, Token.claims, allowAnyUser, Token.claimHeaders, Token.consumerClaim,
        Token.groupsClaim, Token.groupSeparators, sessionLifetime, afterSignOut, signOutAtIssuer, Token.leeway,
        Token.allowUnverifiedEmail, Token.tls, keepGroups, forwardToken, authorizationParameters, discoveryURL,
        make: {
            issuer, clientID, secret, scopes, conditions, allowsAnyUser, headers, consumerClaim, groupsClaim,
            separators,
            lifetime, afterSignOut, signsOutAtIssuer, leeway, allowsUnverifiedEmail, authority, keptGroups,
            forwardedToken,
            parameters, discoveryURL in
            var settings = OIDCSettings(issuer: issuer, clientID: clientID, clientSecret: secret)
            settings.scopes = scopes.contains("openid") ? scopes : ["openid"] + scopes
            (settings.allowsAnyUser, settings.sessionLifetime) = (allowsAnyUser, lifetime)
            (settings.afterSignOut, settings.signsOutAtIssuer) = (afterSignOut, signsOutAtIssuer)
            (settings.idToken.conditions, settings.idToken.headers) = (conditions, headers)
            (settings.idToken.consumerClaim, settings.idToken.groupsClaim) = (consumerClaim, groupsClaim)
            (settings.idToken.groupSeparators, settings.idToken.leeway) = (separators, leeway)
            (settings.idToken.allowsUnverifiedEmail, settings.idToken.authority) = (allowsUnverifiedEmail, authority)
            (settings.keptGroups, settings.forwardedToken) = (keptGroups, forwardedToken)
            (settings.authorizationParameters, settings.discoveryURL) = (parameters, discoveryURL)
            return settings
        })

    private static var issuer: SchemaField<String> {
        .required(
            "issuer",
            .claimText.rule(
                {
                    HTTPURL($0) != nil && !$0.contains("?") && !$0.contains("#") && !OIDCProviderMetadata.isLocation($0)
                },
                message: "not the URL of an issuer",
                hint: "use a URL such as \"https://id.example.org\", without /.well-known/openid-configuration"),
            parts: .refused,
            "URL of the OpenID Connect provider, exactly as its discovery document states it."
        ).example("\"https://id.example.org\"")
    }

    private static var clientID: SchemaField<String> {
        .required(
            "clientId", .claimText, parts: .refused,
            "ID of the client that you registered for the gateway at the issuer."
        )
        .example("\"gateway\"")
    }

    private static var clientSecret: SchemaField<SecretText?> {
        .optional(
            "clientSecret", Schema<SecretText>.secretText("a client secret", bytes: 1...1024), parts: .refused,
            "Secret of that client. Default: none, for a public client."
        ).example("\"${secret:oidc}\"")
    }

    private static var scopes: SchemaField<[String]> {
        let scope = Schema<String>.claimText.distinct().rule(
            { $0.utf8.allSatisfy { 0x21...0x7e ~= $0 } }, message: "not a scope", hint: "list each scope by itself")
        return .optional(
            "scopes", .array(of: scope, count: 0...16), default: OIDCSettings.standardScopes, parts: .refused,
            "Scopes to request. \"openid\" is always among them.")
    }

    private static var allowAnyUser: SchemaField<Bool> {
        .optional(
            "allowAnyUser", .boolean, default: false, parts: .refused,
            "Let routes without consumers admit everybody who has an account with the issuer. Not needed with claims.")
    }

    private static var sessionLifetime: SchemaField<Nanoseconds> {
        .optional(
            "sessionLifetime", .duration(from: .seconds(1), to: OIDCSettings.maxSessionLifetime),
            default: OIDCSettings.standardSessionLifetime, parts: .refused,
            "Time after which a browser has to visit the issuer again.")
    }

    private static var afterSignOut: SchemaField<String?> {
        let target = Schema<String>.claimText.rule(
            { HTTPURL($0.hasPrefix("/") ? "http://host" + $0 : $0) != nil }, message: "not a URL or path",
            hint: "use a path such as \"/goodbye\", or a URL")
        return .optional(
            "afterSignOut", target, parts: .refused,
            "URL or path to which browsers go after signing out. Default: a short message."
        ).example("\"https://www.example.org/\"")
    }

    private static var keepGroups: SchemaField<[String]> {
        .optional(
            "keepGroups", .array(of: .claimText.distinct(), count: 0...100), default: [], parts: .refused,
            "Groups that backends need. If a person has too many for one cookie, the session keeps only these and those "
                + "that routes and rate limits name. A final * matches any rest."
        ).example("[\"grafana-*\"]")
    }

    private static var forwardToken: SchemaField<OIDCSettings.ForwardedToken?> {
        .optional(
            "forwardToken", Schema<OIDCSettings.ForwardedToken>.choice, parts: .refused,
            "Token that backends receive as Authorization: Bearer. A session then ends when its token does. Default: none."
        ).example("\"accessToken\"")
    }

    private static var authorizationParameters: SchemaField<[OIDCSettings.Parameter]> {
        let reserved: Set<String> = [
            "response_type", "response_mode", "client_id", "redirect_uri", "scope", "state", "nonce", "code_challenge",
            "code_challenge_method",
        ]
        let entries = Schema<[SchemaDictionaryEntry<String>]>.entries(
            of: .claimText, maximumCount: 16,
            key: { name throws(SchemaValueError) in
                guard 1...64 ~= name.utf8.count, name.utf8.allSatisfy({ ASCIICharacterSet.unreserved.contains($0) })
                else {
                    throw SchemaValueError(message: "not a parameter name", hint: "use a name such as \"audience\"")
                }
                if reserved.contains(name) {
                    throw SchemaValueError(message: "the gateway controls \(quoted(name))", hint: "remove it")
                }
            })
        return .optional(
            "authorizationParameters",
            entries.map(write: { _ in "{}" }) { $0.map { OIDCSettings.Parameter(name: $0.key, value: $0.value) } },
            default: [], parts: .refused, "Further parameters of the authorization request."
        ).example("{ audience: \"https://api.example.org\" }")
    }

    private static var discoveryURL: SchemaField<String?> {
        .optional(
            "discoveryUrl",
            Schema<String>.claimText.rule({ HTTPURL($0) != nil }, message: "not a URL", hint: "use an HTTPS URL"),
            parts: .refused,
            "URL of the discovery document, which must still name issuer. Default: the issuer's well-known one."
        ).example("\"https://id.example.org/.well-known/openid-configuration?appid=gateway\"")
    }

    private static var signOutAtIssuer: SchemaField<Bool> {
        .optional(
            "signOutAtIssuer", .boolean, default: true, parts: .refused,
            "Send browsers that sign out to the issuer's end_session_endpoint, if it has one.")
    }
}

extension GatewayConfiguration {
    /// False if a route would admit everybody who has an account with an issuer, without the operator having said so.
    /// With a public issuer such as Google, that is everybody.
    var restrictsSignInRoutes: Bool { restrictsSignInRoutes(by: { _ in true }) }

    var restrictsSignInRoutesBeyondEmail: Bool {
        restrictsSignInRoutes(by: { !["email_verified", "iss", "aud"].contains($0) }) || !restrictsSignInRoutes
    }

    private func restrictsSignInRoutes(by isRestrictive: (_ claim: String) -> Bool) -> Bool {
        let open = authProviders.compactMap { provider -> AuthMethod? in
            guard let settings = provider.oidc, !settings.allowsAnyUser,
                !settings.idToken.conditions.contains(where: { isRestrictive($0.claim) })
            else { return nil }
            return .provider(provider.name)
        }
        return open.isEmpty
            || !routes.contains { $0.behavior.consumers.isEmpty && $0.behavior.auth.contains(where: open.contains) }
    }
}
