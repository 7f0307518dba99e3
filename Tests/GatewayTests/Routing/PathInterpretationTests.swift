import Gateway
import Posix
import Testing

/// Tests that a request is rejected if another interpretation of its path matches a route with access rules that its
/// own route lacks.
@Suite struct PathInterpretationTests {
    private static let admin = "{ path: '/', upstream: 'a' }, { path: '/admin', upstream: 'a', auth: ['key'] }"

    private func read(_ routes: String, _ rest: String = "") throws -> GatewayConfiguration {
        let limits = "rateLimits: [{ name: 'real', requests: 1 }, { name: 'dry', requests: 1, dryRun: true }]"
        return try RouteFileTests.read(routes, "\(RouteFileTests.upstreams), \(limits), \(rest)")
    }

    private func isRefused(_ target: String, method: String = "GET", by routes: String, _ rest: String = "") throws
        -> Bool
    {
        let gateway = try read(routes, rest)
        let request = try SyntheticRequest(method: method, address: "http://a.test\(target)")
        let place = try #require(RouteFinder(gateway.routes, rateLimits: gateway.rateLimits).find(request))
        return place.conflict != nil
    }

    @Test(arguments: [
        "/admin%2Fusers", "/%2Fadmin/users", "/admin%2f", "/admin%5Cusers", "/admin;x/users", "/;/admin/users",
        "/admin%3Bx", "/Admin/users", "/%41dmin", "/;x%2Fy/admin", "/;x%2Fadmin", "/%2F;x/%5CADMIN;y",
        "/;a-long-parameter/admin", "/admin%0A", "/Admin%0a", "/Admin;x",
    ])
    func otherSpellingsOfAProtectedPathAreRefused(target: String) throws {
        #expect(try isRefused(target, by: Self.admin))
    }

    @Test(arguments: [
        "/bucket/photos%2F2026%2FIMG_1.JPG", "/api/v4/projects/group%2Fadmin/issues", "/cart;jsessionid=1A", "/Admins",
        "/admin/Users%2F1;x", "/admin%252Fusers", "/x;/admin", "/?/Admin",
    ])
    func spellingsThatStayOnTheirRoutePass(target: String) throws {
        #expect(try !isRefused(target, by: Self.admin))
    }

    @Test(arguments: [
        "/x/..;/admin", "/x%2F..%2Fadmin", "/x/%2e%2e%3B/admin", "/x%5C..%5Cadmin", "/x\\..\\admin", "/.;/admin",
    ])
    func dotSegmentsThatOnlyAReadingHasAreRefusedByTheParser(target: String) {
        #expect(throws: SyntheticRequest.ParseError.self) { try SyntheticRequest(method: "GET", address: "http://a\(target)") }
    }

    @Test(arguments: [
        ("", "allow: ['10.0.0.0/8']", true), ("", "deny: ['10.0.0.0/8']", true), ("", "rateLimits: ['real']", true),
        ("", "rateLimits: ['dry']", false), ("", "cache: true", false), ("auth: ['key']", "", false),
        ("auth: ['key']", "auth: ['key', 'basic']", false), ("auth: ['key', 'basic']", "auth: ['key']", true),
        ("auth: ['key']", "auth: ['key'], consumers: ['ann']", true),
        ("auth: ['key'], consumers: ['ann']", "auth: ['key'], consumers: ['bob', 'ann']", false),
        ("auth: ['key'], consumers: ['ann', 'bob']", "auth: ['key'], consumers: ['ann']", true),
        ("allow: ['10.0.0.0/8']", "allow: ['192.0.2.0/24', '10.0.0.0/8']", false),
        ("allow: ['10.0.0.0/8']", "allow: ['10.0.0.0/8'], deny: ['10.6.0.0/16']", true),
        ("allow: ['10.1.0.0/16'], deny: ['10.0.0.0/8']", "deny: ['10.0.0.0/8']", true),
        ("rateLimits: ['real'], auth: ['key']", "rateLimits: ['real']", false),
    ])
    func onlyRulesThatTheOwnRouteLacksCount(own: String, other: String, expected: Bool) throws {
        let routes = "{ path: '/', upstream: 'a', \(own) }, { path: '/admin', upstream: 'a', \(other) }"
        #expect(try isRefused("/Admin", by: routes) == expected)
    }

    @Test(arguments: [(403, true), (404, true), (200, false)])
    func aFixedErrorIsAnAccessRule(status: Int, expected: Bool) throws {
        let routes = "{ path: '/', upstream: 'a' }, { path: '/admin', respond: { status: \(status) } }"
        #expect(try isRefused("/admin;x/", by: routes) == expected)
    }

