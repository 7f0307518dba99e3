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

    @Test func rejectsBodiesOverTheRoutesLimit() throws {
        let route = Route(
            paths: ["/small"], action: .upstream("main"), behavior: RouteBehavior(bodyBytes: 4))
        let harness = try RouteHarness([route, Route(path: "/", upstream: "main")])
        #expect(try harness.request("/small", method: "POST", body: "four").status == 200)
        #expect(try harness.request("/", method: "POST", body: "longer").status == 200)
        #expect(try harness.request("/small", method: "POST", body: "longer").status == 413)
    }
}
