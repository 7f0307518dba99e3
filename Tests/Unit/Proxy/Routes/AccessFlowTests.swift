import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Access control by client IP address, and CORS.
@Suite struct AccessFlowTests {
    private func network(_ address: String, _ length: Int) throws -> IPNetwork {
        let address = try #require(IPAddress(address))
        return try #require(IPNetwork(address, prefixLength: length))
    }

    @Test(arguments: [
        ("10.1.2.3", 200), ("10.6.6.6", 403), ("10.6.6.7", 200), ("192.0.2.1", 403), ("2001:db8::1", 200), ("::1", 403),
    ])
    func mostSpecificNetworkWins(client: String, status: Int) throws {
        let harness = try RouteHarness(
            RouteBehavior(
                allow: [try network("10.0.0.0", 8), try network("10.6.6.7", 32), try network("2001:db8::", 32)],
                deny: [try network("10.6.6.0", 24)]))
        let response = try harness.request("/", fields: ["X-Forwarded-For: \(client)"])
        #expect(response.status == status && harness.backend.requests.count == (status == 200 ? 1 : 0))
    }

    @Test func denyListAloneAllowsAllOtherClients() throws {
        let harness = try RouteHarness(RouteBehavior(deny: [try network("10.0.0.0", 8)]))
        #expect(try harness.request("/", fields: ["X-Forwarded-For: 192.0.2.1"]).status == 200)
        // The client is the last hop before the trusted proxy, not an address that this hop claims.
        #expect(try harness.request("/", fields: ["X-Forwarded-For: 192.0.2.1, 10.0.0.1"]).status == 403)
    }

    @Test(arguments: ["/admin", "//admin", "/%61dmin", "/x/../admin/", "/admin//x", "/./admin;a"])
    func noSpellingOfAPathEvadesItsRule(target: String) throws {
        let protectedRoute = Route(
            paths: ["/admin"], action: .upstream("main"), behavior: RouteBehavior(allow: [try network("10.0.0.0", 8)]))
        let harness = try RouteHarness([Route(path: "/", upstream: "main"), protectedRoute])
        #expect(try harness.request(target, fields: ["X-Forwarded-For: 192.0.2.1"]).status == 403)
    }

    @Test(arguments: ["/admin%2Fusers", "/%2fadmin/users", "/admin;x/users", "/;/admin/users", "/Admin/users"])
    func rejectsPathThatCouldBeInterpretedAsProtected(target: String) throws {
        let protectedRoute = Route(paths: ["/admin"], action: .upstream("main"), behavior: RouteBehavior(auth: [.key]))
        let harness = try RouteHarness([Route(path: "/", upstream: "main"), protectedRoute])
        let response = try harness.request(target)
        #expect(response.status == 400 && response.text.contains("pathReadings") && harness.backend.requests.isEmpty)
        #expect(try harness.request("/Files/a%2Fb;v=1").status == 200)
        #expect(harness.lastBackendRequest?.startLine == "GET /Files/a%2Fb;v=1 HTTP/1.1")
    }

    // CORS.