    @Test(arguments: [("", 1), (", allow: ['10.0.0.0/8']", nil)])
    func aSessionParameterInTheLastSegmentLeadsToAStricterRoute(own: String, taken: Int?) throws {
        let gateway = try read("{ path: '/', upstream: 'a'\(own) }, { path: '/login', upstream: 'a', auth: ['key'] }")
        let request = try SyntheticRequest(method: "GET", address: "http://a.test/login;jsessionid=1A2B")
        let place = try #require(RouteFinder(gateway.routes).find(request))
        #expect((place.conflict == nil ? place.route : nil) == taken)
    }

    @Test func aRouteWithoutBackendsRefusesNothing() throws {
        let routes = "{ path: '/', redirect: { to: '/admin' } }, { path: '/admin', upstream: 'a', auth: ['key'] }"
        #expect(try !isRefused("/Admin", by: routes))
    }

    @Test(arguments: [
        ("path: '/Admin'", "/admin/users", true), ("path: '/a%2Fb'", "/a/b", true), ("path: '/a%2Fb'", "/a/c", false),
        ("path: '/metrics', pathType: 'exact'", "/metrics%3Bx", true),
        ("path: '/metrics', pathType: 'exact'", "/Metrics/x", false),
        ("path: '/', match: { path: { regex: '/users/[0-9]+/keys' } }", "/Users/7%2Fkeys", true),
        ("path: '/', match: { path: { regex: '/users/[0-9]+/Keys' } }", "/users/7/keys", true),
        ("path: '/', match: { path: { regex: '/users/[0-9]+/keys' } }", "/Users/x/keys", false),
        ("path: '/admin', host: '*.test'", "/Admin", true), ("path: '/admin', host: 'b.test'", "/Admin", false),
    ])
    func everyKindOfRouteIsReached(protected: String, target: String, expected: Bool) throws {
        let routes = "{ path: '/', upstream: 'a' }, { \(protected), upstream: 'a', auth: ['key'] }"
        #expect(try isRefused(target, by: routes) == expected)
    }

    @Test func aStrippedPrefixHidesNothing() throws {
        let routes = """
            { path: '/app', rewrite: '/', upstream: 'a' }, { path: '/app/admin', rewrite: '/admin', upstream: 'a', auth: ['key'] }
            """
        #expect(try isRefused("/app/%2Fadmin", by: routes) && isRefused("/app/;/admin", by: routes))
    }

    @Test func anEncodedSemicolonIsNoParameterToEveryBackend() throws {
        let routes = Self.admin + ", { path: '/admin/public', upstream: 'a' }"
        #expect(try !isRefused("/admin;x/public;y", by: routes) && isRefused("/admin;x/public%3By", by: routes))
    }

    @Test func openRoutesBelowAProtectedRootKeepTheirSpelling() throws {
        let routes = "{ path: '/', upstream: 'a', auth: ['key'] }, { path: ['/Public', '/a%2Fb'], upstream: 'a' }"
        #expect(try !isRefused("/Public/X%2Fy;z", by: routes) && !isRefused("/a%2Fb/C", by: routes))
    }

    @Test func otherMethodsAreReadInAnyCase() throws {
        let routes =
            "{ path: '/', upstream: 'a' }, { path: '/', match: { methods: ['PURGE'] }, upstream: 'a', auth: ['key'] }"
        #expect(try isRefused("/", method: "Purge", by: routes) && !isRefused("/", method: "Search", by: routes))
    }

    @Test func aRouteCanLeaveReadingsOut() throws {
        let some = "routeDefaults: { pathReadings: ['slashes', 'parameters'] }"
        #expect(try !isRefused("/Admin", by: Self.admin, some) && isRefused("/admin%2F", by: Self.admin, some))
        #expect(try !isRefused("/admin%2F", by: Self.admin, "routeDefaults: { pathReadings: [] }"))
    }

    @Test func aRouteThatRefusesItsOwnPathGetsAWarning() throws {
        let lines = try read(Self.admin + ", { path: '/Admin', upstream: 'b' }").unreachableRoutes
        #expect(lines.count == 1 && lines[0].hasPrefix("routes[2] (* /Admin) refuses requests for /Admin: "))
        #expect(try read(Self.admin + ", { path: '/Admin', upstream: 'b', pathReadings: [] }").unreachableRoutes == [])
    }
}
