import Admin
import Configuration
import Model
import Posix
import Proxy
import State
import Testing

/// Routes are separated by semicolons, and go to the upstream `app` unless they say otherwise.
@Suite struct RouteDangerTests {
    private static func file(_ routes: String, _ settings: String = "") -> String {
        let list = routes.replacing("AUTH", with: "auth: ['key']").replacing("OTHER", with: "upstream: 'other'")
            .replacing("OFFICE", with: "['10.1.0.0/16']").split(separator: ";").map { keys in
                "{ \(keys), \(["upstream", "respond", "redirect"].contains(where: keys.contains) ? "" : "upstream: 'app'") }"
            }
        return """
            { listeners: [{ name: 'web', port: 80 }, { name: 'internal', port: 81 }], routes: [\(list.joined(separator: ", "))],
              upstreams: [{ name: 'app', backends: ['10.0.0.1:80'] }, { name: 'other', backends: ['10.0.0.2:80'] },
                { name: 'idle', backends: [] }],
              authProviders: [{ name: 'waf', type: 'forward', upstream: 'other', path: '/' },
                { name: 'dead', type: 'forward', upstream: 'idle', path: '/' }], \(settings) }
            """
    }

    private func review(_ old: String, _ new: String) throws -> ChangeReview {
        try review(["main": Self.file(old)], ["main": Self.file(new.replacing("OLD", with: old))])
    }

    private func review(_ old: [String: String], _ new: [String: String]) throws -> ChangeReview {
        ChangeReview(
            of: .configuration(try ChangedCluster(old).difference(new), ProbeReport()), at: ChangedCluster.time)
    }

    @Test(arguments: [
        ("path: '/a', AUTH", "path: '/a'", "removes authentication"),
        ("path: '/a', AUTH", "path: '/a', auth: ['key', 'waf']", "even without credentials"),
        ("path: '/a', allow: OFFICE", "path: '/a'", "by their address"),
        ("path: '/a', allow: OFFICE", "path: '/a', allow: ['10.1.0.0/16', '0.0.0.0/1']", "by their address"),
        ("path: '/a', AUTH, consumers: ['anna']", "path: '/a', AUTH", "limited to the consumers"),
        ("path: '/a', AUTH", "OLD; path: '/a/b', OTHER", "the route /a/b lacks"),
        ("path: '/a', AUTH", "path: '/a', auth: ['basic']", "instead of what it needs now"),
        ("path: '/a', AUTH", "path: '/a', respond: { status: 503 }", "once it serves again"),
        (
            "path: '/'; path: '/a', respond: { status: 403 }", "OLD; host: 'a.test', path: '/a/b'",
            "which refuse them now"
        ),
        ("path: '/'; path: '/a', AUTH", "OLD; path: '/v2', rewrite: '/'", "/v2 leads to /a"),
        ("path: '/'; path: '/a', AUTH; path: '/', priority: 9, respond: { status: 503 }", "path: '/'", "(auth)"),
        ("path: '/'; path: '/a', AUTH", "path: '/', respond: { status: 503 }", "once it serves again"),
        (
            "path: '/b', rewrite: '/'; path: '/b/a', rewrite: '/a', AUTH", "OLD; path: '/v2', rewrite: '/'",
            "/v2 leads to /b/a"
        ),
        ("path: '/b/a', rewrite: '/a', AUTH", "OLD; path: '/'", "/ leads to /b/a"),
        ("host: 'a.test'; host: 'a.test', path: '/a', respond: { status: 403 }", "OLD; path: '/'", "other hosts"),
        (
            "path: '/'; path: '/a', AUTH; path: '/v2', rewrite: '/', OTHER",
            "path: '/'; path: '/a', AUTH; path: '/v2', rewrite: '/'",
            "/v2 leads to /a"
        ),
        (
            "host: 'a.test', path: '/a', AUTH; path: '/', OTHER", "host: 'a.test', path: '/a', AUTH; path: '/'",
            "other hosts"
        ),
        ("path: '/'", "OLD; path: '/a', auth: ['dead']", "auth server idle"),
        ("path: '/'; path: '/a', AUTH", "OLD; path: '/{x}/b', rewrite: { path: '/a/b{rest}' }", "leads to /a"),
        (
            "path: '/'; path: '/a', AUTH; path: '/b', rewrite: '/c'",
            "path: '/'; path: '/a', AUTH; path: '/b', rewrite: '/'", "leads to /a"
        ),
        ("path: '/'; path: '/.git', respond: { status: 403 }", "OLD; path: '/v2', rewrite: '/'", "leads to /.git"),
        ("host: 'a.test'; host: 'a.test', path: '/a', AUTH", "OLD; path: '/'", "will not apply to other hosts"),
        (
            "host: 'a.test'; host: 'a.test', path: '/a', AUTH", "host: '*.test'; host: 'a.test', path: '/a', AUTH",
            "new host *.test"
        ),
        ("path: '/'", "OLD; host: 'a.test', path: '/a', upstream: 'idle'", "no working backend"),
        (
            "path: '/', split: [{ upstream: 'app', weight: 9 }, { upstream: 'idle', weight: 1 }]",
            "path: '/', upstream: 'idle'", "more of /"
        ),
        (
            "path: '/', split: [{ upstream: 'app', weight: 9 }, { upstream: 'idle', weight: 1 }]",
            "path: '/', split: [{ upstream: 'app', weight: 1 }, { upstream: 'idle', weight: 1 }]", "more of /"
        ),
        ("path: '/'", "path: '/', auth: ['dead']", "auth server idle"),
        ("path: '/a', AUTH", "OLD; path: '/a/b', auth: ['basic']", "(auth)"),
        ("path: '/a', AUTH", "OLD; host: 'a.test', OTHER", "everyHost"),
        ("path: '/a', AUTH", "OLD; path: '/a', match: { cookies: { beta: '1' } }, OTHER", "(auth)"),
        ("path: '/a/b', AUTH", "OLD; path: '/a', priority: 1, match: { query: { v: '2' } }, OTHER", "/a/b (?v=2)"),
        ("path: '/'; path: '/a', AUTH", "path: '/'", "(auth)"),
        ("path: '/'; path: '/a', allow: OFFICE", "path: '/'", "(allow or deny)"),
        ("path: '/'; path: '/a', AUTH", "path: '/'; path: '/a', pathType: 'exact', AUTH", "(auth)"),
        ("path: '/'; path: '/a', AUTH", "path: '/'; path: '/a', match: { methods: ['GET'] }, AUTH", "(auth)"),
        ("path: '/'; path: '/a', AUTH", "path: '/'; path: '/a', listeners: ['internal'], AUTH", "(auth)"),
        ("path: '/'; path: '/.git', respond: { status: 404 }", "path: '/'", "route that refuses"),
        ("path: '/'; path: '/a', respond: { status: 403 }", "OLD; path: '/a/b'", "which refuse them now"),
        ("path: '/a', match: { clients: OFFICE }", "path: '/a'", "served to every client"),
        ("path: '/a', match: { clients: OFFICE }", "OLD; path: '/a/b'", "served to every client"),
        ("path: '/a', match: { headers: { 'X-Origin': '${secret:cdn}' } }", "path: '/a'", "served to every client"),
        ("path: '/a', listeners: ['internal']", "path: '/a'", "on all listeners"),
        ("path: '/a', AUTH, match: { headers: { 'X-Forwarded-Proto': 'https' } }", "OLD; path: '/a/b'", "(auth)"),
        (
            "path: '/a', AUTH, match: { headers: { Host: { regex: 'a[0-9][.]test' } } }", "OLD; host: 'a1.test'",
            "(auth)"
        ),
        (
            "path: '/a', AUTH; path: '/', priority: 1, respond: { status: 503 }",
            "path: '/a'; path: '/', priority: 1, respond: { status: 503 }", "as soon as it gets requests"
        ),
    ])
    func openingAPathIsADanger(old: String, new: String, danger: String) throws {
        let dangers = try review(old, new).dangers
        #expect(dangers.contains { $0.contains(danger) }, "\(dangers)")
    }

