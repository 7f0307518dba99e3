import Testing

@testable import GatewayTestKit

/// What clients can and cannot achieve through the values of placeholders.
@Suite struct PlaceholderFlowTests {
    @Test(arguments: [
        ("Location", "{path}/", "//else.test", "/else.test/"), ("Location", "//cdn.test{path}", "/a", "//cdn.test/a"),
        ("Set-Cookie", "a={arg}[a]; Path=/", "/?a=1;Domain=test", "a=1%3BDomain=test; Path=/"),
    ])
    func valuesKeepTheSyntaxOfTheirHeader(name: String, value: String, target: String, expected: String) throws {
        let harness = try RouteHarness(
            file: "{ path: '/', respond: { status: 302 }, responseHeaders: { set: { '\(name)': '\(value)' } } }")
        #expect(try harness.request(target).all(name) == [expected])
    }

    @Test(arguments: [
        ("/sso?next={path}", "/a&b+c", "/sso?next=/a%26b%2Bc"), ("/?v=1#/page{query}", "/?a=1", "/?v=1#/page?a=1"),
    ])
    func redirectsKeepTheirStructure(template: String, target: String, expected: String) throws {
        let harness = try RouteHarness(file: "{ path: '/', redirect: { to: '\(template)' } }")
        #expect(try harness.request(target)["Location"] == expected)
    }

    @Test(arguments: [
        "set: { 'Content-Type': 'text/html' }", "remove: ['Content-Type']", "set: { 'Content-Type': '{arg}[type]' }",
    ])
    func aBodyIsEscapedForTheTypeThatItGets(edits: String) throws {
        let harness = try RouteHarness(
            file: "{ path: '/', respond: { body: '{header}[A]' }, responseHeaders: { \(edits) } }")
        #expect(try harness.request("/", fields: ["A: <b>"]).text == "&#60;b&#62;")
    }

    @Test(arguments: ["upstream: 'main'", "respond: { body: 'ok' }"])
    func longValuesCannotRemoveResponseHeaders(action: String) throws {
        let harness = try RouteHarness(
            file: "{ path: '/', \(action), responseHeaders: { set: { A: '{header}[A]', B: '1' } } }")
        #expect(try harness.request("/", fields: ["A: " + String(repeating: "é", count: 1000)])["B"] == "1")
        #expect(try harness.request("/", fields: ["A: " + String(repeating: "é", count: 6000)]).status == 431)
    }

    @Test(arguments: ["/u/%37", "/u/7;jsessionid=1"])
    func aParameterIsWhatItsRegexMatched(target: String) throws {
        let harness = try RouteHarness(
            file: """
                { path: '/u', upstream: 'main' },
                { path: '/u/{id:[0-9]+}', upstream: 'main', allow: ['127.0.0.0/8'], requestHeaders: { set: { A: '{id}' } } }
                """)
        _ = try harness.request(target)
        #expect(harness.lastBackendRequest?["A"] == "7")
    }
}
