import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct AuthProviderTests {
    private func read(_ providers: String, auth: String = "[]") throws -> GatewayConfiguration {
        try RouteFile.read(
            "{ path: '/', upstream: 'a', auth: \(auth) }", "authProviders: [\(providers)], \(RouteFile.upstreams)")
    }

    @Test func routesReferToProvidersByName() throws {
        let gateway = try read("{ name: 'token', type: 'key', header: 'X-Token' }", auth: "['token', 'basic', 'key']")
        #expect(gateway.authProviders == [AuthProvider(name: "token", .key(header: "X-Token"))])
        #expect(gateway.routes[0].behavior.auth == [.provider("token"), .basic, .key])
    }

    @Test func groupSeparatorsNeedAClaim() throws {
        let provider = "name: 'a', type: 'jwt', keys: '/keys', allowAnyAudience: true, groupSeparators: ' ,'"
        let settings = JWTSettings(keys: .file("/keys"), groupsClaim: "g", groupSeparators: " ,")
        #expect(try read("{ \(provider), groupsClaim: 'g' }").authProviders.map(\.kind) == [.jwt(settings)])
        #expect(throws: ConfigurationProblems.self) { try read("{ \(provider) }") }
    }

    @Test(
        arguments: [
            ("X-Other", "", nil), ("X-Mail", "auth: ['id']", nil),
            ("X-Mail", "requestHeaders: { keep: ['x-mail'] }", nil),
            ("X-Mail", "", "requestHeaders.keep"), ("X-Other", "requestHeaders: { remove: ['X-Other'] }", "removes"),
            ("True-Client-IP", "", "trustedProxies"),
        ] as [(String, String, String?)])
    func warnsAboutRateLimitKeyedByRemovedHeader(header: String, settings: String, hint: String?) throws {
        let gateway = try RouteFile.read(
            "{ path: '/', upstream: 'a', rateLimits: ['l'], \(settings) }",
            """
            authProviders: [{ name: 'id', type: 'jwt', keys: '/keys', audiences: ['a'], claimHeaders: { 'X-Mail': 'mail' } }],
            rateLimits: [{ name: 'l', requests: 1, by: 'header:\(header)' }], \(RouteFile.upstreams)
            """)
        #expect(gateway.strippedRateLimitHeaderWarnings.map { $0.contains(hint ?? "") } == (hint == nil ? [] : [true]))
    }

    @Test(
        arguments: [
            ("type: 'jwt', keys: '/k', audiences: ['a']", nil, nil),
            ("type: 'jwt', keys: 'https://', audiences: ['a']", nil, "not a valid URL"),
            ("type: 'jwt', issuer: 'https://id.test/', audiences: ['a']", nil, nil),
            ("type: 'jwt', issuer: 'https://id.test/', allowAnyAudience: true", .sixth, nil),
            ("type: 'oidc', issuer: 'https://id.test', clientId: 'c', clientSecret: '${secret:s}'", nil, nil),
        ] as [(String, FeatureLevel?, String?)])
    func statesLevelAndWarnings(provider: String, level: FeatureLevel?, warning: String?) throws {
        let loaded = try RouteFile.load(
            "{ path: '/', upstream: 'a' }", "authProviders: [{ name: 'a', \(provider) }], \(RouteFile.upstreams)")
        #expect(loaded.levelRequirement?.level == level)
        #expect(loaded.warnings.map { "\($0)".contains(warning ?? "") } == (warning == nil ? [] : [true]))
    }

    @Test func parsesForwardAuthProvider() throws {
        let gateway = try read(
            """
            { name: 'sso', type: 'forward', upstream: 'a', path: '/verify', copyHeaders: ['X-User'],
              signIn: '/oauth2/start?rd={url}' }
            """, auth: "['sso']")
        let settings = ForwardAuthSettings(
            upstream: "a", path: "/verify", copyHeaders: ["X-User"],
            signIn: try Template(parsing: "/oauth2/start?rd={url}"))
        #expect(gateway.authProviders == [AuthProvider(name: "sso", .forward(settings))])
    }

    @Test func parsesJWTProvider() throws {
        let gateway = try read(
            """
            { name: 'accounts', type: 'jwt', issuer: 'https://id.example.org', audiences: ['shop'], leeway: '5s',
              keys: 'https://id.example.org/jwks.json', consumerClaim: 'sub', groupsClaim: 'groups',
              claims: { email_verified: true, scope: ['a', 'b'], level: 3 }, claimHeaders: { 'X-Mail': 'email' } }
            """, auth: "['accounts']")
        let settings = JWTSettings(
            issuer: "https://id.example.org", audiences: ["shop"], keys: .url("https://id.example.org/jwks.json"),
            leeway: .seconds(5),
            conditions: [
                .init(claim: "email_verified", values: ["true"]), .init(claim: "scope", values: ["a", "b"]),
                .init(claim: "level", values: ["3"]),
            ], headers: [.init(name: "X-Mail", claim: "email")], groupsClaim: "groups")
        #expect(gateway.authProviders == [AuthProvider(name: "accounts", .jwt(settings))])
        let secret = "keys: '\(TestIssuer().keys)', algorithms: ['HS256']"
        #expect(try read("{ name: 'a', type: 'jwt', audiences: ['a'], \(secret) }").authProviders.count == 1)
        #expect(
            try read("{ name: 'a', type: 'jwt', audiences: ['a'], keys: '/etc/keys.json' }").authProviders.count == 1)
    }

    @Test(arguments: [
        ("{ name: 'a', type: 'jwt' }", "[]", "authProviders[0].keys: missing"),
        ("{ name: 'a', type: 'jwt', issuer: 'joe' }", "[]", "authProviders[0].issuer: is not a URL"),
        ("{ name: 'a', type: 'oidc', issuer: 'https://id.test', clientId: 'c' }", "['a']", "would admit everybody"),
        ("{ name: 'a', type: 'jwt', keys: '{}' }", "[]", "authProviders[0].keys: not a JWK set"),
        ("{ name: 'a', type: 'jwt', keys: '\(TestIssuer().keys)' }", "[]", "no key matches an accepted algorithm"),
        (
            "{ name: 'a', type: 'jwt', keys: 'k', claimHeaders: { 'X-Consumer-Name': 'a' } }", "[]",
            "\"X-Consumer-Name\" is set by the gateway itself"
        ),
        ("{ name: 'a', type: 'jwt', keys: 'k', claims: { a: {} } }", "[]", "claims.a: found an object"),
        ("{ name: 'basic', type: 'key', header: 'X-A' }", "[]", "authProviders[0].name: is built in; use another name"),
        ("{ name: 'a', type: 'kee', header: 'X-A' }", "[]", "authProviders[0].type: \"kee\" is unknown"),
        ("{ name: 'a', type: 'key', header: 'Host' }", "[]", "authProviders[0].header: \"Host\" is set by the gateway"),
        ("{ name: 'a', header: 'X-A' }", "[]", "authProviders[0].type: missing"),
        (
            "{ name: 'token', type: 'key', header: 'X-A' }", "['tokens']",
            "there is no auth provider \"tokens\"; did you mean"
        ),
        ("{ name: 'a', type: 'key', header: 'X-A' }", "['key', 'key']", "routes[0].auth[1]: \"key\" is listed twice"),
        ("{ name: 'a', type: 'forward', upstream: 'b2' }", "[]", "there is no upstream \"b2\""),
        (
            "{ name: 'a', type: 'forward', upstream: 'a' }, { name: 'b', type: 'forward', upstream: 'a' }",
            "['a', 'b']",
            "a route has several auth providers"
        ),
        (
            "{ name: 'a', type: 'forward', upstream: 'a', signIn: '//{host}' }", "[]",
            "authProviders[0].signIn: has no host"
        ),
        (
            "{ name: 'a', type: 'forward', upstream: 'a', signIn: '/in?as={consumer}' }", "[]",
            "authProviders[0].signIn: uses {consumer}, but clients are redirected before they are authenticated"
        ),
        ("", "['sso']", "routes[0].auth[0]: there is no auth provider \"sso\"; define it"),
    ])
    func reportsInvalidProviders(providers: String, auth: String, expected: String) {
        #expect {
            try read(providers, auth: auth)
        } throws: { error in
            let text = (error as? ConfigurationProblems)?.problems.map(\.description).joined(separator: "\n") ?? ""
            return text.contains(expected)
        }
    }

    @Test func labelsAndMessagesHideCredentials() throws {
        let routes = ["X-Origin-Secret: 'one'", "X-Origin-Secret: 'two'", "X-Beta: 'one'"].map { condition in
            "{ path: '/', respond: {}, match: { headers: { '\(condition.replacing(":", with: "':")) } } }"
        }
        let labels = try RouteFile.read(routes.joined(separator: ",")).routes.map(\.label)
        #expect(labels.map { $0.contains("one") } == [false, false, true] && labels[0] != labels[1])
        #expect(IssuerError("https://id.test/keys?key=1: refused").description == "https://id.test/keys?***: refused")
    }

    @Test(arguments: [("exceptConsumers: ['group:paid']", true), ("consumers: ['group:free']", false)])
    func disjointPlansCountAsOneConcurrencyLimit(free: String, isValid: Bool) {
        let limits =
            "{ name: 'free', concurrent: 1, \(free) }, { name: 'paid', concurrent: 9, consumers: ['group:paid'] }, "
            + "{ name: 'a', concurrent: 9 }, { name: 'b', concurrent: 9 }"
        let route = "{ path: '/', respond: {}, auth: ['key'], rateLimits: ['free', 'paid', 'a', 'b'] }"
        #expect(((try? RouteFile.read(route, "rateLimits: [\(limits)]")) != nil) == isValid)
    }
}
