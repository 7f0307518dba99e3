import HTTP
import Model
import Posix
import Proxy
import Synchronization
import TLS
import Testing

@testable import GatewayTestKit

/// Sign-in by OpenID Connect.
@Suite struct SignInFlowTests {
    private struct Attempt {
        let location: String
        let cookie: String

        subscript(name: String) -> String { TestOIDCIssuer.parameter(name, in: location) ?? "" }
    }

    private let issuer: TestOIDCIssuer
    private let backend: TestBackend
    private let key = SealingKey.random()

    init() throws { (issuer, backend) = (try TestOIDCIssuer(), try TestBackend(named: "one")) }

    private func gateway(path: String = "/app", pki: TestPKI? = nil, _ change: (inout OIDCSettings) -> Void = { _ in })
        throws -> TestGateway
    {
        try TestGateway(configuration(path: path, change).withSignInRoutes, pki: pki)
    }

    private func configuration(
        path: String = "/app", consumers: [String] = [], _ change: (inout OIDCSettings) -> Void = { _ in }
    ) -> GatewayConfiguration {
        var settings = OIDCSettings(issuer: issuer.url, clientID: "gateway", clientSecret: SecretText("s&t"))
        (settings.sessionKey.value, settings.idToken.groupsClaim) = (key, "groups")
        change(&settings)
        var configuration = TestGateway.configuration([backend.address], path: path)
        configuration.routes[0].behavior = RouteBehavior(auth: [.provider("staff")], consumers: consumers)
        configuration.authProviders = [AuthProvider(name: "staff", .oidc(settings))]
        return configuration
    }

    private func cookies(of response: TestSocket.Message) -> String {
        response.all("Set-Cookie").map { $0.prefix { $0 != ";" } }.filter { !$0.hasSuffix("=") }.joined(separator: "; ")
    }

