import Model
import Testing

@testable import GatewayTestKit

@Suite struct HeaderFlowTests {
    @Test func setsAddsAndRemovesRequestHeaders() throws {
        let edits = HeaderEdits(
            set: [.line("X-Env", "prod")], add: [.line("X-Tag", "{host}{path}{query} {client}")], remove: ["X-Debug"])
        let harness = try RouteHarness(RouteBehavior(requestHeaders: edits))
        _ = try harness.request(
            "/a?b=1",
            fields: [
                "x-env: mine", "X_Env: forged", "X-Tag: one", "X-DEBUG: 1", "X-Debugs: 2", "X-Forwarded-For: 192.0.2.1",
            ])
        let received = try #require(harness.lastBackendRequest)
        #expect(received.all("X-Env") == ["prod"] && received["X_Env"] == nil)
        #expect(received.all("X-Tag") == ["one", "shop.test/a?b=1 192.0.2.1"])
        #expect(received["X-Debug"] == nil && received["X-Debugs"] == "2")
        #expect(received.all("Host") == ["shop.test"])
    }

    @Test func stripsEditedHeadersFromTrailers() throws {
        let edits = HeaderEdits(set: [.line("X-Env", "prod")], add: [], remove: ["X-Debug"])
        let harness = try RouteHarness(RouteBehavior(requestHeaders: edits))
        let client = try harness.gateway.connect()
        try client.send(
            "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX_Env: test\r\nX-Debug: 1\r\n\r\n")
        #expect(try client.readMessage().status == 200)
        #expect(harness.lastBackendRequest?.rawBody == Array("0\r\n\r\n".utf8))
    }

    @Test func setsAddsAndRemovesResponseHeaders() throws {
        let edits = HeaderEdits(
            set: [.line("Cache-Control", "no-store")], add: [.line("X-Id", "{requestId}")], remove: ["Server"])
        let harness = try RouteHarness(
            RouteBehavior(responseHeaders: edits),
            responding: "Server: x\r\ncache-control: public\r\nContent-Length: 2\r\nX-Last: 1\r\n\r\nok")
        let response = try harness.request("/")
        #expect(response.text == "ok" && response["X-Last"] == "1")
        #expect(response.all("Cache-Control") == ["no-store"] && response["Server"] == nil)
        #expect(response["X-Id"] != nil && response["X-Id"] == harness.lastBackendRequest?["X-Request-Id"])
    }

