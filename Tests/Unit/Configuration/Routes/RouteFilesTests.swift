import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// The route key `files`.
@Suite struct RouteFilesTests {
    @Test func readsTheShortAndTheFullForm() throws {
        let routes = try RouteFile.read(
            """
            { path: '/a', files: '/srv//app/' },
            { path: '/b', files: { root: '/srv', index: 'a.htm', fallback: '/app/200.html', types: { GPX: 'a/b' },
              precompressed: false } }
            """
        ).routes
        #expect(routes[0].files == RouteFiles(root: "/srv/app", index: ["index.html"]))
        #expect(
            routes[1].files
                == RouteFiles(
                    root: "/srv", index: ["a.htm"], fallback: "app/200.html", types: ["gpx": "a/b"],
                    servesPrecompressed: false))
    }

    @Test func inheritsOnlyWhatApplies() throws {
        let defaults = "routeDefaults: { cache: true, retries: 1, compression: true }"
        let route = try RouteFile.read("{ path: '/', files: '/srv' }", defaults).routes[0]
        #expect(route.behavior.cache == nil && route.policy == .none && route.behavior.compression != nil)
    }

    @Test(arguments: [
        ("files: 'dist'", "files.root: \"dist\" is not an absolute path"),
        ("files: '/srv/../etc'", "files.root: \"/srv/../etc\" is not an absolute path"),
        ("files: { root: '/srv', fallback: '/../x' }", "files.fallback: \"/../x\" has a name that starts with a dot"),
        ("files: { root: '/srv', fallback: '/' }", "files.fallback: \"/\" does not name a file"),
        ("files: { root: '/srv', index: ['a/b'] }", "files.index[0]: names a file in another directory"),
        ("files: { root: '/srv', types: { '.a': 'a/b' } }", "files.types.\".a\": \".a\" is not a file extension"),
        ("files: { root: '/srv', types: { a: 'a/b', A: 'a/c' } }", "files.types: two extensions differ only"),
        ("files: { root: '/srv', types: { a: 'html' } }", "files.types.a: \"html\" is not a content type"),
        ("files: '/srv/{host}'", "files.root: has a placeholder"),
        ("files: { root: '/srv', fallback: '{path}.html' }", "files.fallback: has a placeholder"),
        ("files: '/srv', cache: true", "cache: the route serves files and has no backend"),
        ("files: '/srv', rewrite: '/'", "rewrite: the route serves files and has no backend"),
        ("files: '/srv', try_files: '/'", "try_files: unknown key; set fallback in a route's files"),
    ])
    func reportsMistakes(keys: String, expected: String) {
        let problems = #expect(throws: ConfigurationProblems.self) { try RouteFile.read("{ path: '/', \(keys) }") }
        let lines = problems?.problems.map { "\($0.path): \($0.message); \($0.hint)" } ?? []
        #expect(lines.count == 1 && lines[0].hasPrefix("routes[0].\(expected)"), "\(lines)")
    }

    @Test(arguments: [("", ["/opt/a"]), ("fileRoots: ['/opt/']", ["/var/www"]), ("fileRoots: ['/']", [])])
    func nodeFileNamesTheAllowedRoots(setting: String, refused: [String]) throws {
        let text = """
            { cluster: 'c', node: { id: 1, name: 'a' }, dataDirectory: 'data',
              peers: [{ id: 1, name: 'a', raft: '10.0.0.1:8101', admin: '10.0.0.1:8091' }], \(setting) }
            """
        let gateway = try RouteFile.read("{ path: '/a', files: '/opt/a' }, { path: '/b', files: '/var/www' }")
        #expect(
            try NodeConfiguration.read(Array(text.utf8), file: "n").conflicts(with: gateway)
                == refused.map {
                    "fileRoots: a serves no files from \($0); add it to fileRoots in the node file"
                })
    }

    @Test(
        arguments: [
            ("/srv/data/raft", "/srv/data"), ("/srv/site", "/srv/site/gateway.json5"), ("/srv/log", "/srv/log/access"),
            ("/srv/site/public", nil),
        ] as [(String, String?)])
    func refusesRootsWithTheNodesOwnFiles(root: String, secret: String?) throws {
        let text = """
            { cluster: 'c', node: { id: 1, name: 'a' }, dataDirectory: '/srv/data', gatewayFile: 'gateway.json5',
              accessLog: { to: 'file', path: '/srv/log/access' },
              peers: [{ id: 1, name: 'a', raft: '10.0.0.1:8101', admin: '10.0.0.1:8091' }] }
            """
        let node = try NodeConfiguration.read(Array(text.utf8), file: "/srv/site/node.json5")
        let conflicts = node.conflicts(with: try RouteFile.read("{ path: '/', files: '\(root)' }"))
        #expect(conflicts.count == (secret == nil ? 0 : 1))
        if let secret { #expect(conflicts.first?.contains("would publish its \(secret);") == true) }
    }

    @Test(arguments: [
        ("/srv/site", "a.key", true), ("/srv", "site/a.key", true), ("/srv/site", "a.crt", false),
        ("/srv/site/public", "a.key", false), ("/srv/site", "tls/b.pem", true), ("/srv/site/tls", "b.key", true),
        ("/srv/site/tls", "index.html", false), ("/srv/site", "tls/ca/root.pem", false), ("/srv/site", "ca.pem", false),
    ])
    func knowsTheKeysOfListenersInARoot(root: String, name: String, isKey: Bool) throws {
        let text: String = """
            { listeners: [{ name: 'a', port: 443, tls: { certificateDirectory: '/srv/site/tls/',
                certificates: [{ certificate: '/srv/site/a.crt', key: '/srv/site/a.key' }] } }],
              routes: [{ path: '/', files: '\(root)' }, { path: '/a', files: '\(root)', upstream: '127.0.0.1:80' }] }
            """
        let routes: [Route] = try GatewayConfiguration.read(Array(text.utf8), file: "g").routes
        #expect(routes.map { $0.files?.mayHavePrivateKey(Array(name.utf8)) } == [isKey, isKey])
    }
}
