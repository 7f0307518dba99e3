import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Tests that a request is rejected if another interpretation of its path matches a route with access rules that its
/// own route lacks.
@Suite struct PathInterpretationTests {
    private static let admin = "{ path: '/', upstream: 'a' }, { path: '/admin', upstream: 'a', auth: ['key'] }"

    private func read(_ routes: String, _ rest: String = "") throws -> GatewayConfiguration {
        let limits = "rateLimits: [{ name: 'real', requests: 1 }, { name: 'dry', requests: 1, dryRun: true }]"
        return try RouteFile.read(routes, "\(RouteFile.upstreams), \(limits), \(rest)")
    }

    private func isRejected(_ target: String, method: String = "GET", by routes: String, _ rest: String = "") throws
        -> Bool
    {
        let gateway = try read(routes, rest)
        let request = try SyntheticRequest(method: method, url: "http://a.test\(target)")
        let match = try #require(StandaloneRouteMatcher(gateway.routes, rateLimits: gateway.rateLimits).find(request))
        return match.conflict != nil
    }

    @Test(arguments: [
        "/admin%2Fusers", "/%2Fadmin/users", "/admin%2f", "/admin%5Cusers", "/admin;x/users", "/;/admin/users",
        "/admin%3Bx", "/Admin/users", "/%41dmin", "/;x%2Fy/admin", "/;x%2Fadmin", "/%2F;x/%5CADMIN;y",
        "/;a-long-parameter/admin", "/admin%0A", "/Admin%0a", "/Admin;x", "/index.php/Admin", "/%2Findex.php%2Fadmin",
        "/.%2Fadmin", "/%2e%2f%2E%5Cadmin", "/%2F.%2Fadmin", "/index.php%2F.%2Fadmin", "/.%2F;x/ADMIN",
    ])
    func rejectsOtherSpellingsOfProtectedPath(target: String) throws {
        #expect(try isRejected(target, by: Self.admin))
    }

    @Test(arguments: [
        "/bucket/photos%2F2026%2FIMG_1.JPG", "/api/v4/projects/group%2Fadmin/issues", "/cart;jsessionid=1A", "/Admins",
        "/admin/Users%2F1;x", "/admin%252Fusers", "/x;/admin", "/?/Admin", "/files/.%2Fadmin", "/.a%2Fadmin",
    ])
    func spellingsThatStayOnTheirRoutePass(target: String) throws {
        #expect(try !isRejected(target, by: Self.admin))
    }

    @Test func aRevealedDotCanAlsoBeAParameter() throws {
        let routes = "{ path: '/', upstream: 'a' }, { path: '/users/{id}/keys', upstream: 'a', auth: ['key'] }"
        #expect(try isRejected("/users%2F.%2Fkeys", by: routes))
    }

    @Test(arguments: [
        ("/admin", "/index.php/admin/users"), ("/admin", "/index.phpadmin"), ("/shop/admin", "/shop/index%2ephp/admin"),
        ("/index.php/admin", "/admin"),
    ])
    func aFrontControllersNameLeadsAroundNoRule(protected: String, target: String) throws {
        let open = "{ path: '/', upstream: 'a' }"
        #expect(try isRejected(target, by: "\(open), { path: '\(protected)', respond: { status: 403 } }"))
        let routes = try read("\(open), { path: '\(protected)', upstream: 'a', auth: ['key'] }").routes
        let match = StandaloneRouteMatcher(routes).find(try SyntheticRequest(method: "GET", url: "http://a\(target)"))
        #expect(match?.route == 1 && match?.conflict == nil, "the same application gets it, under the stricter rules")
    }

    @Test(arguments: [
        ("/index.php/s", "/index.php/s/token"), ("/public/index.php", "/public/index.php"),
    ])
    func anOpenRouteCanNameAFrontController(open: String, target: String) throws {
        let routes = try read("{ path: '/', upstream: 'a', auth: ['key'] }, { path: '\(open)', upstream: 'a' }").routes
        let match = StandaloneRouteMatcher(routes).find(try SyntheticRequest(method: "GET", url: "http://a\(target)"))
        #expect(match?.route == 1 && match?.conflict == nil)
    }

