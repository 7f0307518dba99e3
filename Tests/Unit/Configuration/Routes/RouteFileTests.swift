import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Tests how routes are parsed from the gateway file.
@Suite struct RouteFileTests {
    static func route(_ text: String) throws -> Route {
        try #require(try RouteFile.read(text, RouteFile.upstreams).routes.first)
    }

    @Test func parsesReferenceExample() throws {
        let gateway = try GatewayConfiguration.read(Array(ConfigurationReference.example.utf8), file: "example.json5")
        let routes = gateway.routes
        #expect(routes.allSatisfy { $0.behavior.securityHeaders })
        #expect(routes[0].hosts == [.exact("shop.example.org"), .exact("www.shop.example.org")])
        #expect(routes[0].behavior.cache == CachePolicy())
        #expect(routes[1].policyNames == ["api"])
        var orders = routes[1]
        orders.policyNames = []
        #expect(
            orders
                == Route(
                    name: "orders", hosts: [.exact("api.example.org")], paths: ["/v1/orders"],
                    action: .upstream("orders"),
                    policy: RouteUpstreamOverrides(timeouts: .init(response: .seconds(10))),
                    behavior: RouteBehavior(
                        rewrite: RouteRewrite(prefix: Template("/")),
                        requestHeaders: HeaderEdits(
                            set: [HeaderLine(name: "X-Env", value: Template("prod"))], remove: ["X-Debug"]),
                        securityHeaders: true, cors: CORSPolicy(origins: .only([.exact("https://shop.example.org")])),
                        compression: CompressionPolicy()))
        )
        #expect(
            routes[3].action
                == .redirect(
                    RouteRedirect(to: try Template(parsing: "https://example.org/new{rest}{query}"), status: 301)))
        #expect(routes[4].action == .respond(FixedRouteResponse(body: Template("User-agent: *\nDisallow: /\n"))))
        #expect(routes[4].pathType == .exact && routes[4].everyHost)
        #expect(routes[5].behavior.bodyBytes == 64_000_000 && !routes[5].behavior.accessLog)
        #expect(routes[5].paths == ["/admin", "/metrics"] && routes[5].listeners == ["internal"])
        #expect(routes[6].behavior.errors.map(\.statuses) == [500...599])
        #expect(
            routes[7].match
                == RouteMatchConditions(
                    methods: ["POST"], headers: [.init(name: "X-Beta", test: .equal("1"))],
                    query: [.init(name: "preview", test: .present)]))
        #expect(routes[8].behavior.mirror == RouteMirror(upstream: "shadow", percent: 10))
        #expect(routes[8].upstreams == ["stable", "beta"])
        let shop = try #require(gateway.upstreams.first)
        #expect(shop.backends.count == 2 && shop.health?.probe == .http(HealthCheck.HTTPProbe(path: "/health")))
        #expect(
            gateway.upstreams.last
                == Upstream(name: "10.0.0.11:3000", backends: [Backend(address: SocketAddress("10.0.0.11:3000")!)]))
    }

    @Test func upstreamsAreOptionalIfNoRouteNamesOne() throws {
        #expect(try RouteFile.read("{ path: '/', upstream: '[fd00::1]:80' }").upstreams.map(\.name) == ["[fd00::1]:80"])
        let problems = #expect(throws: ConfigurationProblems.self) {
            try RouteFile.read("{ path: '/', upstream: 'a' }")
        }
        #expect(problems?.problems.map(\.message) == ["there is no upstream \"a\""])
    }

    @Test(arguments: [
        ("/api/", "prefix", "/api"), ("/api/", "exact", "/api/"), ("/", "prefix", "/"), ("/", "exact", "/"),
    ])
    func trailingSlashMattersOnlyForExactPaths(path: String, type: String, expected: String) throws {
        #expect(try Self.route("{ path: '\(path)', pathType: '\(type)', upstream: 'a' }").paths == [expected])
    }

    @Test(arguments: [
        (
            "{ path: '/' }",
            "routes[0]: the route has no upstream, redirect or response; use one of upstream, split, redirect, respond"
        ),
        (
            "{ path: '/', upstream: 'a', redirect: { to: '/b' } }",
            "routes[0]: has upstream and redirect; use one of upstream, split, redirect, respond"
        ),
        (
            "{ path: '/', redirect: { to: '/b' }, rewrite: '/' }",
            "routes[0].rewrite: the route has no backend; remove it"
        ),
        (
            "{ path: '/', upstream: 'a', host: 'a.org', everyHost: true }",
            "routes[0].everyHost: the route has its own host"
        ),
        ("{ path: '/', upstream: 'a', root: '/srv' }", "routes[0].root: unknown key; set files"),
        ("{ path: '/', respond: {}, files: '/srv' }", "routes[0]: has respond and files"),
        ("{ path: '/', upstream: 'a', plugins: true }", "routes[0].plugins: unknown key"),
        ("{ path: '/', upstream: 'a', auth: ['none'] }", "routes[0].auth"),
        ("{ path: '/', upstream: 'a', consumers: ['a'] }", "routes[0].consumers"),
        ("{ path: '/', upstream: 'a', policies: ['b'] }", "routes[0].policies[0]: there is no policy \"b\""),
        ("{ path: '/', upstream: 'a', listeners: ['web'] }", "routes[0].listeners[0]: there is no listener \"web\""),
        (
            "{ path: '/', upstream: 'app/internal:80' }",
            "routes[0].upstream: \"app/internal:80\" is not an address and port"
        ),
        ("{ path: '/', split: [{ upstream: 'a' }] }", "routes[0].split: found 1 elements; use at least 2"),
        (
            "{ path: '/', split: [{ upstream: 'a', weight: 0 }, { upstream: 'b', weight: 0 }] }",
            "routes[0].split: all weights are 0"
        ),
        ("{ path: '/', redirect: { to: '//evil.org' } }", "routes[0].redirect.to: has no host"),
        ("{ path: '/', redirect: { to: 'example.org/a' } }", "routes[0].redirect.to: has no host"),
        ("{ path: '/', redirect: { to: 'https://{client}/' } }", "routes[0].redirect.to: has no host"),
        (
            "{ path: '/', redirect: { to: 'https://a.org{paht}' } }",
            "routes[0].redirect.to: \"{paht}\" is unknown; did you mean"
        ),
        ("{ path: '/', redirect: { to: '/b', status: 304 } }", "routes[0].redirect.status: not a redirect"),
        (
            "{ path: '/', respond: { status: 204, body: 'x' } }",
            "routes[0].respond.body: a response with this status cannot have a body"
        ),
        ("{ path: '/', respond: { type: 'html' } }", "routes[0].respond.type: \"html\" is not a content type"),
        (
            "{ path: '/', upstream: 'a', limits: { bodyBytes: '64X' } }",
            "routes[0].limits.bodyBytes: \"64X\" is not a size"
        ),
        (
            "{ path: '/', upstream: 'a', errors: { '200': { body: '' } } }",
            "routes[0].errors.200: \"200\" is not an error status"
        ),
        (
            "{ path: '/', upstream: 'a', errors: { '500-502': { body: '' }, '502-504': { body: '' } } }",
            "routes[0].errors: two ranges of the same size"
        ),
        (
            "{ path: '/', upstream: 'a', requestHeaders: { set: { Host: 'b' } } }",
            "routes[0].requestHeaders.set.Host: \"Host\" is set by the gateway itself; use host in rewrite"
        ),
        (
            "{ path: '/', upstream: 'a', requestHeaders: { remove: ['X_Forwarded_For'] } }",
            "routes[0].requestHeaders.remove[0]: \"X_Forwarded_For\" is set by the gateway itself"
        ),
        (
            "{ path: '/', upstream: 'a', responseHeaders: { set: { A: 'b' }, remove: ['a'] } }",
            "routes[0].responseHeaders: a header is listed twice"
        ),
        (
            "{ path: '/', upstream: 'a', responseHeaders: { set: { A: 'b\\r\\nC: d' } } }",
            "routes[0].responseHeaders.set.A: \"b\\u{d}\\u{a}C: d\" is not allowed here"
        ),
        (
            "{ path: '/', upstream: 'a', cors: { credentials: true } }",
            "routes[0].cors.credentials: with credentials, any website could act"
        ),
        (
            "{ path: '/', upstream: 'a', cors: { origins: ['https://a.org/'] } }",
            "routes[0].cors.origins[0]: \"https://a.org/\" is no"
        ),
        (
            "{ path: '/', upstream: 'a', match: { methods: ['get'] } }",
            "routes[0].match.methods[0]: \"get\" is not uppercase"
        ),
        (
            "{ path: '/', upstream: 'a', match: { headers: { Host: 'b' } } }",
            "routes[0].match.headers: Host can only be matched with a regex; use the route's host key"
        ),
        (
            "{ path: '/', upstream: 'a', match: { query: { a: 1 } } }",
            "routes[0].match.query.a: found a number; use a string, true or"
        ),
        (
            "{ path: '/', upstream: 'a', match: { path: { regex: '(a' } } }",
            "routes[0].match.path.regex: \"(a\" is not a regular"
        ),
        (
            "{ path: '/', upstream: 'a', match: { path: { regex: '/\\d+' } } }",
            "routes[0].match.path.regex: \"\\d\" means \"d\" in a JSON5 string"
        ),
    ])
    func reportsInvalidRoutesWithHint(route: String, expected: String) throws {
        let problems = #expect(throws: ConfigurationProblems.self) { try RouteFile.read(route, RouteFile.upstreams) }
        let lines = problems?.problems.map { "\($0.path): \($0.message); \($0.hint)" } ?? []
        #expect(lines.count == 1 && lines[0].hasPrefix(expected), "\(lines)")
    }

    @Test(arguments: [
        ("[\"https://shop.example.org:443\"]", CORSPolicy.Origins.only([.exact("https://shop.example.org")])),
        ("\"HTTP://*.Example.org:8080\"", .only([.wildcard(prefix: "http://", suffix: ".example.org:8080")])),
        ("\"*\"", .any),
    ])
    func normalizesOriginsLikeBrowsers(written: String, expected: CORSPolicy.Origins) throws {
        let route = try Self.route("{ path: '/', upstream: 'a', cors: { origins: \(written) } }")
        #expect(route.behavior.cors?.origins == expected)
    }

    @Test(arguments: [
        (
            "{ path: '/', upstream: 'a', mirror: { upstream: 'p' } }",
            "upstreams: [{ name: 'a', backends: [] }, { name: 'p', backends: [], proxyProtocol: 'v2' }]",
            "routes: a route mirrors to an upstream with proxyProtocol"
        ),
        (
            "{ path: '/', upstream: 'a', requestHeaders: { remove: ['x-request-id'] } }", RouteFile.upstreams,
            "routes: a route changes the request ID header"
        ),
        (
            (0..<11).map { route in
                let hosts = (0..<100).map { "'h\(route)-\($0).org'" }.joined(separator: ",")
                let paths = (0..<100).map { "'/\($0)'" }.joined(separator: ",")
                return "{ host: [\(hosts)], path: [\(paths)], upstream: 'a' }"
            }.joined(separator: ","), RouteFile.upstreams, "routes: found 110000 pairs of host and path"
        ),
    ])
    func reportsConflictsWithRestOfFile(routes: String, rest: String, expected: String) {
        let problems = #expect(throws: ConfigurationProblems.self) { try RouteFile.read(routes, rest) }
        #expect(problems?.problems.map { "\($0.path): \($0.message)" } == [expected])
    }

    @Test func theNarrowerErrorPageComesFirst() throws {
        let route = try Self.route(
            "{ path: '/', upstream: 'a', errors: { '500-599': { body: 'all' }, '503': { body: 'one', backends: true } } }"
        )
        #expect(route.behavior.errors.map(\.statuses) == [503...503, 500...599])
        #expect(route.behavior.errors.map(\.replacesBackendErrors) == [true, false])
    }
}