    /// No value taken from the request may terminate a field line.
    @Test func requestVariablesCannotInjectHeaders() throws {
        let edits = HeaderEdits(set: [.line("X-Path", "{path}{query}")])
        let harness = try RouteHarness(RouteBehavior(responseHeaders: edits))
        #expect(
            try harness.request("/a%0D%0ASet-Cookie:%20b?c=%0d%0aX:1")["X-Path"]
                == "/a%0D%0ASet-Cookie:%20b?c=%0d%0aX:1")
        #expect(try harness.request("/?\u{e9}")["X-Path"] == "/?%C3%A9")
    }

    @Test func backendHeadersOverrideDefaultSecurityHeaders() throws {
        let harness = try RouteHarness(
            RouteBehavior(
                responseHeaders: HeaderEdits(remove: ["Referrer-Policy"]), securityHeaders: true),
            responding: "X-Frame-options: DENY\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("/")
        #expect(response.all("X-Frame-Options") == ["DENY"])
        #expect(response.all("X-Content-Type-Options") == ["nosniff"])
        #expect(response["Referrer-Policy"] == nil)
    }

    @Test func placeholdersInsertNamedValues() throws {
        let value = "{id} {port} {header}[x-a] {arg}[b] {cookie}[c] [{header}[X-None]] {other_id}"
        let harness = try RouteHarness(
            file: "{ path: ['/u/{id}', '/v/w/{id}'], upstream: 'main', policies: ['p'] }",
            "policies: [{ name: 'p', requestHeaders: { set: { X: '\(value)' } } }]")
        for path in ["/u/7", "/v/w/7"] {
            _ = try harness.request(
                "\(path)?b=%0d%0a", host: "a:81", fields: ["X-A: one", "Cookie: d=1", "Cookie: cc=2; c=3"])
            #expect(harness.lastBackendRequest?["X"] == "7 81 one %0d%0a 3 [] {other_id}")
        }
    }

    @Test(
        arguments: [
            (200, "max-age=60", nil), (304, "max-age=60", nil), (404, "max-age=5", nil), (410, "private", nil),
            (500, "private", "60"), (503, "private", "1"),
        ] as [(Int, String, String?)])
    func editsDependOnTheStatus(status: Int, lifetime: String, retryAfter: String?) throws {
        let statuses = """
            '404': { set: { 'Cache-Control': 'max-age=5' } }, '500-599': { set: { 'Retry-After': '60' } },
            '503': { set: { 'Retry-After': '1' } }
            """
        let harness = try RouteHarness(
            file:
                "{ path: '/', upstream: 'main', responseHeaders: { set: { 'Cache-Control': 'max-age=60' }, statuses: { \(statuses) } } }",
            "routeDefaults: { responseHeaders: { remove: ['Via'] } }", status: status,
            responding: "Cache-Control: private\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("/")
        #expect(response.all("Cache-Control") == [lifetime] && response["Retry-After"] == retryAfter)
        #expect(response["Via"] == nil)
    }

    @Test func fixedResponsesGetAllHeadersButTheGatewaysErrorsDoNot() throws {
        let lines = "'Retry-After': '9', 'Content-Type': 'text/csv', 'Cache-Control': 'max-age=9', Other: '1'"
        let harness = try RouteHarness(
            file:
                "{ path: '/', deny: ['192.0.2.1'], respond: { status: 503, body: 'a' }, responseHeaders: { set: { \(lines) } } }"
        )
        let fixed = try harness.request("/")
        #expect(fixed["Retry-After"] == "9" && fixed.all("Content-Type") == ["text/csv"])
        #expect(fixed["Cache-Control"] == "max-age=9")
        let denied = try harness.request("/", fields: ["X-Forwarded-For: 192.0.2.1"])
        #expect(denied.status == 403 && denied["Other"] == "1" && denied["Content-Type"] != "text/csv")
        #expect(denied["Retry-After"] == nil && denied["Cache-Control"] == nil)
    }

    @Test func everyResponseHasOneAllowedOrigin() throws {
        let harness = try RouteHarness(
            file: "{ path: '/a', upstream: 'main', responseHeaders: { set: { 'Access-Control-Allow-Origin': '*' } } }",
            "routeDefaults: { cors: { origins: ['http://localhost:*', 'https://pr-*.shop.test', 'null'] } }")
        for origin in ["http://localhost:3000", "https://pr-7.shop.test", "null"] {
            for (target, status) in [("/a", 200), ("/b", 404)] {
                let response = try harness.request(target, fields: ["Origin: \(origin)"])
                #expect(response.status == status && response.all("Access-Control-Allow-Origin") == [origin])
            }
        }
        for origin in ["http://localhost.evil.test", "https://pr-7.shop.test.evil.test", "https://shop.test"] {
            #expect(try harness.request("/a", fields: ["Origin: \(origin)"])["Access-Control-Allow-Origin"] == nil)
        }
    }

    @Test func rejectsBodiesOverTheRoutesLimit() throws {
        let route = Route(
            paths: ["/small"], action: .upstream("main"), behavior: RouteBehavior(bodyBytes: 4))
        let harness = try RouteHarness([route, Route(path: "/", upstream: "main")])
        #expect(try harness.request("/small", method: "POST", body: "four").status == 200)
        #expect(try harness.request("/", method: "POST", body: "longer").status == 200)
        #expect(try harness.request("/small", method: "POST", body: "longer").status == 413)
    }

    @Test func editsOfOneStatusAreInheritedHeaderByHeader() throws {
        let harness = try RouteHarness(
            file: "{ path: '/', upstream: 'main', responseHeaders: { statuses: { '200': { set: { A: 'own' } } } } }",
            "routeDefaults: { responseHeaders: { statuses: { '200': { set: { a: '1', B: '2' } } } } }")
        let response = try harness.request("/")
        #expect(response.all("A") == ["own"] && response["B"] == "2")
    }

    @Test func anErrorPageHasOneRequestID() throws {
        let harness = try RouteHarness(
            file: "{ path: '/', upstream: 'main', errors: { '404': { body: '{requestId}', backends: true } } }",
            status: 404, responding: "x-request-id: other\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("/")
        #expect(response.all("X-Request-Id") == [response.text])
    }

    @Test(arguments: [
        ("https://pr-1.a.test", true), ("https://pr-1.users.a.test", false), ("https://x.y.b.test", true),
        ("http://localhost", true), ("http://localhost:3000", true), ("http://localhost.a.test", false),
    ])
    func anAsteriskInAnOriginCoversOnlyItsPart(origin: String, isAllowed: Bool) throws {
        let origins = "['https://pr-*.a.test', 'https://*.b.test', 'http://localhost:*']"
        let harness = try RouteHarness(file: "{ path: '/', upstream: 'main', cors: { origins: \(origins) } }")
        let response = try harness.request("/", fields: ["Origin: \(origin)"])
        #expect(response["Access-Control-Allow-Origin"] == (isAllowed ? origin : nil))
    }
}
