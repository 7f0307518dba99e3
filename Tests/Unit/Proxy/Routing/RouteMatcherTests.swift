import Model
import Posix
import Proxy
import Testing

@Suite struct RouteMatcherTests {
    /// Returns the upstream of the route that the request matches.
    private func find(
        _ routes: [Route], _ address: String, method: String = "GET", headers: [String] = [], listener: String = "web"
    ) throws -> String? {
        let request = try SyntheticRequest(method: method, url: address, headers: headers)
        return StandaloneRouteMatcher(routes).find(request, listener: listener).map { routes[$0.route].upstreams[0] }
    }

    private let anyHost = ["/", "/api", "/api/v2", "/round-robin"].map { Route(path: $0, upstream: $0) }

    @Test(arguments: [
        ("/", "/"), ("/x", "/"), ("/api", "/api"), ("/api/", "/api"), ("/api/v1", "/api"), ("/api/v2", "/api/v2"),
        ("/api/v2/x/y", "/api/v2"), ("/api/v22", "/api"), ("/apix", "/"), ("/round-robin", "/round-robin"),
        ("/round-robinx", "/"), ("/API", "/"), ("/x/..//api/%76%32", "/api/v2"), ("/api%2Fv2", "/"),
    ])
    func longestPrefixOnASegmentBoundary(path: String, expected: String) throws {
        #expect(try find(anyHost, "http://example.com" + path) == expected)
    }

    private let hosts = [
        Route(path: "/", upstream: "any"), Route(host: .exact("example.com"), path: "/shop", upstream: "shop"),
        Route(host: .wildcard("example.com"), path: "/", upstream: "names"),
        Route(host: .wildcard("eu.example.com"), path: "/", upstream: "eu"),
        Route(host: .exact("a.example.com"), path: "/", upstream: "a"),
    ]

    @Test(arguments: [
        ("example.com/shop", "shop"), ("EXAMPLE.com/shop/cart", "shop"), ("example.com:81/shop", "shop"),
        ("example.com/other", "any"), ("b.example.com/", "names"), ("a.example.com/x", "a"),
        ("x.eu.example.com/", "eu"),
        ("x.y.example.com/", "names"), ("notexample.com/shop", "any"),
    ])
    func mostSpecificHostWithAMatchingPath(address: String, expected: String) throws {
        #expect(try find(hosts, "http://" + address) == expected)
    }

    @Test func returnsNilWithoutMatchingRoute() throws {
        #expect(try find([], "http://example.com/") == nil)
        #expect(try find([Route(path: "/api", upstream: "a")], "http://example.com/") == nil)
        #expect(try find([Route(host: .exact("a"), path: "/", upstream: "a")], "http://b/") == nil)
    }

    private let exact = [
        Route(path: "/", upstream: "all"), Route(path: "/a", upstream: "below"),
        Route(paths: ["/a", "/b/", "/"], pathType: .exact, action: .upstream("exact")),
    ]

    @Test(arguments: [
        ("/a", "exact"), ("/a/", "below"), ("/a/b", "below"), ("/b/", "exact"), ("/b", "all"), ("/b/c", "all"),
        ("/", "exact"),
        ("/c", "all"),
    ])
    func exactPathsWinAndMatchNoSubpaths(path: String, expected: String) throws {
        #expect(try find(exact, "http://a" + path) == expected)
    }

    private static func matched(_ upstream: String, _ match: RouteMatchConditions, path: String = "/a") -> Route {
        Route(paths: [path], match: match, action: .upstream(upstream))
    }

    private let matches = [
        Route(path: "/", upstream: "all"),
        matched("post", RouteMatchConditions(methods: ["POST", "PURGE"])),
        matched("get", RouteMatchConditions(methods: ["GET"])),
        matched("beta", RouteMatchConditions(methods: ["POST"], headers: [.init(name: "X-Beta", test: .equal("1"))])),
        matched("german", RouteMatchConditions(headers: [.init(name: "Accept-Language", test: .prefix("de"))])),
        matched("page", RouteMatchConditions(query: [.init(name: "page", test: .regex("[0-9]+"))])),
        matched("two words", RouteMatchConditions(query: [.init(name: "a b", test: .equal("c&d"))])),
        matched("user", RouteMatchConditions(path: "/a/users/[0-9]+"), path: "/a/users"),
        matched("no key", RouteMatchConditions(headers: [.init(name: "X-Key", test: .absent)]), path: "/key"),
        matched("key", RouteMatchConditions(headers: [.init(name: "X-Key", test: .present)]), path: "/key"),
    ]

    @Test(arguments: [
        ("GET", "/a", [], "get"), ("HEAD", "/a/b", [], "get"), ("POST", "/a", [], "post"), ("PURGE", "/a", [], "post"),
        ("PUT", "/a", [], "all"), ("POST", "/a", ["x-beta: 1"], "beta"), ("POST", "/a", ["X-Beta: 11"], "post"),
        ("POST", "/a", ["X-Beta: 2", "X-Beta: 1"], "post"), ("PUT", "/a", ["Accept-Language: de-AT"], "german"),
        ("PUT", "/a?x&page=12", [], "page"), ("PUT", "/a?page=1a", [], "all"), ("PUT", "/a?page", [], "all"),
        ("PUT", "/a?page=x&page=1", [], "all"), ("PUT", "/a?%61+b=c%26d", [], "two words"),
        ("GET", "/a/users/7", [], "user"), ("GET", "/a/users/%37", [], "user"), ("GET", "/a/users/x", [], "get"),
        ("PUT", "/a/users/x", [], "all"), ("GET", "/key", [], "no key"), ("GET", "/key", ["X-Key:"], "key"),
    ])
    func routeWithMostMatchingConditionsWins(method: String, target: String, headers: [String], expected: String) throws
    {
        #expect(try find(matches, "http://a" + target, method: method, headers: headers) == expected)
        #expect(try find(matches.reversed(), "http://a" + target, method: method, headers: headers) == expected)
    }

