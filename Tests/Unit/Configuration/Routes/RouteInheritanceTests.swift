import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Tests what routes inherit from policies and defaults. The most specific level wins, and header edits are merged
/// rather than replaced.
@Suite struct RouteInheritanceTests {
    private func route(_ settings: String, policies: String = "", defaults: String = "") throws -> Route {
        let rest = "policies: [\(policies)], routeDefaults: { \(defaults) }, \(RouteFile.upstreams)"
        return try #require(try RouteFile.read("{ path: '/', \(settings) }", rest).routes.first)
    }

    private func problems(_ routes: String, _ rest: String) -> [String] {
        do {
            _ = try RouteFile.read(routes, "\(rest), \(RouteFile.upstreams)")
            return []
        } catch let error as ConfigurationProblems {
            return error.problems.map { "\($0.path): \($0.message); \($0.hint)" }
        } catch {
            return ["\(error)"]
        }
    }

    @Test func mostSpecificLevelWinsPerKey() throws {
        let route = try route(
            "upstream: 'a', policies: ['p'], timeouts: { idle: '1s' }",
            policies: "{ name: 'p', timeouts: { idle: '2s', response: '2s' }, retries: 1 }",
            defaults: "timeouts: { idle: '3s', response: '3s', connect: '3s' }, retries: 3, accessLog: false")
        #expect(
            route.policy.timeouts == .init(connect: .seconds(3), response: .seconds(2), idle: .seconds(1), total: nil))
        #expect(route.policy.retries == 1 && !route.behavior.accessLog)
    }

    @Test func headersAreMergedOneByOne() throws {
        let edits = try route(
            "upstream: 'a', policies: ['p'], responseHeaders: { set: { A: '1' }, remove: ['b'] }",
            policies: "{ name: 'p', responseHeaders: { set: { a: '2', B: '2', C: '2' }, remove: ['D'] } }",
            defaults: "responseHeaders: { set: { c: '3', D: '3', E: '3' }, add: { F: '3' }, remove: ['A', 'G'] }"
        ).behavior.responseHeaders
        #expect(edits.set.map(\.name) == ["A", "C", "E"])
        #expect(edits.set.map(\.value) == [Template("1"), Template("2"), Template("3")])
        #expect(edits.add.map(\.name) == ["F"] && edits.remove == ["b", "D", "G"])
    }

    @Test func shortFormsAreExpandedBeforeMerging() throws {
        let route = try route(
            "upstream: 'a', rewrite: { host: 'a.internal' }, cors: false", defaults: "rewrite: '/v2', cors: true")
        #expect(route.behavior.rewrite == RouteRewrite(prefix: Template("/v2"), host: "a.internal"))
        #expect(route.behavior.cors == nil)
    }

    @Test func routesWithoutBackendDoNotInheritBackendSettings() throws {
        let redirect = try route(
            "redirect: { to: '/b' }",
            defaults: "rewrite: '/', retries: 1, securityHeaders: true, mirror: { upstream: 'b' }")
        #expect(redirect.behavior == RouteBehavior(securityHeaders: true) && redirect.policy == .none)
    }

    @Test func rejectsPoliciesThatSetSameKey() throws {
        let both = "{ path: '/', upstream: 'a', policies: ['p', 'q'] }"
        #expect(
            problems(both, "policies: [{ name: 'p', cors: true }, { name: 'q', cors: false }]") == [
                "routes[0].policies: \"q\" sets cors, but another policy of this route does too; "
                    + "set it in one of them, or in the route"
            ])
        #expect(
            problems(
                both, "policies: [{ name: 'p', timeouts: { idle: '1s' } }, { name: 'q', timeouts: { total: '1s' } }]")
                == [])
    }

    @Test func reportsPolicyErrorOnce() {
        let routes = "{ path: '/', upstream: 'a', policies: ['p'] }, { path: '/b', upstream: 'a', policies: ['p'] }"
        #expect(
            problems(routes, "policies: [{ name: 'p', retries: 99 }], routeDefaults: { retries: 98 }") == [
                "policies[0].retries: \"99\" is out of range; use a whole number from 0 to 10",
                "routeDefaults.retries: \"98\" is out of range; use a whole number from 0 to 10",
            ])
    }

    @Test func reportsInvalidCombinationAtRoute() {
        let route = "{ path: '/', upstream: 'a', policies: ['p'], cors: { origins: '*' } }"
        let policy = "policies: [{ name: 'p', cors: { origins: 'https://a.org', credentials: true } }]"
        #expect(
            problems(route, policy) == [
                "routes[0].cors.credentials: with credentials, any website could act as the user; set origins"
            ])
    }
}
