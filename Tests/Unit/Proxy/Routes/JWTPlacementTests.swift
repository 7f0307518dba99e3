import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// Where tokens and their keys come from, and which credentials reach backends.
@Suite struct JWTPlacementTests {
    private let backend: TestBackend
    private let token = TestIssuer().token(#""sub": "anna", "scope": "read""#)

    init() throws { backend = try TestBackend(named: "one") }

    private func configuration(_ change: (inout JWTSettings) -> Void) -> GatewayConfiguration {
        var settings = JWTSettings(keys: .inline(TestIssuer().keys), algorithms: [.hs256, .es256])
        change(&settings)
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.auth = [.key, .provider("id")]
        configuration.authProviders = [AuthProvider(name: "id", .jwt(settings))]
        return configuration
    }

    private func status(_ gateway: TestGateway, _ token: String) throws -> Int {
        try gateway.connect().get(fields: "Authorization: Bearer  \(token)\r\n").status
    }

    @Test(arguments: [true, false]) func backendsGetOnlyTheVerifiedTokenAndOnlyIfAsked(forwards: Bool) throws {
        let gateway = try TestGateway(
            configuration { ($0.tokenCookie, $0.tokenQuery, $0.forwardsToken) = ("t", "q", forwards) })
        let client = try gateway.connect()
        #expect(try client.get("/?a=1&q=\(token)&q=x.y.z&b", fields: "Cookie: t=x.y.z\r\n").status == 200)
        #expect(backend.requests.last?.startLine == "GET /?a=1\(forwards ? "&q=\(token)" : "")&b HTTP/1.1")
        #expect(backend.requests.last?["Cookie"] == nil)
        #expect(try client.get(fields: "Cookie: a=1; t=\(token)\r\n").status == 200)
        #expect(backend.requests.last?["Cookie"] == (forwards ? "a=1; t=\(token)" : "a=1"))
        #expect(try client.get(fields: "Cookie: t=\"\(token)\"\r\n").status == 200)
        #expect(backend.requests.last?["Cookie"] == (forwards ? "t=\"\(token)\"" : nil))
        let both = "Authorization: Bearer \(token)\r\nAuthorization: Bearer x.y.z\r\n"
        #expect(try client.get("/?q=x.y.z", fields: both).status == 200)
        #expect(backend.requests.last?.startLine == "GET / HTTP/1.1")
        #expect(backend.requests.last?.all("Authorization") == (forwards ? ["Bearer \(token)"] : []))
    }

    @Test(arguments: [
        ("POST", "Sec-Fetch-Site: cross-site\r\nOrigin: https://other.test", 401),
        ("DELETE", "Sec-Fetch-Site: cross-site", 401), ("POST", "Origin: http://other.test", 401),
        ("POST", "Origin: null", 401), ("POST", "Origin: http://shop.test.other.test", 401),
        ("POST", "Origin: http://myshop.test", 401),
        ("GET", "Origin: https://other.test\r\nConnection: Upgrade\r\nUpgrade: websocket", 401),
        ("GET", "Origin: https://www.shop.test\r\nConnection: Upgrade\r\nUpgrade: websocket", 200),
        ("GET", "Sec-Fetch-Site: cross-site\r\nOrigin: https://other.test", 200),
        ("POST", "Sec-Fetch-Site: same-origin\r\nOrigin: null", 200), ("POST", "Sec-Fetch-Site: same-site", 200),
        ("POST", "Origin: http://Shop.test:3000", 200), ("POST", "User-Agent: curl", 200),
    ])
    func otherSitesCannotActWithTheCookie(method: String, fields: String, status: Int) throws {
        let gateway = try TestGateway(configuration { $0.tokenCookie = "t" })
        #expect(try send(method, "Cookie: t=\(token)\r\n\(fields)", to: gateway) == status)
        #expect(try send(method, "Authorization: Bearer \(token)\r\n\(fields)", to: gateway) == 200)
    }

    @Test(arguments: [("partner", true, 200), ("partner", false, 401), ("other", true, 401)])
    func corsLetsAnotherSiteUseTheCookie(site: String, credentials: Bool, status: Int) throws {
        var configuration = configuration { $0.tokenCookie = "t" }
        configuration.routes[0].behavior.cors = CORSPolicy(
            origins: .only([.exact("https://partner.test")]), credentials: credentials)
        let fields = "Cookie: t=\(token)\r\nSec-Fetch-Site: cross-site\r\nOrigin: https://\(site).test"
        #expect(try send("POST", fields, to: TestGateway(configuration)) == status)
    }

    private func send(_ method: String, _ fields: String, to gateway: TestGateway) throws -> Int {
        let client = try gateway.connect()
        try client.send("\(method) / HTTP/1.1\r\nHost: api.shop.test\r\n\(fields)\r\n\r\n")
        return try client.readMessage().status
    }

    @Test(arguments: [true, false]) func unverifiedTokenDoesNotEvadeARateLimit(forwards: Bool) throws {
        var configuration = configuration { $0.forwardsToken = forwards }
        configuration.rateLimits = [
            RateLimit(
                name: "once", rate: RateLimit.Rate(requests: 1, period: .seconds(3600)), by: .header("Authorization"))
        ]
        configuration.routes[0].behavior.rateLimits = ["once"]
        let gateway = try TestGateway(configuration)
        let statuses = try ["a", "b"].map {
            try gateway.connect().get(fields: "Authorization: Bearer \(token)\r\nAuthorization: \($0)\r\n").status
        }
        #expect(statuses == [200, 429])
    }

    @Test func accessLogHidesTokenInQuery() throws {
        let log = try TestLog(.json)
        let gateway = try TestGateway(configuration { $0.tokenQuery = "q" }, options: log.options)
        #expect(try gateway.connect().get("/?q=\(token)&b=1").status == 200)
        #expect(try log.lines(1, gateway)[0].contains("/?q=\(String(repeating: "*", count: token.count))&b=1"))
    }

    @Test func stripsSecondKeyButNotTheBackendsOwnCredential() throws {
        let (configuration, key) = (configuration { _ in }, PlaintextAPIKey.random())
        let gateway = try TestGateway(configuration)
        let consumers = APIConsumers.after([("web", .put(groups: [])), ("web", .add(key))])
        gateway.publish(configuration, consumers: APIConsumerDirectory(consumers))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        for (bearer, forwarded) in [(token, nil), (key.text, nil), ("own", "Bearer own")] as [(String, String?)] {
            #expect(
                try gateway.connect().get(fields: "apikey: \(key.text)\r\nAuthorization: Bearer \(bearer)\r\n").status
                    == 200)
            #expect(backend.requests.last?["apikey"] == nil && backend.requests.last?["Authorization"] == forwarded)
        }
    }

