import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The settings of `cache`, and what `Cache-Status` says about responses that are not stored.
@Suite struct CacheOptionTests {
    private static let fresh = "Cache-Control: max-age=600\r\n"
    private static let modified = "Last-Modified: Sun, 06 Nov 1994 08:49:37 GMT\r\n"

    /// Returns for each request whether it was served from the cache.
    private static func hits(_ harness: RouteHarness, _ requests: [(target: String, field: String)]) throws -> [Bool] {
        try requests.map { try harness.request($0.target, fields: $0.field.isEmpty ? [] : [$0.field]).isCacheHit }
    }

    @Test(arguments: [
        ("Cache-Control: no-store\r\n", "", "no-store"), ("Cache-Control: private\r\n", "", "private"),
        ("\(fresh)Set-Cookie: a=1\r\n", "", "set-cookie"), (fresh, "X-API-Key: a", "credentials"),
        (fresh, "apikey: a", "credentials"), ("\(fresh)Vary: *\r\n", "", "vary"),
        ("\(fresh)Age: 600\r\n", "", "expired"),
        ("Cache-Control: private; max-age=0\r\n", "", "invalid-header"),
        ("Cache-Control: public\r\n", "", "no-lifetime"),
        ("Pragma: no-cache\r\n", "", "no-lifetime"), ("CDN-Cache-Control: &\r\n", "", "no-lifetime"),
        ("Cache-Control: no-cache\r\n\(modified)", "", "expired"), (fresh, "If-Match: *", "precondition"),
    ])
    func saysWhyAResponseIsNotStored(fields: String, field: String, detail: String) throws {
        let harness = try CacheFlowTests.harness(fields, CachePolicy(lifetime: .seconds(600)))
        let response = try harness.request("/", fields: field.isEmpty ? [] : [field])
        #expect(response["Cache-Status"]?.hasSuffix("; detail=\(detail)") == true)
        #expect(harness.gateway.pool.cache.responseCount == 0)
    }

    @Test func storesResponsesWithALifetimeBelowOneSecond() throws {
        let harness = try CacheFlowTests.harness("", CachePolicy(lifetime: .milliseconds(500)))
        #expect(try harness.request("/")["Cache-Status"] == "gwnode; fwd=uri-miss; stored")
    }

