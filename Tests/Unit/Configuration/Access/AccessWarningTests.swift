import Configuration
import Model
import Posix
import Testing

@Suite struct AccessWarningTests {
    private func load(_ route: String) throws -> LoadedConfiguration<GatewayConfiguration> {
        let text = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ host: 'a', respond: {}, \(route) }],
              authProviders: [{ name: 'id', type: 'jwt', issuer: 'https://id.test', audiences: ['a'], groupsClaim: 'g' }] }
            """
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
    }

    @Test(arguments: [
        ("auth: ['id'], consumers: ['di/group:ops']", "matches nobody"),
        ("auth: ['id'], consumers: ['local-group:ops']", "matches nobody"),
        (#"match: { path: { regex: '/[\\.-9]' } }"#, "makes a range"), (#"path: '/{id:[\\.-9]}'"#, "makes a range"),
    ])
    func warns(route: String, warning: String) throws {
        #expect(try load(route).warnings.contains { $0.description.contains(warning) })
    }

    @Test(arguments: [
        "auth: ['basic', 'key'], consumers: ['group:ops']",
        "auth: ['id', 'key'], consumers: ['id/group:a/b', 'local-group:a']",
        #"match: { path: { regex: '/[.-9][\\.-]' } }"#,
    ])
    func acceptsWhatIsUnambiguous(route: String) throws { #expect(try load(route).warnings == []) }

    @Test func refusesAGroupThatSeveralPartiesCanJoin() {
        let error = #expect(throws: ConfigurationProblems.self) {
            try load("auth: ['id', 'key'], consumers: ['group:ops']")
        }
        #expect(error?.problems.map(\.hint) == [#"write "id/group:ops" or "local-group:ops""#])
    }

    @Test(arguments: ["id/group:ops", "local-group:ops"]) func acceptsQualifiedGroups(entry: String) throws {
        #expect(throws: Never.self) { try load("auth: ['id', 'key'], consumers: ['\(entry)']") }
    }
}