    @Test func preflightCannotMatchRouteByNamingASecretHeader() throws {
        let secret = RouteMatchConditions(headers: [.init(name: "X-Secret", test: .equal("sesame"))])
        let harness = try RouteHarness([
            Route(paths: ["/"], match: secret, action: .upstream("main")),
            Route(paths: ["/"], action: .respond(FixedRouteResponse(status: 403))),
        ])
        let fields = [
            "Origin: https://a.test", "Access-Control-Request-Method: GET", "Access-Control-Request-Headers: x-secret",
        ]
        #expect(
            try harness.request("/", method: "OPTIONS", fields: fields).status == 403
                && harness.backend.requests.isEmpty)
        #expect(try harness.request("/", method: "OPTIONS", fields: fields + ["X-Secret: sesame"]).status == 200)
    }

    @Test func requestWithABodyIsNotAPreflight() throws {
        let harness = try RouteHarness(RouteBehavior(cors: CORSPolicy(), auth: [.key]))
        let fields = ["Origin: https://a.test", "Access-Control-Request-Method: GET"]
        #expect(try harness.request("/", method: "OPTIONS", fields: fields).status == 204)
        #expect(try harness.request("/", method: "OPTIONS", fields: fields, body: "a=1").status == 401)
    }

    private static let shop = CORSPolicy(
        origins: .only([.exact("https://shop.test"), .wildcard(prefix: "https://", suffix: ".shop.test")]),
        methods: ["GET", "PUT"], headers: ["X-A"], exposedHeaders: ["X-B"], credentials: true)

    @Test func respondsToPreflightsLocally() throws {
        let harness = try RouteHarness(RouteBehavior(cors: AccessFlowTests.shop))
        let fields = ["Origin: https://shop.test", "Access-Control-Request-Method: PUT"]
        let response = try harness.request("/", method: "OPTIONS", fields: fields)
        #expect(response.status == 204 && response.all("Access-Control-Allow-Origin") == ["https://shop.test"])
        #expect(response["Access-Control-Allow-Methods"] == "GET, PUT")
        #expect(response["Access-Control-Allow-Headers"] == "X-A")
        #expect(response["Access-Control-Allow-Credentials"] == "true")
        #expect(response["Access-Control-Max-Age"] == "600" && response.all("Vary").contains("Origin"))
        #expect(harness.backend.requests.isEmpty)
        #expect(try harness.request("/", method: "OPTIONS").status == 200, "an ordinary request")
        #expect(harness.backend.requests.count == 1)
    }

    @Test(arguments: [
        ("https://a.shop.test", true), ("https://A.b.shop.test", true), ("http://a.shop.test", false),
        ("https://shop.test.evil.test", false), ("https://evil.test/.shop.test", false),
        ("https://evilshop.test", false),
        ("https://.shop.test", false), ("null", false),
    ])
    func allowsOnlyConfiguredOrigins(origin: String, isAllowed: Bool) throws {
        let harness = try RouteHarness(
            RouteBehavior(cors: AccessFlowTests.shop),
            responding: "Access-Control-Allow-Origin: *\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("/", fields: ["Origin: \(origin)"])
        #expect(response.status == 200, "the browser decides")
        #expect(response.all("Access-Control-Allow-Origin") == (isAllowed ? [origin] : []))
        #expect(response["Access-Control-Expose-Headers"] == (isAllowed ? "X-B" : nil))
        let fields = ["Origin: \(origin)", "Access-Control-Request-Method: GET"]
        #expect(try harness.request("/", method: "OPTIONS", fields: fields).status == (isAllowed ? 204 : 403))
    }

    @Test func defaultCORSPolicyAllowsAnyOriginMethodAndHeader() throws {
        let harness = try RouteHarness(RouteBehavior(cors: CORSPolicy()))
        let response = try harness.request("/", fields: ["Origin: https://a.test"])
        #expect(response["Access-Control-Allow-Origin"] == "*" && response["Vary"] == nil)
        let fields = [
            "Origin: https://a.test", "Access-Control-Request-Method: PATCH", "Access-Control-Request-Headers: x-a,x-b",
        ]
        let preflight = try harness.request("/", method: "OPTIONS", fields: fields)
        #expect(preflight["Access-Control-Allow-Methods"] == "PATCH")
        #expect(preflight["Access-Control-Allow-Headers"] == "x-a,x-b")
    }

    /// Without the CORS headers, browsers hide the error from the page.
    @Test func localErrorsIncludeCORSAndSecurityHeaders() throws {
        let refusing = RouteBehavior(
            securityHeaders: true, allow: [try network("10.0.0.0", 8)], cors: AccessFlowTests.shop, bodyBytes: 1)
        let harness = try RouteHarness(refusing)
        let origin = "Origin: https://shop.test"
        let refused = try harness.request("/", fields: [origin])
        #expect(refused.status == 403 && refused["Access-Control-Allow-Origin"] == "https://shop.test")
        #expect(refused["X-Content-Type-Options"] == "nosniff")
        let long = try harness.request(
            "/", method: "POST", fields: [origin, "X-Forwarded-For: 10.0.0.1"], body: "long")
        #expect(long.status == 413 && long["Access-Control-Allow-Origin"] == "https://shop.test")
    }
}
