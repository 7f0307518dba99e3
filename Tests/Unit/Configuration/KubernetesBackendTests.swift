import Configuration
import Model
import Posix
import Testing

@Suite struct KubernetesBackendTests {
    private func text(_ backends: String, _ keys: String = "") -> String {
        "{ listeners: [{ name: 'web', port: 80 }], routes: [], upstreams: [{ name: 'app', backends: [\(backends)], \(keys) }] }"
    }

    private func load(_ backends: String, _ keys: String = "") throws -> LoadedConfiguration<GatewayConfiguration> {
        try GatewayConfiguration.load(Array(text(backends, keys).utf8), file: "g", as: .new)
    }

    @Test func servicesMixWithAddresses() throws {
        let loaded = try load("{ kubernetes: 'a/b:80', weight: 2, backup: true }, '10.0.0.1:80', { kubernetes: 'a/c' }")
        let upstream = loaded.value.upstreams[0]
        #expect(upstream.discoveredEntries == ["a/b:80", "a/c"])
        #expect(upstream.kubernetes.map(\.service.port) == [.number(80), .only])
        #expect(upstream.kubernetes[0].weight == 2 && upstream.kubernetes[0].isBackup)
        #expect(upstream.health == .standard)
    }

    @Test func podsAreCheckedLessOftenUnlessHealthIsSet() throws {
        let health = try load("{ kubernetes: 'a/b' }").value.upstreams[0].health
        #expect(health?.interval == .seconds(10) && health?.rise == 1)
        #expect(try load("{ kubernetes: 'a/b' }", "health: { interval: '1s' }").value.upstreams[0].health == .standard)
    }

    @Test(arguments: ["", "orders:80", "a/b/c", "a/b:", "a/B", "a/b:0", "a/b:65536", "a/b,c", "../b", "a/b:c:d"])
    func invalidServiceIsRefused(service: String) {
        let error = #expect(throws: ConfigurationProblems.self) { try load("{ kubernetes: '\(service)' }") }
        #expect("\(error as Any)".contains("namespace/service:port"))
    }

    @Test func addressCanBeAddedBesideAService() throws {
        let edit = BackendConfigurationEdit.put(
            BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!), weight: nil)
        #expect(try edit.applied(to: text("{ kubernetes: 'a/b' }"))?.contains("10.0.0.1:80") == true)
    }
}
