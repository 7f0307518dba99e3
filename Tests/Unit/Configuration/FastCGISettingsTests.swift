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

    /// Returns the errors of a new file with these routes, which must open if it is already stored.
    private static func newErrors(_ routes: String) throws -> [String] {
        let text: String = """
            { listeners: [{ name: 'a', port: 80 }, { name: 'b', port: 81 }], routes: [\(routes)],
              upstreams: [{ name: 'php', protocol: 'fastcgi', backends: [] }] }
            """
        _ = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .stored)
        do throws(ConfigurationProblems) {
            _ = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
            return []
        } catch {
            return error.problems.map(\.message)
        }
    }

    @Test(arguments: [
        ("/pma/index.php", "", true), ("/pma/setup/index.php", "", false),
        ("/pma/index.php", "listeners: ['b']", false),
        ("/pma/index.php", "auth: ['basic']", false), ("/pma/index.php", "allow: ['10.0.0.0/8']", false),
    ])
    func refusesRulesForOnlyTheNameOfAFrontController(path: String, site: String, isRefused: Bool) throws {
        let errors: [String] = try Self.newErrors(
            """
            { path: '/pma', files: '/srv/pma', upstream: 'php', \(site) },
            { path: '\(path)', listeners: ['a'], files: { root: '/srv', keepPath: true }, upstream: 'php', auth: ['basic'] }
            """)
        #expect(errors.map { $0.contains("do not protect the script") } == (isRefused ? [true] : []), "\(errors)")
    }

    @Test(arguments: [
        ("files: '/srv'", true), ("files: { root: '/srv', keepPath: true }", false), ("files: '/srv/hook'", false),
        ("files: { root: '/srv', keepPath: false }", false), ("files: '/srv', auth: ['basic']", false),
    ])
    func refusesASecondPathAroundTheRulesOfASite(keys: String, isRefused: Bool) throws {
        let errors: [String] = try Self.newErrors(
            "{ path: '/', files: '/srv', upstream: 'php', auth: ['basic'] }, { path: '/hook', upstream: 'php', \(keys) }"
        )
        #expect(errors.map { $0.contains("serves all of /srv") } == (isRefused ? [true] : []), "\(errors)")
    }
}
