import Configuration
import Model
import Proxy
import Testing

@testable import GatewayTestKit

/// Refusals by regular expression, written as for nginx or HAProxy.
@Suite struct ForeignRegexTests {
    private func load(_ rule: String, beside other: String = "path: '/'") throws -> (routes: [Route], warnings: String)
    {
        let loaded = try RouteFile.load(
            "{ path: '/', respond: { status: 403 }, \(rule) }, { \(other), upstream: 'a' }", RouteFile.upstreams)
        let evaded = loaded.value.evadedAccessRules.map(\.message)
        return (
            loaded.value.routes,
            (loaded.warnings.map(\.message) + loaded.value.unreachableRouteWarnings + evaded).joined()
        )
    }

    @Test(arguments: [
        ("[.]sql$", "not only its end"), ("^/private/", "not only its start"), ("/uploads/.*[.]php$", "only its end"),
        ("/[.]git", "not a part of it"), ("wp-admin.*", "gets no requests"), ("^/a|[.]sql$", "not a part of it"),
        ("/[.]git.*", "not a part of it"),
        ("^/grüße$", "percent-encoded"),
    ])
    func warnsAboutAnExpressionThatExpectsASearch(regex: String, warning: String) throws {
        #expect(try load("match: { path: { regex: '\(regex)' } }").warnings.contains(warning))
    }

    @Test(arguments: [".*[.]sql", ".*[.]sql$", "^/private/.*", "^/private(/.*)?", "^/a$", "(.*)/[.]git.*", "/a/.+"])
    func acceptsACompleteExpression(regex: String) throws {
        #expect(try load("match: { path: { regex: '\(regex)' } }").warnings == "")
    }

    @Test(arguments: [("curl|wget", true), ("^curl", true), (".*curl.*", false), ("^curl$", false)])
    func checksExpressionsForHeaders(regex: String, warns: Bool) throws {
        #expect(try load("match: { headers: { 'User-Agent': { regex: '\(regex)' } } }").warnings.isEmpty != warns)
    }

    @Test(
        arguments: ["", "priority: 1", "everyHost: true", "host: 'a.test'", "host: '*.test'"],
        ["path: '/'", "path: '/shop'", "path: '/{id}'", "host: 'a.test'", "host: 'a.test', path: '/shop'"])
    func warnsExactlyIfAnotherRouteHidesTheRule(keys: String, other: String) throws {
        let (routes, warnings) = try load("match: { path: { regex: '.*[.]sql' } }, \(keys)", beside: other)
        let request = try SyntheticRequest(method: "GET", url: "http://a.test/shop/dump.sql")
        #expect((StandaloneRouteMatcher(routes).find(request)?.route == 1) == warnings.contains("does not apply to /"))
    }
}