    private static let originField = "Origin: https://b.org"

    @Test(arguments: [
        ([originField, "Access-Control-Request-Method: POST"], "post"),
        (
            [
                originField, "Access-Control-Request-Method: POST",
                "Access-Control-Request-Headers: content-type, x-beta",
            ],
            "beta"
        ),
        (["Access-Control-Request-Method: POST"], "all"), ([originField], "all"),
    ])
    func preflightMatchesAnnouncedRequestOnlyWithCORS(headers: [String], expected: String) throws {
        var withCORS = matches
        for index in withCORS.indices { withCORS[index].behavior.cors = CORSPolicy() }
        #expect(try find(withCORS, "http://a/a", method: "OPTIONS", headers: headers) == expected)
        #expect(try find(matches, "http://a/a", method: "OPTIONS", headers: headers) == "all")
    }

    @Test func aPreflightCannotLeaveItsRouteForABackend() throws {
        var options = Self.matched("options", RouteMatchConditions(methods: ["OPTIONS"]))
        options.behavior.cors = CORSPolicy()
        let headers = [Self.originField, "Access-Control-Request-Method: PUT"]
        #expect(try find(matches + [options], "http://a/a", method: "OPTIONS", headers: headers) == "options")
    }

    @Test func routesMatchOnlyOnTheirListeners() throws {
        let routes = [
            Route(path: "/", upstream: "all"),
            Route(paths: ["/a"], listeners: ["internal", "web"], action: .upstream("inside")),
        ]
        #expect(try find(routes, "http://a/a") == "inside")
        #expect(try find(routes, "http://a/a", listener: "public") == "all")
    }

    private let everyHost = [
        Route(host: .exact("a.org"), path: "/", upstream: "a"),
        Route(host: .exact("a.org"), path: "/own", upstream: "own"),
        Route(host: .wildcard("b.org"), path: "/", upstream: "b"), Route(path: "/", upstream: "all"),
        Route(path: "/plain", upstream: "plain"),
        Route(paths: ["/own", "/robots.txt"], everyHost: true, action: .upstream("every")),
        Route(paths: ["/"], pathType: .exact, everyHost: true, action: .upstream("start")),
    ]

    @Test(arguments: [
        ("a.org/x", "a"), ("a.org/own", "own"), ("a.org/robots.txt", "every"), ("a.org/plain", "a"),
        ("a.org/", "start"),
        ("x.b.org/own", "every"), ("x.b.org/x", "b"), ("c.org/own", "every"), ("c.org/plain", "plain"),
        ("c.org/", "start"),
    ])
    func everyHostRouteWinsIfItsPathIsLonger(address: String, expected: String) throws {
        #expect(try find(everyHost, "http://" + address) == expected)
    }

    @Test func agreesWithLinearSearch() throws {
        var random = RandomSource(seed: 7)
        let segments = ["a", "b", "ab", "c"]
        let names = ["x.com", "a.x.com", "b.a.x.com", "y.org"]
        func path() -> String {
            "/" + (0..<random.below(4)).map { _ in segments[Int(random.below(4))] }.joined(separator: "/")
        }
        for _ in 0..<300 {
            var routes: [Route] = []
            for index in 0..<random.below(12) {
                let name = names[Int(random.below(4))]
                let host: HostPattern =
                    switch random.below(3) {
                    case 0: .any
                    case 1: .exact(name)
                    default: .wildcard(name)
                    }
                var route = Route(host: host, path: path(), upstream: "\(index)")
                if random.below(3) == 0 { route.match.methods = ["POST"] }
                let isNew = !routes.contains {
                    $0.hosts == route.hosts && $0.paths == route.paths && $0.match == route.match
                }
                if isNew { routes.append(route) }
            }
            let (host, request) = (names[Int(random.below(4))], path())
            let method = random.below(2) == 0 ? "GET" : "POST"
            let expected = routes.filter { matches($0, host, request, method) }.max { rank($0) < rank($1) }
            #expect(
                try find(routes, "http://\(host)\(request)", method: method) == expected?.upstreams[0],
                "\(routes.map(\.label)) \(method) \(host) \(request)")
        }
    }

    private func matches(_ route: Route, _ host: String, _ path: String, _ method: String) -> Bool {
        let hostMatches =
            switch route.hosts[0] {
            case .any: true
            case .exact(let name): host == name
            case .wildcard(let name): host.hasSuffix("." + name)
            }
        let prefix = route.paths[0]
        return hostMatches && (prefix == "/" || path == prefix || path.hasPrefix(prefix + "/"))
            && (route.match.methods.isEmpty || route.match.methods.contains(method))
    }

    private func rank(_ route: Route) -> [Int] {
        let specificity = [route.paths[0] == "/" ? 0 : route.paths[0].utf8.count, route.match.methods.count]
        switch route.hosts[0] {
        case .any: return [0, 0] + specificity
        case .wildcard(let name): return [1, name.utf8.count] + specificity
        case .exact: return [2, 0] + specificity
        }
    }
}

extension Array where Element == Int {
    fileprivate static func < (left: [Int], right: [Int]) -> Bool { left.lexicographicallyPrecedes(right) }
}
