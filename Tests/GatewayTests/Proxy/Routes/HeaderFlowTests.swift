import Gateway
import Testing

@Suite struct HeaderFlowTests {
    @Test func fieldsOfRequestsAreSetAddedAndRemoved() throws {
        let edits = HeaderEdits(
            set: [.line("X-Env", "prod")], add: [.line("X-Tag", "{host}{path}{query} {client}")], remove: ["X-Debug"])
        let bench = try RouteHarness(RouteBehavior(requestHeaders: edits))
        _ = try bench.ask(
            "/a?b=1",
            fields: [
                "x-env: mine", "X_Env: forged", "X-Tag: one", "X-DEBUG: 1", "X-Debugs: 2", "X-Forwarded-For: 192.0.2.1",
            ])
        let seen = try #require(bench.seen)
        #expect(seen.all("X-Env") == ["prod"] && seen["X_Env"] == nil)
        #expect(seen.all("X-Tag") == ["one", "shop.test/a?b=1 192.0.2.1"])
        #expect(seen["X-Debug"] == nil && seen["X-Debugs"] == "2")
        #expect(seen.all("Host") == ["shop.test"])
    }

    @Test func whatIsSetOrRemovedDoesNotComeBehindTheBody() throws {
        let edits = HeaderEdits(set: [.line("X-Env", "prod")], add: [], remove: ["X-Debug"])
        let bench = try RouteHarness(RouteBehavior(requestHeaders: edits))
        let client = try bench.gateway.connect()
        try client.send(
            "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX_Env: test\r\nX-Debug: 1\r\n\r\n")
        #expect(try client.message().status == 200)
        #expect(bench.seen?.rawBody == Array("0\r\n\r\n".utf8))
    }

    @Test func fieldsOfResponsesAreSetAddedAndRemoved() throws {
        let edits = HeaderEdits(
            set: [.line("Cache-Control", "no-store")], add: [.line("X-Id", "{requestId}")], remove: ["Server"])
        let bench = try RouteHarness(
            RouteBehavior(responseHeaders: edits),
            answering: "Server: x\r\ncache-control: public\r\nContent-Length: 2\r\nX-Last: 1\r\n\r\nok")
        let response = try bench.ask("/")
        #expect(response.text == "ok" && response["X-Last"] == "1")
        #expect(response.all("Cache-Control") == ["no-store"] && response["Server"] == nil)
        #expect(response["X-Id"] != nil && response["X-Id"] == bench.seen?["X-Request-Id"])
    }

    /// No value taken from the request may terminate a field line.
    @Test func textsOfRequestsStayWithinTheirField() throws {
        let edits = HeaderEdits(set: [.line("X-Path", "{path}{query}")])
        let bench = try RouteHarness(RouteBehavior(responseHeaders: edits))
        #expect(try bench.ask("/a%0D%0ASet-Cookie:%20b?c=%0d%0aX:1")["X-Path"] == "/a%0D%0ASet-Cookie:%20b?c=%0d%0aX:1")
        #expect(try bench.ask("/?\u{e9}")["X-Path"] == "/?%C3%A9")
    }

    @Test func backendsKnowBetterThanTheSecurityFields() throws {
        let bench = try RouteHarness(
            RouteBehavior(
                responseHeaders: HeaderEdits(remove: ["Referrer-Policy"]), securityHeaders: true),
            answering: "X-Frame-options: DENY\r\nContent-Length: 0\r\n\r\n")
        let response = try bench.ask("/")
        #expect(response.all("X-Frame-Options") == ["DENY"])
        #expect(response.all("X-Content-Type-Options") == ["nosniff"])
        #expect(response["Referrer-Policy"] == nil)
    }

    @Test func longerBodiesThanTheRouteTakesAreRefused() throws {
        let route = Route(
            paths: ["/small"], action: .upstream("main"), behavior: RouteBehavior(bodyBytes: 4))
        let bench = try RouteHarness([route, Route(path: "/", upstream: "main")])
        #expect(try bench.ask("/small", method: "POST", body: "four").status == 200)
        #expect(try bench.ask("/", method: "POST", body: "longer").status == 200)
        #expect(try bench.ask("/small", method: "POST", body: "longer").status == 413)
    }
}
