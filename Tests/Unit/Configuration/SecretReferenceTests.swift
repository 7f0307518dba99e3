import Configuration
import Model
import Posix
import TLS
import Testing

@Suite struct SecretReferenceTests {
    /// Reads a gateway file as `config apply` does, with environment variables expanded first.
    private func load(
        _ route: String, listener: String = "", sticky: String = "false",
        as origin: LoadedConfiguration<GatewayConfiguration>.Origin = .new
    ) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: "web", port: 80, \(listener) }], routes: [{ path: "/", upstream: "a", \(route) }],
              upstreams: [{ name: "a", backends: ["10.0.0.1:80"], sticky: \(sticky) }] }
            """
        let bytes = try EnvironmentExpander.resolve(Array(text.utf8), file: "f") { $0 == "V" ? "${secret:v}" : nil }
        return try GatewayConfiguration.load(bytes, file: "f", as: origin)
    }

    private func header(_ value: String) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        try load("requestHeaders: { set: { A: \"\(value)\" } }")
    }

    private func parts(of configuration: GatewayConfiguration) -> [Template.Part]? {
        configuration.routes[0].behavior.requestHeaders.set.first?.value.parts
    }

    private func resolved(_ configuration: GatewayConfiguration, _ value: String?) -> (
        GatewayConfiguration, SecretResolver
    ) {
        var (configuration, resolver) = (configuration, SecretResolver { _ in value })
        configuration.resolveSecrets(with: &resolver)
        return (configuration, resolver)
    }

    @Test func headerCombinesTextPlaceholdersAndSecrets() throws {
        let loaded = try header(#"Bearer \"${secret:a-1}\" {host}"#)
        #expect(loaded.secretReferences.map(\.path) == ["routes[0].requestHeaders.set.A"])
        let expected: [Template.Part] = [.text("Bearer \"{path}\" "), .variable(.host)]
        #expect(parts(of: resolved(loaded.value, "{path}").0) == expected, "a value is never a placeholder")
    }

    @Test(arguments: ["$${secret:v}", #"\${secret:v}"#, "${V}", #"\x24{secret:v}"#])
    func escapedReferenceIsLiteralText(_ value: String) throws {
        let loaded = try header(value)
        #expect(parts(of: loaded.value) == [.text("${secret:v}")] && loaded.secretReferences.isEmpty)
    }

    @Test func variableNamedSecretKeepsItsDefault() throws {
        #expect(parts(of: try header("${secret:-none}").value) == [.text("none")])
    }

    @Test(arguments: [nil, "a\r\nX-Admin: 1", "caf\u{e9}", " a", String(repeating: "a", count: 4096)])
    func routeWithoutAUsableValueSendsNoRequest(_ value: String?) throws {
        let (configuration, resolver) = resolved(try header("${secret:a}${secret:a}").value, value)
        #expect(configuration.routes[0].action == .respond(FixedRouteResponse(status: 503)))
        #expect(resolver.failures.keys.sorted() == ["a"])
    }

    @Test func stickySecretKeepsItsLengthRule() throws {
        let configuration = try load("", sticky: #"{ secret: "${secret:a}" }"#).value
        #expect(
            resolved(configuration, "sixteen letters or more").0.upstreams[0].sticky?.secret
                == "sixteen letters or more")
        #expect(resolved(configuration, "short").1.failures["a"] == .unsuitable("its setting needs 16 to 128 bytes"))
    }

    @Test func otherSettingsRefuseSecretsUnlessAlreadyStored() throws {
        let route = #"responseHeaders: { set: { A: "${secret:a}" } }"#
        let error = #expect(throws: ConfigurationProblems.self) { try load(route) }
        #expect(error?.problems.map(\.message) == ["this setting cannot use a secret"])
        #expect(try load(route, as: .stored).warnings.contains { $0.message == "this setting cannot use a secret" })
        #expect(throws: ConfigurationProblems.self) { try header("${secret:no name}") }
    }

    @Test func listenerKeepsTheOrderOfFilesAndStoredCertificates() throws {
        let loaded = try load("", listener: #"tls: { certificates: ["b", { certificate: "/c", key: "/k" }, "a"] }"#)
        let tls = try #require(loaded.value.listeners[0].tls)
        #expect(tls.storedCertificates == [.init(name: "b", position: 0), .init(name: "a", position: 2)])
        #expect(tls.settings.certificates.count == 1)
    }

    /// The expander and the schema scan the same text separately, and must agree on what a reference is.
    @Test func randomStringsKeepTheirTextAroundReferences() throws {
        let pieces = ["$", "${secret:a}", "$${secret:b}", "\\\\", "\\$", "\\\"", "}", "secret:", "x", "${V}"]
        var random = RandomSource(seed: 1)
        var accepted = 0
        for _ in 0..<300 {
            let value = (0...random.below(6)).map { _ in pieces[Int(random.below(UInt32(pieces.count)))] }.joined()
            guard let loaded = try? header(value) else { continue }
            accepted += 1
            #expect(loaded.value.secretNames.isSubset(of: ["a", "b"]), "a variable is never a reference: \(value)")
            let expanded = try EnvironmentExpander.resolve(Array("\"\(value)\"".utf8), file: "f") { _ in "${secret:v}" }
            let text = parts(of: loaded.value)?.map { part in
                if case .secret(let name) = part {
                    SecretText.reference(to: name)
                } else {
                    Template(parts: [part]).texts.joined()
                }
            }
            guard case .string(let expected) = try JSON5Parser.parse(expanded).content else { continue }
            #expect(text?.joined() == expected, "\(value)")
        }
        #expect(accepted > 200)
    }
}
