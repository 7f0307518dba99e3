import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Path parameters, priorities, letter case, and conditions on cookies and clients.
@Suite struct RoutePatternTests {
    private func match(
        _ routes: [String], _ target: String, method: String = "GET", headers: [String] = [],
        client: String = "192.0.2.1"
    ) throws -> StandaloneRouteMatcher.Match? {
        let file = try RouteFile.read(
            routes.map { "{ upstream: 'a', \($0) }" }.joined(separator: ","), RouteFile.upstreams)
        let request = try SyntheticRequest(method: method, url: "http://a.test" + target, headers: headers)
        return StandaloneRouteMatcher(file.routes).find(request, client: try #require(IPAddress(client)))
    }

    @Test(
        arguments: [
            ("/users/7/orders", 1), ("/users/7/orders/3", 1), ("/users/x/orders", 2), ("/users/me/orders", 3),
            ("/users/7/invoices", 4), ("/users/7", 0), ("/users//orders", 0), ("/users/%37/orders", 1),
            ("/users/{/orders", 2),
            ("/users/{}", 0), ("/Users/7/orders", nil), ("/DOCS/A", 5), ("/docs/AB/x", 6), ("/docs/ab/X", 6),
            ("/docs/abc/x", 5),
        ] as [(String, Int?)])
    func theMostSpecificPatternWins(target: String, expected: Int?) throws {
        let routes = [
            "path: '/users'", "path: '/users/{id:[0-9]+}/orders'", "path: '/users/{name}/orders'", "path: '/users/me'",
            "path: '/users/{id}/invoices'", "path: '/Docs', caseSensitive: false",
            "path: '/docs/{code:[a-z]{2}}/x', caseSensitive: false",
        ]
        #expect(try match(routes, target)?.route == expected)
        #expect(try match(routes.reversed(), target)?.route == expected.map { routes.count - 1 - $0 })
    }

    @Test func theFileOrderBreaksTiesAndPriorityOverridesEverything() throws {
        let (beta, canary) = (
            "path: '/', match: { headers: { Beta: true } }", "path: '/', match: { headers: { Canary: true } }"
        )
        #expect(try match([beta, canary], "/", headers: ["Beta: 1", "Canary: 1"])?.route == 0)
        #expect(try match([canary, beta], "/", headers: ["Beta: 1", "Canary: 1"])?.route == 0)
        #expect(try match([beta, canary], "/", headers: ["Canary: 1"])?.route == 1)
        #expect(try match(["host: 'a.test', path: '/a/b'", "path: '/', priority: 1"], "/a/b")?.route == 1)
        #expect(try match(["path: '/a/b', priority: -1", "path: '/'"], "/a/b")?.route == 1)
    }

    @Test(arguments: [
        ("path: '/a'", true), ("path: '/{x}'", true), ("path: '/A', caseSensitive: false", true),
        ("path: '/a/id'", false), ("path: '/a/{x:[a-z]+}'", false), ("path: '/a/{x}', pathType: 'exact'", false),
        ("path: '/a', match: { methods: ['GET'] }", false), ("host: 'a.test'", false),
    ])
    func warnsIfAPriorityHidesARoute(keys: String, isHidden: Bool) throws {
        let routes = "{ upstream: 'a', path: '/a/{id}' }, { upstream: 'a', priority: 1, \(keys) }"
        let warnings = try RouteFile.read(routes, RouteFile.upstreams).unreachableRouteWarnings
        #expect(warnings.map { $0.contains("higher priority") } == (isHidden ? [true] : []))
    }

    @Test func countsTheHiddenRoutesBeyondTheFirstTwenty() throws {
        let routes =
            (0..<300).map { "{ upstream: 'a', path: '/\($0)' }, " }.joined()
            + "{ upstream: 'a', path: '/', priority: 1 }"
        let warnings = try RouteFile.read(routes, RouteFile.upstreams).unreachableRouteWarnings
        #expect(warnings.dropFirst(20) == ["and 280 more routes that requests do not reach"])
        #expect(abridged(warnings: Array(repeating: "a", count: 300)).dropFirst(100) == ["and 200 more warnings"])
    }

    @Test func matchesCookiesAndClients() throws {
        let routes = [
            "path: '/'", "path: '/', match: { clients: ['10.0.0.0/8'] }",
            "path: '/', match: { clients: ['10.1.0.0/16'] }",
            "path: '/', match: { cookies: { beta: '1' } }",
        ]
        #expect(
            try ["192.0.2.1", "10.2.0.1", "10.1.0.1"].map { try match(routes, "/", client: $0)?.route } == [0, 1, 2])
        #expect(try match(routes, "/", headers: ["Cookie: a=b", "Cookie: c; beta=1"])?.route == 3)
        #expect(try match(routes, "/", headers: ["Cookie: xbeta=1; beta=11; a=beta=1"])?.route == 0)
    }

