import Configuration
import Model
import Proxy
import Testing

@Suite struct EveryHostPartTests {
    private func assemble(_ route: String, host: String = "shop.test", part: String = "shop") throws
        -> AssembledConfiguration
    {
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ everyHost: true, respond: {}, \(route) }],
              parts: [{ name: 'shop', hosts: ['\(host)'], backends: ['10.0.0.1'] }] }
            """
        let common = "host: '\(host)', upstream: '10.0.0.1:80'"
        let text = "{ routes: [{ \(common) }, { \(common), path: '/a/b', priority: 9, auth: ['key'] }] }"
        return try AssembledConfiguration(ConfigurationFile.stored(["main": main, part: text]))
    }

    private func match(_ path: String, in files: AssembledConfiguration) throws -> StandaloneRouteMatcher.Match? {
        let matcher = StandaloneRouteMatcher(files.merged.routes, grants: files.merged.partGrants)
        return matcher.find(try SyntheticRequest(method: "GET", url: "http://shop.test" + path))
    }

    @Test(
        arguments: [
            ("path: '/a'", true), ("path: '/a/b'", true), ("path: '/', priority: 1", true), ("path: '/'", false),
            ("path: '/a', priority: -1", false), ("path: '/a', match: { methods: ['PUT'] }", false),
        ], [("shop.test", "shop"), ("*", "shop"), ("shop.test", "trusted"), ("*", "trusted")])
    func aPartOverridesOnlyFallbacks(route: (keys: String, wins: Bool), part: (host: String, name: String)) throws {
        let files = try assemble(route.keys, host: part.host, part: part.name)
        #expect(try match("/a/b", in: files)?.route == (route.wins ? 0 : 2))
        for name in ["main", part.name] {
            #expect(files.overlapWarnings(of: name).contains { $0.contains("everyHost") } == route.wins)
        }
    }

    @Test(arguments: [("/a/b", "p"), ("/a/own", "own"), ("/a/main", "main"), ("/a/q", "q"), ("/a/every/p", "every")])
    func aPartKeepsItsRequestsOnlyFromOtherParts(path: String, winner: String) throws {
        let routes = [
            "main": ["main": "host: 'shop.test', path: '/a/main'", "every": "everyHost: true, path: '/a/every'"],
            "p": [
                "p": "everyHost: true, path: '/a'", "own": "host: 'shop.test', path: '/a/own'",
                "deep": "everyHost: true, path: '/a/every/p'",
            ],
            "q": ["q": "everyHost: true, path: '/a/q'"], "r": ["r": "host: 'shop.test', path: '/a/b'"],
        ]
        var sources = routes.mapValues {
            "{ routes: [\($0.map { "{ name: '\($0)', \($1), respond: {} }," }.joined())] }"
        }
        sources["main"] = "{ listeners: [{ name: 'web', port: 80 }], " + sources["main"]!.dropFirst()
        let files = try AssembledConfiguration(ConfigurationFile.stored(sources))
        #expect(try match(path, in: files).map { files.merged.routes[$0.route].name } == winner)
        #expect(files.displacedRoutes.map(\.label) == ["p/deep", "r/r"])
    }

    @Test func aPriorityOutranksEveryHostOnAllHosts() throws {
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ host: 'shop.test', respond: {} },
              { everyHost: true, path: '/a', respond: {} }, { path: '/a/b', priority: 1, respond: {} }] }
            """
        let files = try AssembledConfiguration(ConfigurationFile.stored(["main": main]))
        #expect(try ["/", "/a", "/a/b"].map { try match($0, in: files)?.route } == [0, 1, 2])
    }

    @Test func anOverriddenRouteStillProtectsThePartsBackends() throws {
        #expect(try match("/A/b", in: assemble("path: '/a'"))?.conflict?.route == 2)
    }

    @Test(
        arguments: [
            ("upstream: 'app'", true), ("upstream: 'app', auth: ['key']", false), ("upstream: '10.0.0.2:80'", true),
            ("respond: {}", false), ("files: { root: '/srv' }", true),
        ], ["/a/b", "/a/B"])
    func aDisplacedRouteStillProtectsItsPath(route: (keys: String, isRefused: Bool), path: String) throws {
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ everyHost: true, path: '/a', deny: ['192.0.2.1'], \(route.keys) }],
              upstreams: [{ name: 'app', backends: ['10.0.0.1:80'] }], parts: [{ name: 'shop', hosts: ['shop.test'], upstreams: ['app'] }] }
            """
        let part = "{ routes: [{ host: 'shop.test', path: '/a/b', upstream: 'app', auth: ['key'] }] }"
        let files = try AssembledConfiguration(ConfigurationFile.stored(["main": main, "shop": part]))
        #expect(try match(path, in: files)?.conflict?.route == (route.isRefused ? 1 : nil))
    }

    @Test func anExpressionForThePathIsNoFallback() throws {
        let files = try assemble("path: '/', match: { path: { regex: '.*[.]sql' } }")
        #expect(try ["/a.sql", "/a"].map { try match($0, in: files)?.route } == [0, 1])
    }

    @Test(arguments: [
        ("/Metrics", true), ("/metrics;x/y", true), ("/metrics%2Fx", true), ("/Own", false), ("/a%2Fb", false),
    ])
    func aPartTurnsReadingsOffOnlyForItsOwnRules(path: String, isRefused: Bool) throws {
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ everyHost: true, path: '/metrics', respond: { status: 403 } }],
              parts: [{ name: 'shop', hosts: ['shop.test'], backends: ['10.0.0.1'] }] }
            """
        let common = "host: 'shop.test', upstream: '10.0.0.1:80'"
        let part = "{ routes: [{ \(common), pathReadings: [] }, { \(common), path: '/own', auth: ['key'] }] }"
        let files = try AssembledConfiguration(ConfigurationFile.stored(["main": main, "shop": part]))
        #expect(try match(path, in: files)?.conflict?.route == (isRefused ? 0 : nil))
    }
}