    @Test(arguments: [
        ("{ path: '/maintenance', respond: { status: 403 } }", "/index.php/Maintenance"),
        ("{ path: '/login', upstream: 'a', auth: ['key'] }", "/index.php/login"),
    ])
    func ordinaryPagesBehindAScriptPass(route: String, target: String) throws {
        #expect(try !isRejected(target, by: "{ path: '/', upstream: 'a', rateLimits: ['real'] }, \(route)"))
    }

    @Test(arguments: [
        ("/app/admin", "/app/index.php/admin"), ("/admin", "/app/index.php/admin"), ("/admin", "/app/admin"),
        ("/admin", "/x/app/index.php/admin"),
    ])
    func aScriptsDirectoryLeadsAroundNoRule(protected: String, target: String) throws {
        let gateway = try RouteFile.read(
            "{ path: '/', upstream: 'php' }, { path: '\(protected)', respond: { status: 403 } }",
            "upstreams: [{ name: 'php', protocol: 'fastcgi', root: '/srv', script: '/app/index.php', backends: [] }]")
        let request = try SyntheticRequest(method: "GET", url: "http://a\(target)")
        #expect(StandaloneRouteMatcher(gateway.routes).find(request)?.conflict?.path == protected)
    }

    @Test(arguments: [
        ("/xxxxxxxindex.php/admin/users", true), ("/xxxxxxxxxxxxxxxx/admin/users/index.php", true),
        ("/xxxxxxxxxxxxxxxx/admin/ind%65x%2ephp", true), ("/hook/xxxxxxxxxxx/admin/index.php", true),
        ("//shop/xxxxxxxxx/admin/index.php", true), ("/public/index.php/cart", false), ("/cart?index.php", false),
        ("/%70ublic/index.php", false), ("/shop/a/index.php", false), ("//shop/cart", false), ("/old/index.php", false),
        ("/old/index.php/xx/admin", true), ("/lax/xxxxxxxxxxxx/admin/index.php", false),
    ])
    func aScriptsNameIsRefusedOutsideItsPlace(target: String, isRefused: Bool) throws {
        let gateway: GatewayConfiguration = try RouteFile.read(
            """
            { path: '/', upstream: 'deep' }, { path: '/admin', upstream: 'deep', auth: ['key'] },
            { path: '/hook', files: { root: '/srv', keepPath: true }, upstream: 'deep' },
            { path: '/shop', files: '/srv/shop', upstream: 'flat' }, { path: '/old/index.php', upstream: 'deep' },
            { path: '/lax', upstream: 'deep', pathReadings: ['case'] }
            """,
            """
            upstreams: [{ name: 'deep', protocol: 'fastcgi', root: '/srv', script: 'public/index.php', backends: [] },
              { name: 'flat', protocol: 'fastcgi', backends: [] }]
            """)
        let request: SyntheticRequest = try SyntheticRequest(method: "GET", url: "http://a\(target)")
        let match: StandaloneRouteMatcher.Match = try #require(StandaloneRouteMatcher(gateway.routes).find(request))
        #expect((match.conflict != nil) == isRefused)
    }

    @Test(arguments: [("respond: { status: 404 }", false), ("upstream: 'b', auth: ['key']", true)])
    func anOpenScriptLeadsOnlyAroundARouteWithoutPages(site: String, isRefused: Bool) throws {
        let routes = "{ path: '/', \(site) }, { path: '/index.php', upstream: 'a' }"
        #expect(try isRejected("/index.php/page", by: routes) == isRefused)
    }

    @Test func aRouteForAllScriptsKnowsTheFrontControllerOfItsSite() throws {
        let php = "protocol: 'fastcgi', backends: []"
        let gateway = try RouteFile.read(
            """
            { path: '/', files: '/srv', upstream: 'site' }, { path: '/admin', respond: { status: 403 } },
            { path: '/', match: { path: { regex: '.*[.]php.*' } }, files: '/srv', upstream: 'any' }
            """, "upstreams: [{ name: 'site', script: '/app/index.php', \(php) }, { name: 'any', \(php) }]")
        let request = try SyntheticRequest(method: "GET", url: "http://a/app/index.php/admin")
        #expect(StandaloneRouteMatcher(gateway.routes).find(request)?.conflict?.path == "/admin")
    }