    @Test func missingScopeOfASignedTokenGets403() throws {
        let gateway = try TestGateway(configuration { $0.conditions = [.init(claim: "scope", values: ["write"])] })
        let response = try gateway.connect().get(fields: "Authorization: Bearer \(token)\r\n")
        #expect(response.status == 403)
        #expect(response["WWW-Authenticate"] == #"Bearer realm="gwnode", error="insufficient_scope", scope="write""#)
        #expect(try status(gateway, token + "AAAA") == 401)
    }

    @Test func checksTypeAndComparesClaimsAsBytes() throws {
        let gateway = try TestGateway(
            configuration { ($0.types, $0.conditions) = (["at+jwt"], [.init(claim: "t", values: ["K"])]) })
        let cases = [
            ("application/AT+JWT", #""K""#), ("JWT", #""K""#), ("at+jwt", #""\u212a""#), ("at+jwt", #""K","t":"L""#),
            ("at+jwt", "'K'"),
        ]
        let statuses = try cases.map { type, value in
            try status(
                gateway,
                TestIssuer().sign(#"{"alg":"HS256","typ":"\#(type)"}"#, #"{"sub":"a","exp":1e10,"t":\#(value)}"#))
        }
        #expect(statuses == [200, 401, 401, 401, 401])
    }

    @Test func forwardsLongNestedAndObjectClaims() throws {
        let headers = ["X-Long": "long", "X-Nested": "k.io.name", "X-Object": "k.io"]
        let gateway = try TestGateway(configuration { $0.headers = headers.map { .init(name: $0, claim: $1) } })
        let long = String(repeating: "g", count: 8000)
        #expect(
            try status(gateway, TestIssuer().token(#""sub":"a","k":{},"k.io":{"name":"x","z":"é"},"long":"\#(long)""#))
                == 200)
        let received = try #require(backend.requests.last)
        #expect(received["X-Long"] == long && received["X-Nested"] == "x")
        #expect(received["X-Object"] == #"{"name":"x","z":"\u00e9"}"#)
    }

    @Test(arguments: [true, false]) func discoversKeysWithAPrivateAuthority(isTrusted: Bool) throws {
        let pki = try TestPKI()
        let issuer = try TestOIDCIssuer(tls: try pki.server())
        let gateway = try TestGateway(
            configuration {
                ($0.keys, $0.authority) = (
                    .url(OIDCProviderMetadata.location(of: issuer.url)), isTrusted ? pki.authorityFile : nil
                )
            })
        #expect(try status(gateway, issuer.token(#"{"sub":"a","exp":1e10}"#)) == (isTrusted ? 200 : 503))
        #expect(gateway.wait { gateway.pool.tokenKeys.failures.map(\.provider) == (isTrusted ? [] : ["id"]) })
    }

    @Test func emptyKeySetWithdrawsTheLastKey() throws {
        let keys = Lock(TestIssuer().keys)
        let issuer = try TestBackend(responding: { _ in
            keys.withLock { "HTTP/1.1 200 OK\r\nContent-Length: \($0.utf8.count)\r\n\r\n\($0)" }
        })
        let gateway = try TestGateway(configuration { $0.keys = .url("http://\(issuer.address)/") })
        #expect(try status(gateway, token) == 200)
        keys.withLock { $0 = #"{"keys": []}"# }
        #expect(try status(gateway, TestIssuer(id: "unknown").token(#""sub": "a""#)) == 401)
        #expect(try status(gateway, token) == 401)
    }
}
