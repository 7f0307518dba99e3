import Configuration
import HTTP
import Model
import Posix
import Testing

@Suite struct DNSChallengeSettingsTests {
    private func load(_ dns: String) throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: "https", port: 443, tls: { acme: { names: ["shop.example.de"], dns: \(dns) } } }],
              routes: [] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    @Test func readsBothProviders() throws {
        let hook = try load("'hook'")
        #expect(hook.value.listeners[0].tls?.acme?.dns == DNSChallengeSettings(.hook))
        let waiting = try load("{ hook: true, checkServers: [], wait: '2m' }").value.listeners[0].tls?.acme?.dns
        #expect(waiting == DNSChallengeSettings(.hook, checkServers: [], wait: .seconds(120)))

        var gateway = try load("{ server: 'NS1.example.org.', keyName: 'Acme.', key: '${secret:tsig}' }").value
        #expect(gateway.secretNames == ["tsig"])
        var resolver = SecretResolver { _ in "c2VjcmV0" }
        gateway.resolveSecrets(with: &resolver)
        guard case .update(let server, let key)? = gateway.listeners[0].tls?.acme?.dns?.provider else {
            Issue.record("the provider does not send updates")
            return
        }
        #expect("\(server)" == "ns1.example.org.:53" && key.name == "acme" && key.secret.value == "c2VjcmV0")
    }

    @Test(arguments: ["", "dnsHook: { path: 'hook' }"]) func warnsAboutANodeWithoutTheHook(key: String) throws {
        let text = "{ cluster: 'c', node: { id: 1, name: 'gw1', raft: 'a:1' }, dataDirectory: 'd', \(key) }"
        let node = try NodeConfiguration.read(Array(text.utf8), file: "/etc/gwnode/node.json5")
        #expect(node.dnsHook?.path == (key.isEmpty ? nil : "/etc/gwnode/hook"))
        let warnings = node.warnings(about: try load("'hook'").value)
        #expect(warnings.contains { $0.contains("gw1 has no dnsHook") } == key.isEmpty)
    }

    @Test(arguments: [
        ("'route53'", "hook"),
        ("{ server: '192.0.2.53' }", "needs server, keyName and key"),
        ("{ hook: true, algorithm: 'hmac-sha512' }", "the hook does not use"),
        ("{ hook: true, checkServers: [] }", "also set wait"),
        ("{ server: 'a b', keyName: 'acme', key: 'c2VjcmV0' }", "is not a name server"),
        ("{ server: '192.0.2.53', keyName: 'acme', key: 'hunter-2' }", "not Base64"),
    ]) func explainsMistakes(dns: String, expected: String) {
        var problem = ""
        do { _ = try load(dns) } catch { problem = "\(error)" }
        #expect(problem.contains(expected) && !problem.contains("hunter"), "\(problem)")
    }
}
