import Configuration
import Model
import Posix
import Testing

@Suite struct TCPForwardingSchemaTests {
    private func load(_ listener: String, upstream: String = "", rest: String = "")
        throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration>
    {
        let text = """
            { listeners: [{ name: "tcp", port: 5432, \(listener) }], \(rest)
              upstreams: [{ name: "db", backends: ["10.0.0.1:5432"], \(upstream) }, { name: "web", backends: [] }] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    @Test func needsNoRoutesAndDefaultsToLeastConnections() throws {
        let loaded = try load("forwardTo: 'db', allow: '10.0.0.0/8'")
        #expect(loaded.warnings.isEmpty)
        #expect(loaded.value.listeners[0].forwarding?.allow.map(\.description) == ["10.0.0.0/8"])
        #expect(loaded.value.upstreams.map(\.algorithm) == [.leastConnections, .roundRobin])
        #expect(try load("forwardTo: 'db'", upstream: "algorithm: 'random'").value.upstreams[0].algorithm == .random)
    }

    @Test(arguments: [
        ("forwardTo: 'db.internal:3306'", "", "max_connect_errors"),
        ("forwardTo: 'db'", "health: { port: 3306, lastResort: false }", "max_connect_errors"),
        ("forwardTo: 'db'", "health: { type: 'mysql', user: 'a', port: 3306, lastResort: false }", ""),
        ("forwardTo: 'db'", "health: { expect: 'mysql', port: 3306, lastResort: false }", "max_connect_errors"),
        ("forwardTo: 'db'", "health: { expect: 'SSH-', port: 22, lastResort: false }", ""),
        ("forwardTo: '10.0.0.1:22'", "", "OpenSSH"),
    ])
    func warnsOfChecksThatLockNodesOut(listener: String, upstream: String, word: String) throws {
        let warnings = try load(listener, upstream: upstream).warnings
        #expect(warnings.map { "\($0)".contains(word) } == (word.isEmpty ? [] : [true]))
    }

    @Test(arguments: [("least-connections", 1), ("failover", 0)])
    func warnsOfBackupsThatWouldShareTheWrites(algorithm: String, count: Int) throws {
        let text = """
            { listeners: [{ name: "db", port: 5432, forwardTo: "db" }],
              upstreams: [{ name: "db", algorithm: "\(algorithm)", backends: ["10.0.0.1:5432",
                { address: "10.0.0.2:5432", backup: true }, { address: "10.0.0.3:5432", backup: true }] }] }
            """
        #expect(try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new).warnings.count == count)
    }

    @Test func readsServerNamesAndAddresses() throws {
        let gateway = try load("forwardTo: { 'DB.example.org': 'db', '*.example.org': 'web', '*': '10.0.0.9:443' }")
            .value
        let names: [HostPattern: String] = [
            .exact("db.example.org"): "db", .wildcard("example.org"): "web", .any: "10.0.0.9:443",
        ]
        #expect(gateway.listeners[0].forwarding?.destination == .byServerName(names))
        #expect(gateway.upstreams.map(\.name) == ["db", "web", "10.0.0.9:443"])
    }

    private static let refused: [[String]] = [
        ["", "", "routes: missing"],
        ["forwardTo: 'bd'", "", "listeners[0].forwardTo: there is no upstream \"bd\""],
        ["forwardTo: 'http://10.0.0.1:80'", "", "a TCP backend has no URL"],
        ["forwardTo: {}", "", "there is no server name"],
        ["forwardTo: { '10.0.0.1': 'db' }", "", "is not a server name"],
        ["forwardTo: { a: 'db', A: 'web' }", "", "listed twice"],
        ["forwardTo: { a: 'db' }, tls: { certificates: ['c'] }", "", "leaves TLS to the backends"],
        ["forwardTo: { a: 'db' }", "tls: {}", "passes its clients' own TLS through"],
        ["forwardTo: 'db'", "protocol: 'http2'", "upstreams[0].protocol: is for HTTP"],
        ["forwardTo: 'db', http2: false", "", "listeners[0].http2: is for HTTP"],
        ["forwardTo: 'db', tls: { acme: { email: 'a@example.org' } }", "", "acme needs names"],
        ["forwardTo: 'db', tls: { certificates: ['c'], strictTransport: { maximumAge: '1h' } }", "", "an HTTP header"],
        ["allow: ['10.0.0.0/8']", "", "is for listeners with forwardTo"],
    ]

    @Test(arguments: refused) func refusesWhatCannotWork(sample: [String]) {
        let error = #expect(throws: ConfigurationProblems.self) { try load(sample[0], upstream: sample[1]) }
        #expect(error?.problems.contains { $0.description.contains(sample[2]) } == true, "\(error as Any)")
    }

    @Test func routesCannotUseAListenerThatForwards() throws {
        let route = "path: '/', upstream: 'web'"
        #expect(throws: ConfigurationProblems.self) {
            try load("forwardTo: 'db'", rest: "routes: [{ \(route), listeners: ['tcp'] }],")
        }
        #expect(try load("forwardTo: 'db'", rest: "routes: [{ \(route) }],").warnings.map(\.path) == ["routes"])
    }

    @Test func warnsAboutSettingsThatOnlyHTTPUses() throws {
        let loaded = try load("forwardTo: 'db'", upstream: "timeouts: { connect: '1s', idle: '5m' }, sticky: {}")
        #expect(loaded.warnings.map(\.path) == ["upstreams[0].timeouts.idle", "upstreams[0].sticky"])
    }
}