    @Test(arguments: [
        ("path: '/a', AUTH", "OLD; path: '/b'"),
        ("path: '/api', rewrite: '/', AUTH", "OLD; path: '/health'"),
        ("path: '/'; path: '/a', AUTH", "OLD; path: '/', priority: 9, respond: { status: 503 }"),
        ("path: '/', deny: ['192.0.2.7']", "OLD; path: '/b', OTHER"),
        ("path: '/'; path: '/a', AUTH", "OLD; path: '/v2', rewrite: '/', OTHER"),
        ("path: '/'; path: '/a', AUTH", "OLD; path: '/v2', rewrite: '/'; path: '/v2/a', rewrite: '/a', AUTH"),
        ("path: '/', respond: { status: 404 }; path: '/v1', rewrite: '/'", "OLD; path: '/v2', rewrite: '/'"),
        ("path: '/'", "OLD; host: 'a.test', upstream: 'idle'"),
        ("path: '/a', AUTH", "OLD; path: '/a', match: { headers: { 'X-Beta': '1' } }, AUTH, OTHER"),
        ("path: '/a', AUTH", "OLD; path: '/a/health', respond: {}"),
        ("path: '/a', AUTH", "path: '/a', auth: ['key', 'basic']"),
        ("path: '/a', AUTH, consumers: ['anna']", "path: '/a', AUTH, consumers: ['anna', 'group:staff']"),
        ("path: '/a', allow: OFFICE", "path: '/a', allow: ['10.0.0.0/8', '192.0.2.7']"),
        ("path: '/a', deny: ['192.0.2.7', '192.0.2.8']", "path: '/a', deny: ['192.0.2.8']"),
        ("path: '/'; path: '/a', AUTH, OTHER", "path: '/'"),
        ("path: '/'; path: '/a'", "path: '/'; path: '/a', AUTH"),
        ("path: '/', AUTH, respond: { status: 404 }", "OLD; path: '/a'"),
        ("host: 'a.test', path: '/a', AUTH", "OLD; host: 'b.test'"),
        ("path: '/.git', respond: { status: 403 }; path: '/'", "OLD; host: 'b.test', OTHER"),
        ("path: '/'; path: '/', match: { clients: OFFICE }, OTHER", "path: '/', OTHER"),
        ("path: '/a', AUTH, match: { headers: { Host: { regex: 'a[0-9][.]test' } } }", "OLD; host: 'b.test'"),
        ("path: '/a'; path: '/', priority: 1, AUTH, respond: { status: 503 }", "path: '/a'"),
    ])
    func anEverydayChangeIsNoDanger(old: String, new: String) throws { #expect(try review(old, new).dangers == []) }

    @Test(arguments: [0, 1]) func aPriorityInAnotherFileHidesNothing(priority: Int) throws {
        let part = "{ routes: [{ host: 'a.test', upstream: 'app', priority: \(priority) }] }"
        let files = ["path: '/b'; host: 'a.test', path: '/a', allow: OFFICE", "path: '/b'"].map {
            ["main": Self.file($0), "shop": part]
        }
        #expect(try review(files[0], files[1]).dangers.count == 1)
    }

    @Test func aPartCannotOpenAPathOfTheMainFile() throws {
        let main = Self.file("host: 'a.test', path: '/a', AUTH")
        let part = "{ routes: [{ host: 'a.test', path: '/a/b', upstream: '10.0.0.9:80' }] }"
        #expect(try review(["main": main], ["main": main, "shop": part]).dangers.count == 1)
    }

    @Test func rulesWithoutAHostMustNotLoseToAnotherFile() throws {
        let main = Self.file("host: 'a.test'")
        for (host, dangers) in [("'*'", 1), ("'a.test'", 0)] {
            let part = "{ routes: [{ host: \(host), path: '/v1', upstream: 'app', auth: ['key'] }] }"
            #expect(try review(["main": main], ["main": main, "api": part]).dangers.count == dangers)
        }
    }

    @Test(arguments: [("", 1), ("; host: 'c.test'", 0)])
    func aSecondHostForTheBackendsOfAProtectedPathGetsAWarning(others: String, warnings: Int) throws {
        let review = try review("host: 'a.test'; host: 'a.test', path: '/a', AUTH" + others, "OLD; host: 'b.test'")
        #expect(review.harms == [] && review.warnings.count == warnings)
    }

    @Test(arguments: [
        ("waf", "filter", ""), ("upstream: 'other', path: '/'", "upstream: 'other', path: '/up'", "another path"),
    ])
    func aProviderCountsByWhatItChecks(old: String, new: String, danger: String) throws {
        let file = Self.file("path: '/', auth: ['waf']")
        let review = try review(["main": file], ["main": file.replacing(old, with: new)])
        #expect(
            review.harms == review.dangers && review.dangers.map { $0.contains(danger) } == (danger == "" ? [] : [true])
        )
    }