    @Test(arguments: [
        "/x/..;/admin", "/x%2F..%2Fadmin", "/x/%2e%2e%3B/admin", "/x%5C..%5Cadmin", "/x\\..\\admin", "/.;/admin",
        "/dump.sql%2F.", "/dump.sql%2f%2e", "/dump.sql/.%2F.",
    ])
    func parserRejectsDisguisedDotSegments(target: String) {
        #expect(throws: RequestToExplainError.self) {
            try SyntheticRequest(method: "GET", url: "http://a\(target)")
        }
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
    func onlyRulesThatMatchedRouteLacksCount(matched: String, other: String, expected: Bool) throws {
        let routes = "{ path: '/', upstream: 'a', \(matched) }, { path: '/admin', upstream: 'a', \(other) }"
        #expect(try isRejected("/Admin", by: routes) == expected)
    }

    @Test(arguments: [(403, true), (404, true), (200, false)])
    func aFixedErrorIsAnAccessRule(status: Int, expected: Bool) throws {
        let routes = "{ path: '/', upstream: 'a' }, { path: '/admin', respond: { status: \(status) } }"
        #expect(try isRejected("/admin;x/", by: routes) == expected)
    }

    @Test(arguments: [("", 1), (", allow: ['10.0.0.0/8']", nil)])
    func aSessionParameterInTheLastSegmentLeadsToAStricterRoute(matched: String, expectedRoute: Int?) throws {
        let gateway = try read(
            "{ path: '/', upstream: 'a'\(matched) }, { path: '/login', upstream: 'a', auth: ['key'] }")
        let request = try SyntheticRequest(method: "GET", url: "http://a.test/login;jsessionid=1A2B")
        let match = try #require(StandaloneRouteMatcher(gateway.routes).find(request))
        #expect((match.conflict == nil ? match.route : nil) == expectedRoute)
    }

    @Test func routeWithoutBackendsRejectsNothing() throws {
        let routes = "{ path: '/', redirect: { to: '/admin' } }, { path: '/admin', upstream: 'a', auth: ['key'] }"
        #expect(try !isRejected("/Admin", by: routes))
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
    func protectsEveryKindOfRoute(protected: String, target: String, expected: Bool) throws {
        let routes = "{ path: '/', upstream: 'a' }, { \(protected), upstream: 'a', auth: ['key'] }"
        #expect(try isRejected(target, by: routes) == expected)
    }

    @Test func aStrippedPrefixHidesNothing() throws {
        let routes = """
            { path: '/app', rewrite: '/', upstream: 'a' }, { path: '/app/admin', rewrite: '/admin', upstream: 'a', auth: ['key'] }
            """
        #expect(try isRejected("/app/%2Fadmin", by: routes) && isRejected("/app/;/admin", by: routes))
    }

    @Test func encodedSemicolonIsNotAlwaysAParameter() throws {
        let routes = Self.admin + ", { path: '/admin/public', upstream: 'a' }"
        #expect(try !isRejected("/admin;x/public;y", by: routes) && isRejected("/admin;x/public%3By", by: routes))
    }

    @Test func openRoutesBelowAProtectedRootKeepTheirSpelling() throws {
        let routes = "{ path: '/', upstream: 'a', auth: ['key'] }, { path: ['/Public', '/a%2Fb'], upstream: 'a' }"
        #expect(try !isRejected("/Public/X%2Fy;z", by: routes) && !isRejected("/a%2Fb/C", by: routes))
    }

    @Test func extensionMethodsAreComparedCaseInsensitively() throws {
        let routes =
            "{ path: '/', upstream: 'a' }, { path: '/', match: { methods: ['PURGE'] }, upstream: 'a', auth: ['key'] }"
        #expect(try isRejected("/", method: "Purge", by: routes) && !isRejected("/", method: "Search", by: routes))
    }

    @Test func routeCanDisableInterpretations() throws {
        let some = "routeDefaults: { pathReadings: ['slashes', 'parameters'] }"
        #expect(try !isRejected("/Admin", by: Self.admin, some) && isRejected("/admin%2F", by: Self.admin, some))
        #expect(try !isRejected("/admin%2F", by: Self.admin, "routeDefaults: { pathReadings: [] }"))
    }

    @Test func warnsAboutRouteThatRejectsItsOwnPath() throws {
        let lines = try read(Self.admin + ", { path: '/Admin', upstream: 'b' }").unreachableRouteWarnings
        #expect(lines.count == 1 && lines[0].hasPrefix("routes[2] (* /Admin) refuses requests for /Admin: "))
        #expect(
            try read(Self.admin + ", { path: '/Admin', upstream: 'b', pathReadings: [] }").unreachableRouteWarnings
                == [])
    }
}