    private func start(_ gateway: TestGateway, _ target: String = "/app/page?a=1&b=%20", cookie: String = "") throws
        -> Attempt
    {
        let response = try gateway.connect().get(target, fields: "Accept: text/html\r\nCookie: \(cookie)\r\n")
        return Attempt(
            location: try #require(response["Location"]), cookie: cookie.isEmpty ? cookies(of: response) : cookie)
    }

    private func finish(
        _ attempt: Attempt, _ gateway: TestGateway, claims changes: [String: String] = [:], state: String? = nil,
        cookie: String? = nil, query: String = ""
    ) throws -> TestSocket.Message {
        let claims = [
            "iss": "\"\(issuer.url)\"", "aud": "\"gateway\"", "sub": "\"anna\"", "exp": "1e10",
            "nonce": "\"\(attempt["nonce"])\"",
        ]
        let members = claims.merging(changes) { $1 }.map { "\"\($0)\":\($1)" }.joined(separator: ",")
        let code = Base64.url.encode(Array("{\(members)}".utf8))
        return try gateway.connect().get(
            "/.gwnode/staff/callback?code=\(code)&state=\(state ?? attempt["state"])\(query)",
            fields: "Cookie: \(cookie ?? attempt.cookie)\r\n")
    }

    private func signIn(_ gateway: TestGateway, claims: [String: String] = [:]) throws -> String {
        cookies(of: try finish(try start(gateway), gateway, claims: claims))
    }

    private func status(_ gateway: TestGateway, _ cookie: String) throws -> Int {
        try gateway.connect().get("/app", fields: "Cookie: \(cookie)\r\n").status
    }

    @Test func signsInAndReturnsToThePage() throws {
        let gateway = try gateway(pki: try TestPKI())
        let attempt = try start(gateway)
        #expect(attempt.location.hasPrefix("\(issuer.url)/authorize?response_type=code&client_id=gateway&"))
        #expect(attempt["redirect_uri"] == "https%3A%2F%2Ftest%2F.gwnode%2Fstaff%2Fcallback")
        let response = try finish(attempt, gateway)
        #expect(response.status == 302 && response["Location"] == "https://test/app/page?a=1&b=%20")
        let line = try #require(response["Set-Cookie"])
        #expect(line.hasPrefix("__Host-") && line.hasSuffix("; Path=/; HttpOnly; SameSite=Lax; Max-Age=28800; Secure"))
        let exchange = try #require(issuer.backend.requests.first { $0.startLine.hasPrefix("POST") })
        #expect(exchange["Authorization"] == "Basic " + Base64.standard.encode(Array("gateway:s%26t".utf8)))
        var hasher = SHA256Hasher()
        Array((TestOIDCIssuer.parameter("code_verifier", in: exchange.text) ?? "").utf8).withUnsafeBytes {
            hasher.update($0)
        }
        let challenge = Base64.url.encode(hasher.finish())
        #expect(challenge == attempt["code_challenge"])
        // The first request decrypts the session, and the second finds it in the cache.
        for _ in 0..<2 {
            #expect(try status(gateway, "a=1; \(cookies(of: response)); \(attempt.cookie); b=2") == 200)
            let received = try #require(backend.requests.last)
            #expect(received.all("Cookie") == ["a=1; b=2"] && received["X-Consumer-Name"] == "staff/anna")
            #expect(received["X-Consumer-Groups"] == "from-userinfo")
        }
    }

    @Test(arguments: ["", "Accept: application/json\r\n", "Accept: text/html\r\nSec-Fetch-Mode: cors\r\n"])
    func scriptsAreNotRedirected(fields: String) throws {
        let gateway = try gateway()
        #expect(try gateway.connect().get("/app", fields: fields).status == 401)
    }

    @Test(arguments: [
        ("nonce", "\"other\""), ("iss", "\"http://other\""), ("aud", "\"other\""), ("azp", "\"other\""), ("exp", "1"),
        ("sub", "\"not the one of userinfo\""), ("aud", #"["gateway","other"]"#),
    ])
    func refusesWrongIDToken(claim: String, value: String) throws {
        let gateway = try gateway()
        let response = try finish(try start(gateway), gateway, claims: [claim: value])
        #expect(response.status == 502 && response["Set-Cookie"] == nil)
    }

    /// Without the claim in the ID token, UserInfo is asked, which says that the address is not verified.
    @Test(arguments: [("true", 302), ("false", 403), (nil, 403)] as [(String?, Int)])
    func onlyAVerifiedEmailNamesAPerson(isVerified: String?, status: Int) throws {
        let gateway = try gateway { ($0.idToken.consumerClaim, $0.idToken.groupsClaim) = ("email", nil) }
        var claims = ["email": "\"anna@example.org\""]
        claims["email_verified"] = isVerified
        #expect(try finish(try start(gateway), gateway, claims: claims).status == status)
    }

    @Test(arguments: [(401, 302), (500, 502)]) func emailNeedsNoAccessToUserInfo(userInfo: Int, status: Int) throws {
        issuer.userInfoStatus.withLock { $0 = userInfo }
        let gateway = try gateway { ($0.idToken.consumerClaim, $0.idToken.groupsClaim) = ("email", nil) }
        #expect(try finish(try start(gateway), gateway, claims: ["email": "\"a@b\""]).status == status)
    }

    @Test func sessionsWithUnverifiedEmailEndWithTheSettingThatAllowedThem() throws {
        let lenient = try gateway { ($0.idToken.consumerClaim, $0.idToken.allowsUnverifiedEmail) = ("email", true) }
        let strict = try gateway { $0.idToken.consumerClaim = "email" }
        let cookie = try signIn(lenient, claims: ["email": "\"anna@example.org\""])
        #expect(try [status(lenient, cookie), status(strict, cookie)] == [200, 401])
    }

    @Test(arguments: [("1000", 502), ("1e10", 302)]) func checksMaxAge(authTime: String, status: Int) throws {
        let gateway = try gateway { $0.authorizationParameters = [.init(name: "max_age", value: "60")] }
        #expect(try finish(try start(gateway), gateway, claims: ["auth_time": authTime]).status == status)
    }

    @Test func refusesWrongStateBrowserOrIssuer() throws {
        let gateway = try gateway()
        let (attempt, other) = (try start(gateway), try start(gateway))
        #expect(try finish(attempt, gateway, state: "AAAA" + attempt["state"]).status == 400)
        #expect(try finish(attempt, gateway, query: "&iss=http://other").status == 400)
        for cookie in ["a=1", other.cookie] {
            let retry = Attempt(
                location: try #require(try finish(attempt, gateway, cookie: cookie)["Location"]), cookie: "a=1")
            #expect(retry.location.hasPrefix(issuer.url) && retry["state"] != attempt["state"])
            #expect(try finish(retry, gateway).status == 400, "a browser without cookies must not loop")
        }
        #expect(!issuer.backend.requests.contains { $0.startLine.hasPrefix("POST") })
    }

    @Test func requiresTheIssuerParameterIfItIsPromised() throws {
        issuer.promisesIssuerParameter.withLock { $0 = true }
        let gateway = try gateway()
        let attempt = try start(gateway)
        #expect(try finish(attempt, gateway).status == 400)
        #expect(try finish(attempt, gateway, query: "&iss=\(issuer.url)").status == 302)
    }

    @Test func acceptsOtherAudiencesIfTheTokenWasIssuedToTheGateway() throws {
        let gateway = try gateway()
        let session = try signIn(gateway, claims: ["aud": #"["other","gateway"]"#, "azp": #""gateway""#])
        #expect(try status(gateway, session) == 200)
    }

    @Test func returnsOnlyToTheSameHost() throws {
        let gateway = try gateway(path: "/")
        let response = try finish(try start(gateway, "//other.test/x"), gateway, query: "&rd=http://other.test/")
        #expect(response["Location"]?.hasPrefix("http://test/") == true)
    }

    @Test func tabsShareOneCookieAndKeepTheirPages() throws {
        let gateway = try gateway()
        let first = try start(gateway, "/app/1")
        let second = try start(gateway, "/app/2", cookie: first.cookie)
        for (attempt, page) in [(second, "2"), (first, "1")] {
            let response = try finish(attempt, gateway)
            #expect(response["Location"] == "http://test/app/\(page)" && response["Set-Cookie"] != nil)
        }
    }

    @Test func sessionNeedsOnlyTheSameKeyRulesAndHost() throws {
        let first = try gateway()
        let session = try signIn(first)
        issuer.backend.stop()
        let others = [
            try gateway(), try gateway { $0.sessionKey.value = .random() },
            try gateway { $0.idToken.consumerClaim = "email" },
            try gateway { $0.sessionLifetime = .zero }, try gateway { $0.sessionKey.value = nil },
        ]
        #expect(try ([first] + others).map { try status($0, session) } == [200, 200, 401, 401, 401, 503])
        #expect(try status(first, session.prefix { $0 != ";" } + "AAAA") == 401)
        let client = try first.connect()
        try client.send("GET /app HTTP/1.1\r\nHost: other\r\nCookie: \(session)\r\n\r\n")
        #expect(try client.readMessage().status == 401)
    }

    @Test func keepsTwoHundredGroupsInSeveralCookies() throws {
        let gateway = try gateway { $0.keptGroups = ["*"] }
        let groups = (100..<300).map { "00000\($0)-1111-2222-3333-444444444444" }
        issuer.userInfoGroups.withLock { $0 = groups }
        let session = try signIn(gateway)
        #expect(session.split(separator: ";").allSatisfy { $0.count < 4000 })
        #expect(try status(gateway, session) == 200)
        #expect(backend.requests.last?["X-Consumer-Groups"] == groups.joined(separator: ", "))
        #expect(backend.requests.last?["Cookie"] == nil)
    }

    @Test(arguments: [(1, 200), (3, 200), (4, 401)]) func triesCookiesAfterStaleOnes(count: Int, expected: Int) throws {
        let gateway = try gateway { $0.keptGroups = ["*"] }
        issuer.userInfoGroups.withLock { $0 = (100..<200).map { "00000\($0)-1111-2222-3333-444444444444" } }
        let stale = ["2c3RhbGU", "", "1c3RhbGU", "x"].prefix(count).map { "gwnode.oidc.staff=\($0); " }.joined()
        #expect(try status(gateway, "\(stale)gwnode.oidc.staff~2=old; \(try signIn(gateway))") == expected)
    }

    @Test func followsRotatedKeysAndChecksClaims() throws {
        let gateway = try gateway { $0.idToken.conditions = [.init(claim: "hd", values: ["example.org"])] }
        #expect(try finish(try start(gateway), gateway).status == 403)
        try issuer.rotateKey()
        #expect(try status(gateway, try signIn(gateway, claims: ["hd": "\"example.org\""])) == 200)
    }

    @Test(arguments: [("staff/anna", 401), ("staff", 401), ("staff/bob", 200)])
    func signOutEndsEarlierSessionsOnly(subject: String, expected: Int) throws {
        let gateway = try gateway()
        let session = try signIn(gateway)
        #expect(try status(gateway, session) == 200)
        var signOuts = SignOuts()
        signOuts.serials[subject] = 7
        gateway.pool.adopt(signOuts)
        #expect(try status(gateway, session) == expected)
        #expect(try status(gateway, try signIn(gateway)) == 200)
    }

    @Test func browserSignsOutHereAndAtTheIssuer() throws {
        let gateway = try gateway { $0.afterSignOut = "/bye" }
        let response = try gateway.connect().get("/.gwnode/staff/sign-out")
        #expect(
            response["Location"]
                == "\(issuer.url)/end?client_id=gateway&post_logout_redirect_uri=http%3A%2F%2Ftest%2Fbye")
        #expect(response["Set-Cookie"] == "gwnode.oidc.staff=; Path=/; HttpOnly; SameSite=Lax; Max-Age=0")
    }

    @Test func signOutNamesTheIDToken() throws {
        let gateway = try gateway()
        let response = try gateway.connect().get(
            "/.gwnode/staff/sign-out", fields: "Cookie: \(try signIn(gateway))\r\n")
        let hint = try #require(TestOIDCIssuer.parameter("id_token_hint", in: response["Location"] ?? ""))
        #expect(JWT(Array(hint.utf8))?.claims["sub"]?.string == "anna")
    }

    @Test(arguments: [false, true]) func signOutClosesOnlyThatPersonsWebSockets(hasMigrated: Bool) throws {
        let echo = try TestBackend { socket, _ in
            _ = try socket.readMessage(hasBody: false)
            try socket.send("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            while true { try socket.send(try socket.readBytes(count: 1)) }
        }
        var configuration = configuration { $0.idToken.groupsClaim = nil }
        configuration.upstreams = TestGateway.configuration([echo.address]).upstreams
        let address = IPAddress("127.0.0.9")!
        configuration.virtualAddresses = [address]
        configuration.upstreams[0].sourceAddress = .virtual
        let gateway = try TestGateway(configuration.withSignInRoutes, pki: nil, at: SocketAddress(ip: address, port: 0))
        let clients = try ["anna", "bob"].map { name in
            let (cookie, client) = (try signIn(gateway, claims: ["sub": "\"\(name)\""]), try gateway.connect())
            try client.send(
                "GET /app HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nCookie: \(cookie)\r\n\r\n"
            )
            #expect(try client.readMessage(hasBody: false).status == 101)
            if hasMigrated, name == "anna" { gateway.pool.adoptTunnels(try gateway.takeTunnel(at: address)) }
            try client.send("x")
            #expect(try client.readBytes(count: 1) == Array("x".utf8))
            return client
        }
        var signOuts = SignOuts()
        signOuts.serials["staff/anna"] = 7
        gateway.pool.adopt(signOuts)
        try gateway.poll { gateway.activeRequests(echo.address) == 1 }
        try clients[1].send("x")
        #expect(try clients[1].readBytes(count: 1) == Array("x".utf8))
    }

    @Test func anExpiredLoginStartsAgainOnceAndThenOffersLinks() throws {
        var configuration = configuration()
        configuration.unmatchedBehavior.errors = [
            ErrorPage(statuses: 400...499, body: Template("<h1>Sorry</h1>"), type: "text/html")
        ]
        let gateway = try TestGateway(configuration.withSignInRoutes, pki: nil)
        let first = try start(gateway)
        func expire(_ attempt: Attempt) throws -> TestSocket.Message {
            try gateway.connect().get(
                "/.gwnode/staff/callback?error=temporarily_unavailable&state=\(attempt["state"])",
                fields: "Cookie: \(first.cookie)\r\n")
        }
        let retry = Attempt(location: try #require(try expire(first)["Location"]), cookie: first.cookie)
        let page = try expire(retry)
        #expect(
            page.status == 403 && page.text.hasPrefix("<h1>Sorry</h1>")
                && page.text.contains(#"href="http://test/app/page?a=1&#38;b=%20""#))
        #expect(try finish(retry, gateway)["Location"] == "http://test/app/page?a=1&b=%20")
    }

    @Test func aWrongAccountCanBeChanged() throws {
        let gateway = try TestGateway(configuration(consumers: ["staff/bob"]).withSignInRoutes, pki: nil)
        let fields = "Accept: text/html\r\nCookie: \(try signIn(gateway))\r\n"
        let (page, link) = (try gateway.connect().get("/app/x", fields: fields), "/.gwnode/staff/sign-in?to=%2Fapp%2Fx")
        #expect(page.status == 403 && page.text.contains("href=\"\(link)\""))
        let redirect = try gateway.connect().get(link, fields: fields)
        let attempt = Attempt(location: try #require(redirect["Location"]), cookie: cookies(of: redirect))
        #expect(
            attempt["prompt"] == "login" && redirect.all("Set-Cookie").contains { $0.hasPrefix("gwnode.oidc.staff=;") })
        #expect(try finish(attempt, gateway)["Location"] == "http://test/app/x")
    }

    @Test func manyGroupsShrinkToThoseThatAreNeeded() throws {
        let needed = configuration(consumers: ["group:ops"]) { $0.keptGroups = ["wiki-*"] }
        let gateway = try TestGateway(needed.withSignInRoutes, pki: nil)
        let groups = (0..<500).map { "00000\($0)-1111-2222-3333-444444444444" } + ["wiki-editors", "ops", "sales"]
        issuer.userInfoGroups.withLock { $0 = groups }
        let session = try signIn(gateway)
        #expect(
            try status(gateway, session) == 200 && backend.requests.last?["X-Consumer-Groups"] == "ops, wiki-editors")
        let changed = try TestGateway(configuration(consumers: ["group:sales"]).withSignInRoutes, pki: nil)
        let attempt = try start(changed, cookie: "\(session); \(try start(changed).cookie)")
        #expect(try status(changed, cookies(of: try finish(attempt, changed))) == 200)
    }

    @Test func otherRoutesForwardNoneOfTheCookies() throws {
        var configuration = configuration()
        var open = Route(path: "/open", upstream: "main")
        open.behavior.requestHeaders.set = [
            HeaderLine(name: "X-Copy", value: try Template(parsing: "{header}[Cookie]|{cookie}[gwnode.oidc.staff]"))
        ]
        configuration.routes.append(open)
        let gateway = try TestGateway(configuration.withSignInRoutes, pki: nil)
        _ = try gateway.connect().get("/open", fields: "Cookie: a=1; \(try signIn(gateway)); gwnode.oidc.other=2\r\n")
        #expect(backend.requests.last?.all("Cookie") == ["a=1; gwnode.oidc.other=2"])
        #expect(backend.requests.last?["X-Copy"] == "a=1; gwnode.oidc.other=2|")
    }

    @Test(arguments: [("invalid_request", 502, 1), ("invalid_grant", 302, 0)])
    func aTokenErrorThatRepeatsIsAProblem(error: String, status: Int, problems: Int) throws {
        issuer.tokenError.withLock { $0 = error }
        let gateway = try gateway()
        for _ in 0..<3 {
            #expect(gateway.pool.signIn.update(at: .now()).isEmpty)
            #expect(try finish(try start(gateway), gateway).status == status)
        }
        #expect(gateway.pool.signIn.update(at: .now()).count { $0.reason.hasSuffix("E4711") } == problems)
    }

    @Test func userInfoIsNotNeededForHeaders() throws {
        issuer.userInfoStatus.withLock { $0 = 500 }
        let gateway = try gateway {
            $0.idToken.groupsClaim = nil
            $0.idToken.headers = [.init(name: "X-Name", claim: "name"), .init(name: "X-Email", claim: "email")]
        }
        #expect(try status(gateway, try signIn(gateway, claims: ["email": "\"a@b\""])) == 200)
        #expect(backend.requests.last?["X-Name"] == nil && backend.requests.last?["X-Email"] == nil)
    }

    @Test func forwardsTheAccessTokenAndSendsFurtherParameters() throws {
        let gateway = try gateway {
            ($0.forwardedToken, $0.authorizationParameters) = (.accessToken, [.init(name: "audience", value: "a b")])
        }
        #expect(try start(gateway)["audience"] == "a%20b")
        _ = try gateway.connect().get(
            "/app", fields: "Authorization: Bearer forged\r\nCookie: \(try signIn(gateway))\r\n")
        #expect(backend.requests.last?.all("Authorization") == ["Bearer a"])
    }

    @Test(arguments: [(true, "www.test", "www.test"), (true, "test:81", "test"), (false, "www.test", "test")])
    func redirectURIHasTheHostOfATrustedProxy(isTrusted: Bool, forwarded: String, host: String) throws {
        var configuration = configuration()
        let loopback = try #require(IPNetwork(backend.address.ip, prefixLength: 32))
        configuration.clients = ClientPolicy(proxies: TrustedProxies(isTrusted ? [loopback] : []))
        let gateway = try TestGateway(configuration.withSignInRoutes, pki: nil)
        let response = try gateway.connect().get(
            "/app", fields: "Accept: text/html\r\nX-Forwarded-Host: \(forwarded)\r\n")
        #expect(response["Location"]?.contains("redirect_uri=http%3A%2F%2F\(host)%2F") == true)
    }

    @Test func reportsAnIssuerThatIsDown() throws {
        issuer.backend.stop()
        let gateway = try gateway()
        #expect(try gateway.connect().get("/app", fields: "Accept: text/html\r\n").status == 503)
        #expect(gateway.pool.signIn.update(at: .now()).map(\.provider) == ["staff"])
    }
}