    @Test func anUnusedUpstreamIsProbedWhenANewRouteTakesRequestsToIt() throws {
        let difference = try ChangedCluster(["main": Self.file("path: '/'")])
            .difference(["main": Self.file("path: '/'; path: '/a', OTHER")])
        #expect(ProbePlan(difference).backends.map(\.upstream.name) == ["other"])
    }

    @Test func equalEffectsShareALine() throws {
        let routes = (1...22).map { "path: '/\($0)'" }.joined(separator: ";")
        let review = try review(
            ["main": Self.file(routes)], ["main": Self.file(routes, "routeDefaults: { deny: ['192.0.2.7'] }")])
        let names = (1...10).map { "route /\($0)" }.joined(separator: ", ")
        #expect(review.effects == ["changes the access lists of \(names) and 12 more"])
    }

    @Test func aHiddenRouteHasNoEffectOnRequests() throws {
        let hidden = "path: '/', priority: 1; path: '/a'"
        #expect(try review("path: '/', priority: 1", hidden).effects == ["adds route /a, which gets no requests"])
        #expect(try review(hidden, hidden + ", OTHER").effects == ["changes route /a, which gets no requests"])
    }

    @Test func aLargeFileKeepsItsDangers() throws {
        let routes = (1...500).map { "path: '/\($0)', AUTH" }.joined(separator: ";")
        let added = (1...500).map { "path: '/\($0)/a', \($0 == 500 ? "OTHER" : "AUTH")" }.joined(separator: ";")
        #expect(try review(routes, "OLD;" + added).dangers.map { $0.contains("/500/a") } == [true])
    }

    @Test func aCheckThatRunsOutOfBudgetFails() throws {
        let configurations = try ["path: '/a', AUTH", "path: '/a', AUTH; host: 'a.test', AUTH"].map {
            try AssembledConfiguration(ConfigurationFile.stored(["main": Self.file($0)])).merged
        }
        for (steps, failures) in [(1, 1), (10_000, 0)] {
            let difference = ConfigurationDifference(
                Versions(configurations[0], configurations[1]), Versions(ClusterState(), ClusterState()),
                router: StandaloneRouteMatcher.self, steps: steps)
            #expect(ChangeReview(of: .configuration(difference, ProbeReport()), at: .now()).dangers.count == failures)
            #expect(configurations[1].evadedAccessRules(within: WorkBudget(steps: steps)).count == failures)
        }
    }
}
