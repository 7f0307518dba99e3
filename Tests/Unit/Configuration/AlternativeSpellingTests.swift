import Configuration
import Model
import Posix
import Testing

/// Loads a gateway file that has one listener and the given other keys.
func loadGateway(_ keys: String) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
    let text = "{ listeners: [{ name: 'web', port: 80 }], \(keys) }"
    return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
}

/// Returns the problems of such a file without their positions.
func gatewayProblems(_ keys: String) -> [String] {
    do throws(ConfigurationProblems) {
        _ = try loadGateway(keys)
        return []
    } catch {
        return error.problems.map { "\($0.path): \($0.message); \($0.hint)" }
    }
}

/// Returns the key `routes` with one route that has the given settings.
func oneRoute(_ settings: String) -> String { "routes: [{ path: '/', upstream: '10.0.0.1:80', \(settings) }]" }

/// Returns the keys of a file with one upstream that has the given settings.
func oneUpstream(_ settings: String) -> String { "routes: [], upstreams: [{ name: 'a', \(settings) }]" }

@Suite struct AlternativeSpellingTests {
    private func expectSameMeaning(_ alternative: String, _ standard: String) throws {
        let (one, other) = (try loadGateway(alternative), try loadGateway(standard))
        #expect(one.value == other.value)
    }

    @Test(arguments: [
        ("1.5s", "1500ms"), ("1m30s", "90s"), ("1h 30m", "90m"), ("2min", "2m"), ("2 Minutes", "2m"), ("7d", "168h"),
        ("1w", "168h"), ("1y", "8760h"), (".5h", "30m"), ("10 s", "10s"), ("10\u{a0}s", "10s"), ("0.001s", "1ms"),
    ])
    func readsDuration(text: String, standard: String) throws {
        try expectSameMeaning(
            oneRoute("cache: { lifetime: '\(text)' }"), oneRoute("cache: { lifetime: '\(standard)' }"))
    }

