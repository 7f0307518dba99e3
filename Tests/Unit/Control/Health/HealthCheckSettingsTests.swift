import Configuration
import Control
import HTTP
import Model
import Posix
import TLS
import Testing

@Suite struct HealthCheckSettingsTests {
    private func load(_ settings: String, backend: String = "10.0.0.1:5432") throws
        -> LoadedConfiguration<GatewayConfiguration>
    {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "db" }],
              upstreams: [{ name: "db", backends: ["\(backend)"], \(settings) }] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "test", as: .new)
    }

    @Test(arguments: [
        "algorithm: 'failover'", "closeConnectionsAfter: '0s'", "health: { port: 1 }", "health: { tls: false }",
        "health: { send: 'a' }", "health: { expect: { hex: '00' } }", "health: { type: 'grpc', port: 1, tls: {} }",
        "health: { type: 'mysql', user: 'a' }", "health: { type: 'postgresql' }",
        "health: { type: 'program', name: 'a' }",
        "health: { timeout: '2s' }", "health: { type: 'http', method: 'HEAD' }", "timeouts: { connect: '2m' }",
        "health: { type: 'http', statuses: ['200', '401'] }", "health: { type: 'http', statuses: 200 }",
        "health: { type: 'http', expect: 'ok' }", "health: { type: 'http', headers: { A: 'b' } }",
    ])
    func acceptsEachSetting(settings: String) throws {
        #expect(throws: Never.self) { try load(settings) }
    }

    @Test func headerWaitsForItsSecretAndNeverRevealsIt() throws {
        var gateway = try load("health: { type: 'http', expect: 'ok', headers: { Key: 'a ${secret:key}' } }").value
        #expect(gateway.secretNames == ["key"] && gateway.upstreams[0].health?.probe.lacksSecret == true)
        for (value, isUsable) in [("b\r\nc: d", false), ("b", true)] {
            var resolver = SecretResolver { _ in value }
            gateway.resolveSecrets(with: &resolver)
            #expect(gateway.upstreams[0].health?.probe.lacksSecret == !isUsable)
        }
        guard case .http(let probe) = gateway.upstreams[0].health?.probe else {
            Issue.record("the check sends no request")
            return
        }
        #expect(probe.result(status: 200, body: Array("a b".utf8), isComplete: true) == .unexpectedReply(nil))
    }

    @Test(arguments: [1, 2]) func backendDeclinesEvenIfItsTextKeepsChanging(fall: Int) {
        var evaluator = HealthEvaluator(rise: 2, fall: fall)
        _ = evaluator.record(.timedOut(after: .seconds(5)))
        let changes = (1...9).filter { evaluator.record(.programEnded(.exited(status: 1), output: "lag \($0)")) }
        #expect(changes == [fall] && evaluator.verdict?.isDeclining == true)
    }

    @Test func programComesFromTheNodeFile() throws {
        let gateway = try load("health: { type: 'program', name: 'galera' }").value
        for (name, path) in [("galera", "/etc/gwnode/check"), ("other", nil)] {
            let text = """
                { cluster: "a", node: { id: 1, name: "gw1", raft: "10.0.0.9:8101" }, dataDirectory: "/data",
                  checks: { \(name): { path: "check" } } }
                """
            let node = try NodeConfiguration.read(Array(text.utf8), file: "/etc/gwnode/node.json5")
            #expect(gateway.probeTargets(programs: node.checkPrograms).map(\.program) == [path])
            #expect(node.warnings(about: gateway).isEmpty == (path != nil))
        }
    }

    @Test(arguments: [
        "health: { type: 'http', method: 'HEAD', expect: 'a' }", "health: { type: 'http', headers: { Host: 'a' } }",
        "health: { type: 'http', headers: { A: 'b\\r\\nC: d' } }", "health: { type: 'http', method: 'CONNECT' }",
        "health: { type: 'http', headers: { 'Content-Length': '1' } }", "health: { type: 'program' }",
        "health: { type: 'mysql' }", "health: { type: 'postgresql', tls: true }",
        "health: { type: 'program', name: 'a', tls: true }", "health: { type: 'mysql', user: 'a\\u0000' }",
        "health: { send: '' }", "health: { expect: '' }", "health: { send: { hex: 'abc' } }",
        "health: { expect: { hex: '0x' } }", "health: { type: 'http', send: 'a' }", "health: { port: 0 }",
        "closeConnectionsAfter: 'soon'", "health: { expect: '${secret:a}' }",
    ])
    func invalidSettingsAreRefused(settings: String) {
        #expect(throws: ConfigurationProblems.self) { try load(settings) }
    }

    @Test func unixSocketHasNoOtherPort() {
        #expect(throws: ConfigurationProblems.self) { try load("health: { port: 1 }", backend: "unix:/run/a.sock") }
    }

    @Test(arguments: ["health: { type: 'none' }", "sticky: true", "slowStart: '10s'"])
    func settingsThatFailoverIgnoresGetAWarning(settings: String) throws {
        #expect(try load("algorithm: 'failover', \(settings)").warnings.count == 1)
    }

    @Test(
        arguments: [
            ("", "app", true), ("tls: false", nil, true), ("tls: { serverName: 'own' }", "own", true),
            ("port: 8008", nil, false), ("port: 8008, tls: { serverName: 'own' }", "own", false),
        ] as [(String, String?, Bool)])
    func upstreamSettingsApplyOnlyToItsOwnPort(health: String, serverName: String?, sendsProxyHeader: Bool) throws {
        let gateway = try load("tls: { serverName: 'app' }, proxyProtocol: 'v2', health: { \(health) }").value
        let target = try #require(gateway.probeTargets().first)
        #expect(gateway.upstreams[0].healthCheckTLS?.serverName == serverName)
        #expect((target.security == .plain) == (serverName == nil))
        #expect((target.proxyProtocol != nil) == sendsProxyHeader)
    }

    @Test func hexadecimalBytesAreDecoded() throws {
        let probe = try load("health: { send: { hex: '00 fF1a' }, expect: 'S' }").value.upstreams[0].health?.probe
        #expect(probe == .sendExpect(.init(send: .binary([0, 0xff, 0x1a]), expect: [0x53])))
    }

    @Test func replyIsBoundedAndNeverRevealsASecret() throws {
        let gateway = try load("health: { send: 'AUTH ${secret:redis}', expect: '+OK' }").value
        #expect(gateway.secretNames == ["redis"])
        guard case .sendExpect(let probe) = gateway.upstreams[0].health?.probe else {
            Issue.record("the check sends nothing")
            return
        }
        let filler = [UInt8](repeating: 0x61, count: HealthCheck.maxReplyBytes)
        #expect(probe.result(of: Array("+O".utf8), isComplete: false) == nil)
        #expect(probe.result(of: Array("-ERR 'hunter2'".utf8), isComplete: true) == .unexpectedReply(nil))
        #expect(probe.result(of: filler + Array("+OK".utf8), isComplete: false) == .unexpectedReply(nil))
    }

    @Test(arguments: [("{ expect: 'role:master' }", 1), ("{ port: 8008 }", 1), ("{}", 2)])
    func newTCPBackendWaitsForACheckThatConnectingCannotReplace(health: String, expected: Int) throws {
        let text = """
            { listeners: [{ name: "db", port: 6379, forwardTo: "db" }],
              upstreams: [{ name: "db", backends: ["10.0.0.1:6379", "10.0.0.2:6379"], health: \(health) }] }
            """
        let gateway = try GatewayConfiguration.read(Array(text.utf8), file: "test")
        let keys = gateway.probeTargets().map(\.backend)
        func usable(passed count: Int) -> Set<BackendKey> {
            let verdicts = keys.prefix(count).map { ($0, HealthVerdict(.up, reason: "connected")) }
            let local = Dictionary(uniqueKeysWithValues: verdicts)
            return BackendStandings(gateway, [:], own: local, isLogCurrent: true).usable
        }
        #expect(usable(passed: 0) == Set(keys))
        #expect(usable(passed: 1) == Set(keys.prefix(expected)))
        #expect(usable(passed: 2) == Set(keys))
    }

    @Test(arguments: [
        HealthProbeResult.grpcHealth(isServing: false), .unexpectedReply("-LOADING"),
        .programEnded(.exited(status: 1), output: ""),
    ])
    func backendThatDeclinesIsNoLastResort(result: HealthProbeResult) throws {
        let gateway = try load("").value
        let verdicts = gateway.probeTargets().map { ($0.backend, HealthVerdict(.down, reason: result.description)) }
        let local = Dictionary(uniqueKeysWithValues: verdicts)
        #expect(BackendStandings(gateway, [:], own: local, isLogCurrent: false).usable == [])
    }

    @Test(arguments: [(400, true), (421, true), (500, false)])
    func aRefusedHostNamesItsKey(status: Int, namesKey: Bool) throws {
        let reason: String = try #require(HealthCheck.HTTPProbe().result(status: status)).description
        #expect(reason.hasPrefix("status \(status)") && reason.contains("set health.host") == namesKey)
        #expect(HealthCheck.HTTPProbe(statuses: [400...599]).result(status: status)?.description == "status \(status)")
    }
}
