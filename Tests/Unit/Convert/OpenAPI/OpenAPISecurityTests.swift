import Configuration
import Convert
import Model
import Testing

struct OpenAPISecurityTests {
    private func convert(_ security: String, _ configure: (inout OpenAPIOptions) -> Void = { _ in }) throws
        -> ConvertedAPI
    {
        try ConvertedAPI(paths: "/a: { get: { security: \(security) } }", configure: configure)
    }

    @Test(arguments: [
        ("[]", "open"), ("[{}]", "open"), ("[{ jwt: [] }, {}]", "open"),
        ("[{ password: [] }]", "basic local-group:api"), ("[{ linked: [] }]", "basic local-group:api"),
        ("[{ bearer: [] }]", "key local-group:api"), ("[{ header: [] }]", "api-header local-group:api"),
        ("[{ jwt: [] }]", "api-jwt"), ("[{ oidc: [read] }]", "api-oidc api-oidc/group:read"),
        ("[{ oauth: [a] }, { oauth: [b] }]", "api-oauth api-oauth/group:a api-oauth/group:b"),
        ("[{ oauth: [a] }, { header: [] }]", "api-oauth api-header api-oauth/group:a local-group:api"),
        ("[{ oauth: [a] }, { oauth: [] }]", "api-oauth"), ("[{ oauth: [a] }, { jwt: [] }]", "api-jwt"),
        ("[{ password: [] }, { jwt: [] }]", "basic api-jwt"), ("[{ query: [] }, { jwt: [] }]", "api-jwt"),
    ])
    func carriesOver(security: String, expected: String) throws {
        let api = try convert(security)
        #expect(try api.outcome("GET", "/a") == expected)
        #expect(api.conversion.isComplete)
    }

    @Test(arguments: [
        ("query: []", "not in a header"), ("cookie: []", "not in a header"), ("digest: []", "other than basic"),
        ("certificate: []", "client certificate"), ("missing: []", "not defined"), ("hostHeader: []", "cannot carry"),
        ("header: [], jwt: []", "needed together"), ("oauth: [a, b]", "several scopes"), ("header: [admin]", "roles"),
    ])
    func refusesWhatItCannotCheck(requirement: String, note: String) throws {
        let api = try convert("[{ \(requirement) }]")
        #expect(try api.outcome("GET", "/a") == "403")
        #expect(!api.conversion.isComplete && api.notes.contains(note))
    }

    @Test func followsTheUsersDecisions() throws {
        func outcome(_ security: String, _ configure: (inout OpenAPIOptions) -> Void) throws -> String {
            try convert(security, configure).outcome("GET", "/a")
        }
        #expect(try outcome("[{ query: [] }]") { $0.backendSchemes = ["query"] } == "open")
        #expect(try outcome("[{ query: [], jwt: [] }]") { $0.backendSchemes = ["query"] } == "api-jwt")
        #expect(try outcome("[{ jwt: [] }]") { $0.backendSchemes = ["query"] } == "api-jwt")
        #expect(try outcome("[{ oauth: [a, b] }]") { $0.backendChecksScopes = true } == "api-oauth")
        #expect(try outcome("[{ cookie: [a] }]") { $0.authMethods = ["cookie": "sso"] } == "sso sso/group:a")
        #expect(try outcome("[{ query: [] }]") { $0.authMethods = ["query": "key"] } == "key local-group:api")
        #expect(throws: SourceError.self) { try outcome("[{ query: [] }]") { $0.backendSchemes = ["qeury"] } }
    }

    @Test func inheritsTheDocumentsSecurity() throws {
        let api = try ConvertedAPI(
            "security: [{ jwt: [] }]\npaths: { /a: { get: {}, put: { security: [] }, post: { security: [{ oidc: [] }] } } }"
        )
        #expect(try ["GET", "PUT", "POST"].map { try api.outcome($0, "/a") } == ["api-jwt", "open", "api-oidc"])
    }