    @Test(arguments: [
        "", "s", "30", "1M", "1,5s", "1.2.3s", "-1s", "1s1m", "1s1s", "1m30", "0.5ms", "1e3s", "5 parsecs", ".s",
        "18446744073709551615y", "585y", "99999999999999999999s", "\u{661}s",
    ])
    func rejectsDuration(text: String) { #expect(parseDuration(text) == nil) }

    @Test(arguments: [
        ("10M", 10 << 20), ("10m", 10 << 20), ("10Mi", 10 << 20), ("10mb", 10_000_000), ("10 MB", 10_000_000),
        ("1.5GB", 1_500_000_000), ("8k", 8192), ("1TiB", 1 << 40), ("0.1KiB", 102), ("1024", 1024), ("1kB", 1000),
    ])
    func readsSize(text: String, bytes: Int) throws {
        try expectSameMeaning(oneRoute("limits: { bodyBytes: '\(text)' }"), oneRoute("limits: { bodyBytes: \(bytes) }"))
    }

    @Test(arguments: ["", "MB", "1,5GB", "1.5", "1.5B", "-1MB", "1MB 1KB", "1 bit", "99999999999TB", "2000TB"])
    func rejectsSize(text: String) {
        #expect(gatewayProblems(oneRoute("limits: { bodyBytes: '\(text)' }")).count == 1)
    }

    @Test func anyTextIsParsedOrRejected() {
        var random = RandomSource(seed: 1)
        let pieces = ["0", "1", "9999999999", ".", " ", "m", "s", "ms", "y", "T", "B", "-", "\u{301}", "\u{bd}"]
        for _ in 0..<2000 {
            let text = (0...random.below(6)).map { _ in pieces[Int(random.below(UInt32(pieces.count)))] }.joined()
            if let duration = parseDuration(text) { #expect(parseDuration(durationText(duration)) == duration) }
        }
    }

    private static let equivalents: [(String, String)] = [
        (oneRoute("retries: '3'"), oneRoute("retries: 3")),
        (oneRoute("accessLog: 'false'"), oneRoute("accessLog: false")),
        (oneRoute("cors: 'true'"), oneRoute("cors: true")),
        (oneRoute("auth: 'basic'"), oneRoute("auth: ['basic']")),
        (oneRoute("retryPolicy: { statuses: '503' }"), oneRoute("retryPolicy: { statuses: [503] }")),
        (oneRoute("redirect: null, timeouts: { idle: null }"), oneRoute("")),
        ("routes: { path: '/', upstream: '10.0.0.1:80' }", oneRoute("")),
        ("routes: [], acme: null, upstreams: null", "routes: []"),
        ("routes: [], $schema: './gateway.schema.json'", "routes: []"),
        ("routes: [{ host: 'a.org', respond: {} }]", "routes: [{ host: 'a.org', path: '/', respond: {} }]"),
        (oneUpstream("backends: '10.0.0.1:80'"), oneUpstream("backends: ['10.0.0.1:80']")),
        (oneUpstream("backends: [], health: { rise: '3' }"), oneUpstream("backends: [], health: { rise: 3 }")),
        (
            oneUpstream("backends: [], tls: { minimumVersion: 1.3 }"),
            oneUpstream("backends: [], tls: { minimumVersion: '1.3' }")
        ),
        ("routes: [{ path: '/', upstream: 'http://10.0.0.1/' }]", oneRoute("")),
        (
            oneUpstream("backends: ['HTTP://App.internal', { address: 'http://[::1]:81/', weight: 2 }]"),
            oneUpstream("backends: ['app.internal:80', { address: '[::1]:81', weight: 2 }]")
        ),
        (oneUpstream("backends: ['https://a.org']"), oneUpstream("backends: ['a.org:443'], tls: {}")),
        (
            oneUpstream("backends: ['https://a.org', 'b.org:443'], tls: { verify: false }"),
            oneUpstream("backends: ['a.org:443', 'b.org:443'], tls: { verify: false }")
        ),
    ]

    @Test(arguments: equivalents) func meansTheSame(alternative: String, standard: String) throws {
        try expectSameMeaning(alternative, standard)
    }

    @Test(arguments: ["1B", "1KB", "1MB", "1GB", "1KiB", "1MiB", "01GiB"]) func acceptsStandardUnits(size: String) {
        #expect(gatewayProblems(oneRoute("limits: { bodyBytes: '\(size)' }")).isEmpty)
    }

    @Test func nullAndSingleValuesAreInherited() throws {
        let defaults = "routeDefaults: { auth: 'basic', responseHeaders: { remove: 'A' } }"
        let route = try loadGateway(oneRoute("auth: null, responseHeaders: { remove: 'B' }") + ", " + defaults)
            .value.routes[0]
        #expect(route.behavior.auth.map(\.description) == ["basic"])
        #expect(route.behavior.responseHeaders.remove == ["B", "A"])
    }

    @Test(arguments: ["response", "idle", "total"]) func timeoutsCanLastAWeek(key: String) throws {
        for keys in [
            oneRoute("timeouts: { \(key): '168h' }"), oneUpstream("backends: [], timeouts: { \(key): '168h' }"),
        ] {
            #expect(gatewayProblems(keys).isEmpty)
            #expect(gatewayProblems(keys.replacing("168h", with: "169h")).count == 1)
        }
    }

    @Test func httpsURLInRouteGetsItsOwnUpstreamWithTLS() throws {
        let gateway = try loadGateway(
            "routes: [{ path: '/a', upstream: 'https://a.org' }, { path: '/b', upstream: 'a.org:443' }]"
        ).value
        #expect(gateway.routes.map(\.upstreams) == [["https://a.org:443"], ["a.org:443"]])
        #expect(gateway.upstreams.map(\.name) == ["a.org:443", "https://a.org:443"])
        #expect(gateway.upstreams.map { $0.tls != nil } == [false, true])
        #expect(gateway.upstreams[0].names == gateway.upstreams[1].names)
    }

    @Test(arguments: [
        [oneRoute("retries: null, retries: 1"), "routes[0].retries: duplicate key"],
        [oneRoute("retries: '1 '"), "delete the space"],
        [oneRoute("retries: '99'"), "\"99\" is out of range"],
        [oneRoute("timeouts: { idle: '30' }"), "\"30\" lacks a unit"],
        [oneRoute("requestHeaders: { set: { A: null } }"), "set.A: found null"],
        ["routes: [{ upstream: '10.0.0.1:80' }]", "routes[0].path: missing"],
        ["routes: [], upstreams: { app: { backends: [] } }", "upstreams: found an object; use an array"],
        [oneUpstream("backends: ['http://a.org/v2']"), "use \"http://a.org\", and set rewrite: \"/v2\" on the route"],
        [oneUpstream("backends: ['http://u:secret@a.org']"), "cannot have a user or password"],
        [oneUpstream("backends: ['grpc://a.org:1']"), "protocol: \"http2\""],
        [oneUpstream("backends: ['https://a.org', 'http://b.org']"), "backends[1]: the upstream uses TLS"],
        [oneUpstream("backends: ['https://a.org', 'b.org:80']"), "backends[1]: the upstream uses TLS"],
        [oneUpstream("backends: ['http://a.org'], tls: {}"), "backends[0]: the upstream uses TLS"],
        [oneUpstream("backends: ['http://a.org', 'a.org:80']"), "is listed twice"],
        [
            "routes: [{ path: '/', upstream: 'http://a' }], upstreams: [{ name: 'a', backends: [] }]",
            "use \"a\" for the upstream, or \"a:80\" for the DNS name",
        ],
    ])
    func rejectsWhatHasNoSingleMeaning(example: [String]) {
        let problems = gatewayProblems(example[0])
        #expect(problems.count == 1 && problems[0].contains(example[1]), "\(problems)")
    }

    @Test(arguments: [
        ("routes: [], clients: { limits: { bodyBytes: 0 } }", "does not mean \"no limit\""),
        (oneRoute("") + ", routeDefaults: { limits: { bodyBytes: 0 } }", "does not mean \"no limit\""),
        (oneRoute("match: { path: { regex: '/a[' } }"), "never closed"),
        (oneRoute("match: { path: { regex: '/a[^' } }"), "never closed"),
        (oneRoute("host: '_'"), "does not catch other hosts"),
        ("routes: [{ path: '/api', upstream: 'http://a.org/' }]", "does not strip"),
    ])
    func warnsOnceAboutLikelyMistake(keys: String, message: String) throws {
        let warnings = try loadGateway(keys).warnings
        #expect(warnings.count == 1 && warnings[0].message.contains(message), "\(warnings)")
    }

    @Test(arguments: [
        oneRoute("match: { path: { regex: '/[a]' } }"), oneRoute(#"match: { path: { regex: '/a\\[' } }"#),
        "routes: [{ path: '/api', upstream: 'http://a.org/', rewrite: '/' }]",
    ])
    func doesNotWarnAboutSimilarValues(keys: String) throws { #expect(try loadGateway(keys).warnings.isEmpty) }

    @Test func nodeFileHasTheSameSpellings() throws {
        func read(_ keys: String) throws -> NodeConfiguration {
            let text = "{ cluster: 'c', node: { id: 1, name: 'a' }, dataDirectory: 'd', \(keys) }"
            return try NodeConfiguration.read(Array(text.utf8), file: "n")
        }
        let peer = "{ id: 1, name: 'a', raft: 'a:1', admin: 'a:2' }"
        #expect(
            try read("$schema: 's', peers: \(peer), workers: '2', adminToken: null, limits: { cacheBytes: '1g' }")
                == read("peers: [\(peer)], workers: 2, limits: { cacheBytes: '1GiB' }"))
    }
}
