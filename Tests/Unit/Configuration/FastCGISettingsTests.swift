import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// FastCGI upstreams, and routes with both files and an upstream.
@Suite struct FastCGISettingsTests {
    private static func problems(route: String, upstream: String) -> [String] {
        let text = """
            { listeners: [{ name: 'a', port: 80 }], routes: [{ path: '/', upstream: 'php', \(route) }],
              upstreams: [{ name: 'php', backends: ['127.0.0.1:9000'], \(upstream) }] }
            """
        let thrown = #expect(throws: ConfigurationProblems.self) {
            try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
        }
        return thrown?.problems.map(\.message) ?? []
    }

    @Test(arguments: [
        ("", "protocol: 'fastcgi'", "its script cannot be found"),
        ("files: '/srv'", "root: '/srv'", "are for FastCGI"),
        ("files: { root: '/srv', sendPHPSources: true }", "", "never sends PHP sources"),
        ("files: { root: '/srv', fallback: '/a.html' }", "", "the upstream gets the requests without a file"),
        ("files: '/srv'", "protocol: 'fastcgi', script: '/../a.php'", "starts with a dot"),
        ("files: '/srv'", "protocol: 'fastcgi', parameters: { 'A B': '1' }", "is not a variable's name"),
    ])
    func reportsMistakes(route: String, upstream: String, expected: String) {
        let messages = Self.problems(route: route, upstream: upstream)
        #expect(messages.contains { $0.contains(expected) }, "\(messages)")
    }

    @Test(arguments: [
        "routes: [{ path: '/', files: '/srv', upstream: '127.0.0.1:80' }]",
        "routes: [{ path: '/', files: { root: '/srv', followLinks: true } }]",
        "routes: [], upstreams: [{ name: 'p', protocol: 'fastcgi', backends: ['127.0.0.1:9000'] }]",
    ])
    func needsTheFourthFeatureLevel(keys: String) throws {
        let text = "{ listeners: [{ name: 'a', port: 80 }], \(keys) }"
        #expect(try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new).levelRequirement?.level == .fourth)
    }

    @Test(arguments: [
        (
            "{ path: '/', files: '/srv', upstream: 'php' }, { path: '/a', files: '/srv', upstream: 'php' }",
            "only what follows"
        ),
        ("{ path: '/a/{id}', rewrite: { path: '/a.php?id={id}' }, upstream: 'php' }", "the script is still index.php"),
    ])
    func warnsOfRoutesThatMissTheirScript(routes: String, expected: String) throws {
        let upstreams = "upstreams: [{ name: 'php', protocol: 'fastcgi', root: '/srv', backends: ['127.0.0.1:9000'] }]"
        let text = "{ listeners: [{ name: 'a', port: 80 }], routes: [\(routes)], \(upstreams) }"
        let warnings = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new).warnings
        #expect(warnings.contains { $0.message.contains(expected) }, "\(warnings)")
    }

    @Test func aRouteWithAnUpstreamInheritsTheKeysForBackends() throws {
        let route = try RouteFile.read(
            "{ path: '/', files: '/srv', upstream: '127.0.0.1:80' }", "routeDefaults: { cache: true }")
        #expect(route.routes[0].behavior.cache != nil && route.routes[0].files?.root == "/srv")
    }

    @Test(arguments: [("/pma/index.php", true), ("/pma/setup/index.php", false)])
    func warnsOfRulesForOnlyTheNameOfAFrontController(path: String, warns: Bool) throws {
        let text = """
            { listeners: [{ name: "web", port: 80 }], upstreams: [{ name: "php", protocol: "fastcgi", backends: [] }],
              routes: [{ path: "/pma", files: "/srv/pma", upstream: "php" },
                { path: "\(path)", files: { root: "/srv", keepPath: true }, upstream: "php", auth: ["basic"] }] }
            """
        let warnings = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new).warnings
        #expect(warnings.contains { $0.message.contains("do not protect the script") } == warns)
    }
}