    @Test func isValidOnlyOnceTheMainFileHasItsKeys() throws {
        let api = try ConvertedAPI(
            """
            info: { title: "Pet Store!" }
            security: []
            servers: [{ url: "https://a.example/v1" }]
            paths:
              /a: { get: { security: [{ oauth: [read] }, { header: [] }] }, put: { security: [] }, post: {} }
            """)
        func assemble(_ keys: String) throws -> AssembledConfiguration {
            let main = """
                { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "192.0.2.2:80" }],
                  routeDefaults: { auth: ["basic"] }, \(keys) }
                """
            return try AssembledConfiguration([
                ConfigurationFile(source: main, displayName: "main"),
                ConfigurationFile(name: "pet-store", source: api.conversion.gatewayFile, displayName: "part"),
            ])
        }
        #expect(try assemble("").failures["pet-store"]?.description.contains("pet-store-oauth") == true)
        let keys = api.conversion.mainFileKeys.joined(separator: "\n").replacing("HOST:PORT", with: "192.0.2.1:80")
        #expect(throws: ConfigurationProblems.self) { try assemble(keys) }
        let grant = #"parts: [{ name: "pet-store", hosts: ["a.example"], paths: ["/v1"], upstreams: ["pet-store"] }]"#
        let assembled = try assemble(keys.replacing("ISSUER_URL", with: "https://id.example") + grant)
        let part = try #require(assembled.parts["pet-store"], "\(assembled.failures)").loaded
        #expect(part.warnings.isEmpty)
        #expect(part.value.routes.prefix(3).map(\.behavior.auth.count) == [2, 0, 1])
    }

    @Test(arguments: [
        "", "routeDefaults: { SETTINGS }, policies: [{ name: 'p' }]", "policies: [{ name: 'p', SETTINGS }]",
    ])
    func keepsAnOpenOperationOpenWhateverItInherits(keys: String) throws {
        let api = try ConvertedAPI(paths: "/a: { get: { security: [] }, put: { security: [{ query: [] }] }, post: {} }")
        {
            ($0.upstream, $0.policies, $0.forwardsPreflights) = ("192.0.2.1:80", keys.isEmpty ? [] : ["p"], true)
        }
        let settings = "auth: ['key'], consumers: ['group:staff'], rateLimits: ['each', 'plan']"
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [],
              rateLimits: [{ name: 'each', requests: 5, per: '1s', by: 'consumer' },
                { name: 'plan', requests: 5, per: '1s', consumers: ['group:staff'] }],
              \(keys.replacing("SETTINGS", with: settings)) }
            """
        let assembled = try AssembledConfiguration([
            ConfigurationFile(source: main, displayName: "main"),
            ConfigurationFile(name: "api", source: api.conversion.gatewayFile, displayName: "part"),
        ])
        let part = try #require(assembled.parts["api"], "\(assembled.failures)").loaded
        #expect(part.warnings.isEmpty && part.unsafeSettings.isEmpty)
        let consumers = ["GET", "OPTIONS", "POST"].map { method in
            part.value.routes.first { $0.match.methods == [method] }?.behavior.consumers
        }
        #expect(consumers == [[], [], keys.isEmpty ? [] : ["group:staff"]])
    }

    @Test func keepsTheDocumentsTextAsText() throws {
        let text = #"x\n}, { path: \"/\" } */ \u2028 ${HOME} ${secret:a} {host} \e[2J"#
        let api = try ConvertedAPI(
            """
            info: { title: "\(text)" }
            paths:
              /a:
                get: { operationId: "\(text)", summary: "\(text)", security: [{ oauth: ["${secret:a}${HOME}\\""] }] }
                put: { security: [{ "\(text)": [] }] }
            """
        ) { $0.name = "api" }
        let output = Array(api.conversion.gatewayFile.utf8)
        #expect(try EnvironmentExpander.resolve(output, file: "") { _ in "expanded" } == output)
        #expect(output.allSatisfy { $0 == 0x0a || 0x20..<0x7f ~= $0 } && !api.notes.contains("\u{1b}"))
        #expect(api.routes.count == 4)
        #expect(try api.outcome("GET", "/a") == "api-oauth api-oauth/group:${secret:a}${HOME}\"")
    }
}
