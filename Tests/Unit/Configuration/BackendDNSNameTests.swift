import Configuration
import Model
import Posix
import Testing

/// Tests backends that the gateway file specifies by DNS name.
@Suite struct BackendDNSNameTests {
    private func load(_ backends: String, _ extraKeys: String = "") throws -> LoadedConfiguration<GatewayConfiguration>
    {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [],
              upstreams: [{ name: "app", backends: [\(backends)], \(extraKeys) }] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    private func problem(_ backends: String, _ extraKeys: String = "") -> String {
        do { return try load(backends, extraKeys).warnings.description } catch { return "\(error)" }
    }

    @Test func namesCanBeMixedWithAddresses() throws {
        let loaded = try load(
            """
            "App.internal:8080", { address: "10.0.0.1:80" }, { address: "db", weight: 3, backup: true },
            { service: "_HTTP._tcp.app.internal" }, "[fd00::1]:80"
            """.replacing("\"db\"", with: "\"db:81\""))
        let upstream = loaded.value.upstreams[0]
        #expect(upstream.backends.map(\.address.description) == ["10.0.0.1:80", "[fd00::1]:80"])
        #expect(
            upstream.names == [
                BackendDNSName(host: "app.internal", port: 8080),
                BackendDNSName(host: "db", port: 81, weight: 3, isBackup: true),
                BackendDNSName(service: "_http._tcp.app.internal"),
            ])
        #expect(upstream.names.map(\.serverName) == ["app.internal", "db", "app.internal"])
    }

    @Test(arguments: [
        "'app.internal.:80'", "'http://app.internal.'", "{ service: '_http._tcp.app.internal.' }",
        "{ service: 'app.internal' }",
    ]) func readsAbsoluteNamesAndPlainServices(backend: String) throws {
        let loaded = try load(backend)
        #expect(loaded.value.upstreams[0].names.map(\.serverName) == ["app.internal"])
    }

    @Test(arguments: ["app.internal.:80", "https://app.internal."]) func aRouteCanUseAnAbsoluteName(backend: String)
        throws
    {
        let text = "{ listeners: [{ name: 'web', port: 80 }], routes: [{ path: '/', upstream: '\(backend)' }] }"
        let loaded = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
        #expect(loaded.value.upstreams.flatMap(\.names).map(\.name) == [.host("app.internal.")])
    }

    @Test func aRouteCanNameItsOnlyBackend() throws {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "app.internal:3000" }] }
            """
        let gateway = try GatewayConfiguration.read(Array(text.utf8), file: "g")
        #expect(gateway.upstreams.map(\.name) == ["app.internal:3000"])
        #expect(gateway.upstreams[0].names == [BackendDNSName(host: "app.internal", port: 3000)])
        #expect(gateway.upstreams[0].backends.isEmpty)
    }

    @Test(arguments: [
        ("\"app.internal\"", "\"app.internal\" is not an address and port"),
        ("\"app:80\", \"app:80\"", "\"app:80\" is listed twice"),
        ("{ service: \"app..internal\" }", "is not an SRV service name; use a service such as"),
        ("{ service: \"_http._tcp.app\", weight: 2 }", "weight: unknown key"),
        ("{ weight: 2 }", "address: missing; use an address and port such as"),
    ]) func reportsInvalidNames(backends: String, expected: String) {
        #expect(problem(backends).contains(expected), "\(problem(backends))")
    }

    @Test func onlyAddressesAndHostsMustStateTheirWeight() {
        let weighted = "algorithm: \"weighted\""
        #expect(problem("{ service: \"_http._tcp.app\" }, { address: \"a:80\", weight: 1 }", weighted) == "[]")
        #expect(problem("{ address: \"a:80\" }", weighted).contains("weight: missing"))
    }

    @Test func editingOtherBackendsPreservesNames() throws {
        let text = """
            { upstreams: [{ name: "a", backends: ["app:80", { service: "_http._tcp.app" }, "10.0.0.1:80"] }] }
            """
        let backend = BackendKey(upstream: "a", address: SocketAddress("10.0.0.1:80")!)
        let edited = try BackendConfigurationEdit.remove(backend).applied(to: text)
        #expect(edited?.contains("[\"app:80\", { service: \"_http._tcp.app\" }, ]") == true, "\(edited as Any)")
    }

    @Test func parsesNameServersInNodeFile() throws {
        let text = """
            { cluster: "c", node: { id: 1, name: "gw1" }, dataDirectory: "d", nameServers: ["10.0.0.53", "127.0.0.1:5353"],
              peers: [{ id: 1, name: "gw1", raft: "a:1", admin: "a:2" }] }
            """
        let node = try NodeConfiguration.read(Array(text.utf8), file: "n")
        #expect(node.nameServers.map(\.description) == ["10.0.0.53:53", "127.0.0.1:5353"])
    }
}