    @Test(arguments: [
        ("headers: { Origin: 'https://b.test' }", true), ("headers: { Origin: 'https://c.test' }", false),
        ("headers: { Accept: 'application/json' }", true), ("cookies: { a: true }", true),
        ("headers: { 'X-CDN': '1' }", true),
        ("headers: { 'X-Other': '1' }", false),
    ])
    func aPreflightMatchesWhatItHasOrCannotTell(conditions: String, isMatch: Bool) throws {
        let headers = ["Origin: https://b.test", "Access-Control-Request-Method: PUT", "X-CDN: 1", "Accept: */*"]
        let routes = ["path: '/'", "path: '/', cors: true, match: { methods: ['PUT'], \(conditions) }"]
        #expect(try match(routes, "/", method: "OPTIONS", headers: headers)?.route == (isMatch ? 1 : 0))
    }

    @Test(arguments: [
        ("/users/7;a/keys", true), ("/users/7%2Fkeys", true), ("/users/7/KEYS", true), ("/teams/ab", true),
        ("/users/X/name", false), ("/files/Main.css", false),
    ])
    func otherReadingsCannotBypassAPattern(target: String, isRefused: Bool) throws {
        let routes = [
            "path: '/'", "path: '/users/{id:[0-9]+}/keys', auth: ['key']", "path: '/teams/{id:[A-Z]+}', auth: ['key']",
            "path: '/files', match: { path: { regex: '.*[.]css' } }",
            "path: '/files', match: { path: { regex: '.*' } }, auth: ['key']",
        ]
        #expect(try (match(routes, target)?.conflict != nil) == isRefused)
    }

    @Test func agreesWithALinearSearch() throws {
        var random = RandomSource(seed: 46)
        func pick<Element>(_ elements: [Element]) -> Element { elements[Int(random.below(UInt32(elements.count)))] }
        var matchCount = 0
        for _ in 0..<200 {
            let routes = (0..<8).map { _ in
                let segments = (0..<pick([0, 1, 1, 2, 2, 3])).map {
                    pick(["a", "a", "A", "b", "{p\($0)}", "{p\($0):b}"])
                }
                let host = pick([HostPattern.any, .any, .exact("a.test"), .wildcard("test")])
                var route = Route(host: host, path: "/" + segments.joined(separator: "/"), upstream: "a")
                (route.pathType, route.isCaseSensitive) = (
                    pick([.prefix, .prefix, .exact]), pick([true, true, false])
                )
                route.priority = pick([0, 0, 0, 0, 1, -1])
                return route
            }
            let matcher = StandaloneRouteMatcher(routes)
            for _ in 0..<10 {
                let segments = (0..<pick([1, 2, 3, 4])).map { _ in pick(["a", "A", "b", "B", "c"]) }
                let scores = routes.indices.compactMap { index in score(routes[index], segments).map { $0 + [-index] } }
                let expected = scores.max { $0.lexicographicallyPrecedes($1) }.map { -$0.last! }
                let request = try SyntheticRequest(
                    method: "GET", url: "http://a.test/" + segments.joined(separator: "/"))
                #expect(matcher.find(request)?.route == expected, "\(segments) in \(routes.map(\.label))")
                if expected != nil { matchCount += 1 }
            }
        }
        #expect(matchCount > 1000)
    }

    /// Returns the criteria of precedence in their order, or nil if the route does not match.
    private func score(_ route: Route, _ request: [String]) -> [Int]? {
        let segments = route.paths[0].split(separator: "/").map(String.init)
        let isExact = route.pathType == .exact
        func isEqual(_ one: String, _ other: String) -> Bool {
            route.isCaseSensitive ? one == other : one.lowercased() == other.lowercased()
        }
        guard isExact ? segments.count == request.count : segments.count <= request.count,
            zip(segments, request).allSatisfy({
                $0.hasSuffix(":b}") ? isEqual("b", $1) : $0.hasPrefix("{") || isEqual($0, $1)
            })
        else { return nil }
        let host = route.hosts == [.any] ? 0 : route.hosts == [.wildcard("test")] ? 1 : 2
        let shape = segments.map { $0.hasPrefix("{") ? 2 : 3 } + [isExact ? 1 : 0]
        return [route.priority, host] + shape + [segments.count { $0.contains(":") }, route.isCaseSensitive ? 1 : 0]
    }
}
