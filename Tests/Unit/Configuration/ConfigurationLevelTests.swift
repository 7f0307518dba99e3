import Configuration
import Model
import Posix
import Testing

@Suite struct ConfigurationLevelTests {
    private func requirement(ofRoute keys: String) throws -> FeatureLevelRequirement? {
        let text = "{ listeners: [{ name: 'web', port: 80 }], routes: [{ path: '/', \(keys) }] }"
        return try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new).levelRequirement
    }

    /// The previous release rejects these files, and would keep serving the configuration that it has.
    @Test(arguments: [
        ("files: { root: '/srv', sendPHPSources: true }", "routes[0].files.sendPHPSources"),
        ("upstream: '10.0.0.1:80', requestHeaders: { keep: ['X-Consumer-Id'] }", "routes[0].requestHeaders.keep[0]"),
    ])
    func aNewKeyOrValueRequiresItsLevel(keys: String, path: String) throws {
        #expect(try requirement(ofRoute: keys) == FeatureLevelRequirement(level: .sixth, feature: path))
    }

    @Test(arguments: [
        "files: { root: '/srv', ignoreHtaccess: true }",
        "upstream: 'unix:/run/app.sock', requestHeaders: { keep: 'X-Tenant' }, timeouts: { upload: '1.5s' }",
    ])
    func whatThePreviousReleaseReadsRequiresNoLevel(keys: String) throws {
        #expect(try requirement(ofRoute: keys) == nil)
    }
}