    @Test(arguments: [
        (modified, true), ("Cache-Control: public\r\n\(modified)", true), ("", false),
        ("Cache-Control: max-age=0\r\n\(modified)", false), ("Last-Modified: Fri, 06 Nov 2094 08:49:37 GMT\r\n", false),
    ])
    func derivesALifetimeFromLastModified(fields: String, isCached: Bool) throws {
        let harness = try CacheFlowTests.harness(fields, CachePolicy(heuristicLifetime: .seconds(600)))
        _ = try harness.request("/")
        let response = try harness.request("/")
        #expect(response.isCacheHit == isCached)
        if isCached { #expect(response["Cache-Status"] == "gwnode; hit; ttl=\(600 - Int(response["Age"]!)!)") }
    }

    @Test func leavesNamedParametersOutOfTheKey() throws {
        let harness = try CacheFlowTests.harness(Self.fresh, CachePolicy(key: .init(ignoreQuery: ["utm_*", "gclid"])))
        let targets = [
            "/?a=1&utm_id=1", "/?gclid=2&a=1", "/?a=1", "/?a=1&gclids=1", "/?a=1&utm_id=1;a=2", "/?gclid", "/",
        ]
        #expect(try Self.hits(harness, targets.map { ($0, "") }) == [false, true, true, false, false, false, true])
        #expect(harness.backend.requests.first?.startLine == "GET /?a=1&utm_id=1 HTTP/1.1")
    }

    /// The backend responds with `status` to requests that have a query or `X-Odd`, and otherwise with 200.
    private static func oddBackend(_ status: Int) throws -> TestBackend {
        try TestBackend(responding: { request in
            let isOdd = request.startLine.contains("?") || request["X-Odd"] != nil
            return "HTTP/1.1 \(isOdd ? status : 200) X\r\n\(fresh)Content-Length: 0\r\n\r\n"
        })
    }

    @Test(arguments: [301, 302, 403, 414], [true, false])
    func ignoredParametersLeaveNoRedirectOrErrorForOthers(status: Int, keepsQuery: Bool) throws {
        let backend = try Self.oddBackend(status)
        let key = keepsQuery ? CachePolicy(key: .init(ignoreQuery: ["utm"])) : CachePolicy(key: .init(query: false))
        let gateway = try CacheFlowTests.gateway(backend, key)
        let client = try gateway.connect()
        for target in ["/?utm=1", "/?"] {
            #expect(try client.get(target)["Cache-Status"] == "gwnode; fwd=uri-miss; detail=ignored-query")
        }
        #expect(try client.get("/").status == 200)
        #expect(try (0..<2).map { _ in try client.get("/a?b=1").isCacheHit } == [false, keepsQuery])
    }

    @Test(arguments: [400, 408, 413, 421, 428, 429, 431, 511])
    func doesNotStoreAnErrorThatConcernsOneRequest(status: Int) throws {
        let backend = try Self.oddBackend(status)
        let gateway = try CacheFlowTests.gateway(backend)
        let client = try gateway.connect()
        #expect(try client.get(fields: "X-Odd: 1\r\n")["Cache-Status"] == "gwnode; fwd=uri-miss; detail=status")
        #expect(try client.get().status == 200)
    }

    @Test(arguments: ["X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override", "X_HTTP_Method_Override"])
    func methodOverrideBypassesTheCache(name: String) throws {
        let harness = try CacheFlowTests.harness(Self.fresh)
        #expect(try Self.hits(harness, [("/", "\(name): HEAD"), ("/", ""), ("/", "")]) == [false, false, true])
    }

    @Test func unsatisfiableRangeHasNoLifetime() throws {
        let harness = try CacheFlowTests.harness(Self.fresh + "Expires: Fri, 06 Nov 2094 08:49:37 GMT\r\n")
        _ = try harness.request("/")
        let response = try harness.request("/", fields: ["Range: bytes=100-"])
        #expect(response.status == 416 && response.isCacheHit)
        #expect(response["Cache-Control"] == nil && response["Expires"] == nil)
    }

    @Test(arguments: [
        ("path: '/a'", true), ("path: '/a/b'", false),
        ("path: '/a', errors: { '404': { body: 'gone', backends: true } }", false),
    ])
    func namedRouteKeepsResponsesOnlyWhileItsSettingsStay(settings: String, isKept: Bool) throws {
        let (backend, cache) = (try Self.oddBackend(404), ResponseCache())
        let hits = try ["path: '/a'", settings].map { settings in
            let text = """
                { listeners: [{ name: 'web', port: 80 }], upstreams: [{ name: 'a', backends: ['\(backend.address)'] }],
                  routes: [{ name: 'app', \(settings), rewrite: '/', upstream: 'a', cache: true }] }
                """
            let gateway = try TestGateway(
                GatewayConfiguration.read(Array(text.utf8), file: "g"),
                options: DataPlaneOptions(limits: TestGateway.limits, cache: cache))
            return try withExtendedLifetime(gateway) { try gateway.connect().get("/a/b/c?d").isCacheHit }
        }
        #expect(hits == [false, isKept])
    }

    @Test(arguments: ["", "Vary: Cookie\r\n"]) func ignoresNamedCookies(vary: String) throws {
        let harness = try CacheFlowTests.harness(Self.fresh + vary, CachePolicy(ignoreCookies: .named(["_ga*", "ok"])))
        let fields = [
            "Cookie: _ga=1", "", "Cookie: ok=1; _ga_X=2", "Cookie: _ga=1; session=a", "Cookie: ok=1, session=a",
        ]
        #expect(try Self.hits(harness, fields.map { ("/", $0) }) == [false, true, true, false, false])
    }

    @Test(arguments: [(fresh, true), ("Cache-Control: private\r\n", false)])
    func removesSetCookieOnlyFromStoredResponses(fields: String, isStored: Bool) throws {
        let harness = try CacheFlowTests.harness(fields + "Set-Cookie: a=1\r\n", CachePolicy(ignoreSetCookie: true))
        for _ in 0..<2 { #expect((try harness.request("/")["Set-Cookie"] == nil) == isStored) }
        #expect(harness.backend.requests.count == (isStored ? 1 : 2))
    }

    @Test func credentialInTheKeyGivesEachUserOwnResponses() throws {
        let harness = try CacheFlowTests.harness(Self.fresh, CachePolicy(key: .init(headers: ["Authorization"])))
        let fields = [
            "Authorization: a", "Authorization: b", "", "Authorization: a", "Authorization: a\r\nCookie: b=1",
        ]
        #expect(try Self.hits(harness, fields.map { ("/", $0) }) == [false, false, false, true, false])
    }

    @Test func credentialsCountAsTheBackendGetsThem() throws {
        for (edits, isShared) in [
            (HeaderEdits(remove: ["Cookie"]), true),
            (HeaderEdits(set: [.line("Authorization", "service")], remove: ["Cookie"]), true),
            (HeaderEdits(set: [.line("Authorization", "{client}")], remove: ["Cookie"]), false),
        ] {
            let harness = try RouteHarness(
                RouteBehavior(requestHeaders: edits, cache: CachePolicy()),
                responding: "\(Self.fresh)Content-Length: 0\r\n\r\n")
            #expect(try Self.hits(harness, [("/", "Cookie: a=1"), ("/", "Cookie: a=2")]) == [false, isShared])
        }
    }

    @Test(arguments: [true, false]) func onlyMemoryLimitsTheNumberOfTenants(isInKey: Bool) throws {
        let harness = try CacheFlowTests.harness(
            Self.fresh + (isInKey ? "" : "Vary: X-Tenant\r\n"),
            CachePolicy(key: .init(headers: isInKey ? ["X-Tenant"] : [])))
        _ = try Self.hits(harness, (0..<200).map { ("/", "X-Tenant: \($0 % 100)") })
        #expect(harness.backend.requests.count == 100)
    }

    @Test(arguments: [
        ("max-age=1", true), ("max-age=0, public", true), ("max-age=0", false), ("s-maxage=1", false),
        ("max-age=1, must-revalidate", false), ("max-age=1, stale-if-error=0", false), ("no-cache, public", false),
    ])
    func servesStaleResponsesWhileTheBackendFails(control: String, isServed: Bool) throws {
        let counter = CacheFlowTests.RequestCounter()
        let backend = try TestBackend(responding: { _ in
            let first = "200 OK\r\nCache-Control: \(control)\r\nAge: 5\r\nETag: \"a\""
            return "HTTP/1.1 \(counter.next() == 1 ? first : "500 Failed")\r\nContent-Length: 0\r\n\r\n"
        })
        let gateway = try CacheFlowTests.gateway(backend, CachePolicy(staleIfError: .seconds(600)))
        let client = try gateway.connect()
        _ = try client.get()
        let response = try client.get()
        #expect(response.status == (isServed ? 200 : 500))
        #expect(response["Cache-Status"]?.hasPrefix("gwnode; fwd=stale; fwd-status=500; ttl=-") == isServed)
    }
}

extension TestSocket.Message {
    var isCacheHit: Bool { self["Cache-Status"]?.hasPrefix("gwnode; hit") == true }
}
