import Model
import Posix
import Proxy
import TLS
import Testing

@testable import GatewayTestKit

/// The cache must never serve one user's response to another user.
@Suite struct CachePrivacyTests {
    /// A backend that returns the client's identity in a response that would otherwise be cached for everyone.
    private static func identityEchoBackend() throws -> TestBackend {
        try TestBackend(responding: { request in
            let page = request["X-Consumer-Name"] ?? request["X-Client-Certificate-Subject"] ?? request["cookie"] ?? "-"
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: \(page.utf8.count)\r\n\r\n\(page)"
        })
    }

    /// The gateway strips the key or token, so nothing in the backend's request looks private.
    @Test func consumersDoNotShareResponses() throws {
        let backend = try Self.identityEchoBackend()
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior = RouteBehavior(auth: [.key, .provider("id")], cache: CachePolicy())
        let settings = JWTSettings(keys: .inline(TestIssuer().keys), algorithms: [.hs256])
        configuration.authProviders = [AuthProvider(name: "id", .jwt(settings))]
        let gateway = try TestGateway(configuration)
        let (one, two) = (PlaintextAPIKey.random(), PlaintextAPIKey.random())
        let consumers = APIConsumers.after([
            ("one", .put(groups: [])), ("one", .add(one)), ("two", .put(groups: [])), ("two", .add(two)),
        ])
        gateway.publish(configuration, consumers: APIConsumerDirectory(consumers))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        var fields = ["one": "apikey: \(one.text)", "two": "apikey: \(two.text)"]
        for name in ["a", "b"] {
            fields["id/\(name)"] = "Authorization: Bearer \(TestIssuer().token("\"sub\": \"\(name)\""))"
        }
        let client = try gateway.connect()
        for _ in 0..<2 {
            for (name, field) in fields { #expect(try client.get(fields: "\(field)\r\n").text == name) }
        }
        #expect(try client.get().status == 401)
    }

    @Test func clientsWithCertificatesDoNotShareResponses() throws {
        let (pki, backend) = try (TestPKI(), Self.identityEchoBackend())
        try pki.issue("client", for: [])
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy()
        let gateway = try TestGateway(configuration, pki: nil)
        var settingsMap = ListenerSettingsMap()
        let authority = pki.authorityFile
        settingsMap.set(
            try pki.settings { $0.clientCertificates = .init(authority: authority, mode: .optional) }, port: 0)
        gateway.pool.setSettings(settingsMap)
        let (_, address) = try gateway.pool.addListener(SocketAddress("127.0.0.1:0")!)
        for certificate in ["client", nil, "client", nil] {
            let client = try TestSocket(to: address)
            try client.startTLS(TLSTestPeer(pki.client(certificate: certificate)))
            #expect(try client.get().text == (certificate == nil ? "-" : "CN=test node 1"))
        }
        #expect(backend.requests.count == 3)
    }

    @Test func streamsOfOneConnectionDoNotSharePrivateResponses() throws {
        let backend = try Self.identityEchoBackend()
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy()
        let client = try HTTP2TestPeer(try TestGateway(configuration, acceptsHTTP2: true))
        for (index, user) in ["a", "-", "b", "-", "a"].enumerated() {
            let stream = UInt32(2 * index + 1)
            try client.sendRequest(stream, HTTP2TestPeer.get("/", user == "-" ? [] : [("cookie", user)]))
            #expect(try client.readResponse(stream).text == user)
        }
        #expect(backend.requests.count == 4)
    }

    @Test func upstreamsOfASplitDoNotShareResponses() throws {
        func pages(_ cache: CachePolicy?) throws -> [String] {
            let names = ["stable", "beta"]
            let split = RouteAction.split(names.map { WeightedUpstream(upstream: $0, weight: 1) })
            let harness = try RouteHarness(
                [Route(paths: ["/"], action: split, behavior: RouteBehavior(cache: cache))],
                others: names.map { ($0, try TestBackend(named: $0)) })
            return try (0..<40).map { try harness.request("/", fields: ["X-Forwarded-For: 10.0.0.\($0)"]).text }
        }
        let cached = try pages(CachePolicy(lifetime: .seconds(60)))
        #expect(try Set(cached).count == 2 && cached == pages(nil))
    }

    /// Two requests that differ in anything that a backend may select on must each get their own response.
    @Test(arguments: [
        "Cookie: user=N", "Authorization: Basic N", "Accept-Language: N", "X-Tenant: N", "Host: N.test", "/?user=N",
        "/N", "/%4N", "X-Forwarded-Proto: N",
    ])
    func differingRequestsDoNotShareResponses(difference: String) throws {
        let backend = try TestBackend(responding: { request in
            let page = "\(request.startLine) \(request.fields.filter { !$0.hasPrefix("X-Request-Id") }.sorted())"
            let vary = "Vary: Accept-Language\r\nVary: x-other, X-Tenant\r\n"
            return
                "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\n\(vary)Content-Length: \(page.utf8.count)\r\n\r\n\(page)"
        })
        let gateway = try CacheFlowTests.gateway(backend)
        func page(_ user: String) throws -> String {
            let variant = difference.replacing("N", with: user)
            let client = try gateway.connect()
            let path = variant.hasPrefix("/") ? variant : "/"
            let host = variant.hasPrefix("Host: ") ? variant : "Host: test"
            let field = variant.hasPrefix("/") || variant.hasPrefix("Host: ") ? "" : "\(variant)\r\n"
            try client.send("GET \(path) HTTP/1.1\r\n\(host)\r\n\(field)\r\n")
            return try client.readMessage().text
        }
        let pages = try ["1", "2", "1", "2"].map(page)
        if difference.hasPrefix("X-Forwarded-Proto") {
            #expect(Set(pages).count == 1, "no client is believed here")
        } else {
            #expect(pages[0] != pages[1] && pages[0] == pages[2] && pages[1] == pages[3])
        }
    }

    /// A field that Connection lists is not forwarded, so the backend selects its response without it.
    @Test func hopByHopFieldDoesNotSelectAVariant() throws {
        let backend = try TestBackend(responding: { request in
            let page = request["X-Tenant"] ?? "-"
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nVary: X-Tenant\r\nContent-Length: 1\r\n\r\n\(page)"
        })
        let gateway = try CacheFlowTests.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get(fields: "Connection: X-Tenant\r\nX-Tenant: 1\r\n").text == "-")
        #expect(try client.get(fields: "X-Tenant: 1\r\n").text == "1")
    }

    /// Some backends treat `X_Tenant` as the `X-Tenant` that they name in Vary, and others do not.
    @Test(arguments: [true, false]) func underscoreSpellingOfVaryFieldCannotPoisonTheCache(isRead: Bool) throws {
        let backend = try TestBackend(responding: { request in
            let page = request["X-Tenant"] ?? (isRead ? request["X_Tenant"] : nil) ?? "-"
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nVary: X-Tenant\r\nContent-Length: 1\r\n\r\n\(page)"
        })
        let gateway = try CacheFlowTests.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get(fields: "X_Tenant: 1\r\n").text == (isRead ? "1" : "-"))
        #expect(try client.get().text == "-")
        #expect(try client.get(fields: "X-Tenant: 1\r\n").text == "1")
    }

    @Test(arguments: ["X-Real-IP", "X-Client"], [false, true])
    func doesNotShareResponsesThatVaryOnGatewayHeaders(name: String, isInKey: Bool) throws {
        let behavior = RouteBehavior(
            requestHeaders: HeaderEdits(set: [.line("X-Client", "{client}")]),
            cache: CachePolicy(key: CachePolicy.Key(headers: isInKey ? [name] : [])))
        let vary = isInKey ? "" : "Vary: Origin, \(name)\r\n"
        let harness = try RouteHarness(
            behavior, responding: "Cache-Control: max-age=60\r\n\(vary)Content-Length: 2\r\n\r\nok")
        let clients = ["192.0.2.1", "192.0.2.2"]
        for client in clients { _ = try harness.request("/", fields: ["X-Forwarded-For: \(client)"]) }
        #expect(harness.backend.requests.compactMap { $0[name] } == clients)
    }

    @Test func doesNotShareResponsesThatVaryOnIdentityHeaders() throws {
        let backend = try TestBackend(responding: { request in
            let fields = "Cache-Control: public, max-age=60\r\nVary: X-User\r\nContent-Length: 1\r\n"
            return "HTTP/1.1 200 OK\r\n\(fields)\r\n\(request["X-User"] ?? "-")"
        })
        let authServer = try TestBackend(responding: { request in
            "HTTP/1.1 200 OK\r\nX-User: \(request["Cookie"] ?? "-")\r\nContent-Length: 0\r\n\r\n"
        })
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams.append(
            Upstream(name: "judge", backends: [Backend(address: authServer.address)], health: nil))
        configuration.routes[0].behavior = RouteBehavior(auth: [.provider("sso")], cache: CachePolicy())
        let settings = ForwardAuthSettings(
            upstream: "judge", path: "/", copyHeaders: ["X-User"], signIn: Template("/start"))
        configuration.authProviders = [AuthProvider(name: "sso", .forward(settings))]
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        for user in ["a", "b"] { #expect(try client.get(fields: "Cookie: \(user)\r\n").text == user) }
    }

    @Test func requestsWithCredentialsGetOnlyPublicResponses() throws {
        for (control, isShared) in [("max-age=60", false), ("public, max-age=60", true), ("s-maxage=60", true)] {
            let harness = try CacheFlowTests.harness("Cache-Control: \(control)\r\n")
            _ = try harness.request("/")
            for field in ["Cookie: a=1", "Authorization: Bearer a"] {
                let before = harness.backend.requests.count
                _ = try harness.request("/", fields: [field])
                #expect((harness.backend.requests.count == before) == isShared, "\(control) \(field)")
            }
        }
        let harness = try CacheFlowTests.harness("Cache-Control: max-age=60\r\n", CachePolicy(ignoreCookies: .all))
        for _ in 0..<2 { _ = try harness.request("/", fields: ["Cookie: a=1"]) }
        #expect(harness.backend.requests.count == 1)
    }

    @Test(arguments: [
        ("X-Auth-Token", true), ("PRIVATE-TOKEN", true), ("x_session_id", true), ("X-Shop-Key", true), ("Jwt", true),
        ("Accept-Language", false), ("Sec-Fetch-Mode", false), ("X-Requested-With", false), ("X-Toke", false),
    ])
    func aHeaderThatLooksLikeACredentialMakesARequestPersonal(name: String, isPersonal: Bool) throws {
        let harness: RouteHarness = try CacheFlowTests.harness("", CachePolicy(lifetime: .seconds(60)))
        _ = try harness.request("/", fields: ["\(name): a"])
        _ = try harness.request("/")
        _ = try harness.request("/", fields: ["\(name): b"])
        #expect(harness.backend.requests.map { $0[name] } == (isPersonal ? ["a", nil, "b"] : ["a"]))
    }

    @Test func aCredentialInTheKeyGivesEachClientItsOwnResponse() throws {
        let policy: CachePolicy = CachePolicy(key: CachePolicy.Key(headers: ["X-Auth-Token"]))
        let harness: RouteHarness = try CacheFlowTests.harness("Cache-Control: max-age=60\r\n", policy)
        for token in ["a", "b", "a", "b"] { _ = try harness.request("/", fields: ["X-Auth-Token: \(token)"]) }
        #expect(harness.backend.requests.map { $0["X-Auth-Token"] } == ["a", "b"])
    }

    @Test func headerInCacheKeySeparatesTenants() throws {
        let policy = CachePolicy(key: CachePolicy.Key(query: false, headers: ["X-Tenant"]))
        let harness = try CacheFlowTests.harness("Cache-Control: max-age=60\r\n", policy)
        for (target, tenant) in [("/?a", "1"), ("/?b", "1"), ("/", "2"), ("/?c", "2")] {
            _ = try harness.request(target, fields: ["X-Tenant: \(tenant)"])
        }
        #expect(harness.backend.requests.map(\.startLine) == ["GET /?a HTTP/1.1", "GET / HTTP/1.1"])
    }

    @Test func changedCacheKeyDoesNotMatchOldEntries() throws {
        let backend = try TestBackend(responding: { request in
            "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: 1\r\n\r\n\(request["X-Tenant"] ?? "-")"
        })
        let gateway = try CacheFlowTests.gateway(backend)
        #expect(try gateway.connect().get(fields: "X-Tenant: 1\r\n").text == "1")
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy(key: CachePolicy.Key(headers: ["X-Tenant"]))
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        #expect(try gateway.connect().get(fields: "X-Tenant: 2\r\n").text == "2")
    }
}
