import Configuration
import Model
import Posix
import Testing

@Suite struct ConfigurationLevelTests {
    private static func text(_ extraKeys: String) -> [UInt8] {
        Array(
            """
            { listeners: [{ name: "web", port: 80 }], routes: [], upstreams: [], \(extraKeys) }
            """.utf8)
    }

    /// Older releases do not know the key, and would keep serving the previous configuration.
    @Test(
        arguments: [
            ("clients: { halfClose: \"allow\" }", "clients.halfClose"),
            ("clients: { limits: { headBytes: 65536 } }", "clients.limits.headBytes"),
            ("tracing: { via: true }", "tracing.via"),
        ])
    func newerKeyRequiresItsFeatureLevel(text: String, key: String) throws {
        let loaded = try GatewayConfiguration.load(Self.text(text), file: "g", as: .new)
        #expect(loaded.levelRequirement == FeatureLevelRequirement(level: .second, feature: key))
    }

    @Test(
        arguments: [
            ("", "upstreams"),
            (
                "upstreams: [{ name: 'a', backends: [{ address: '10.0.0.1:80' }], sticky: {} }]",
                "upstreams[0].sticky.secret"
            ),
        ])
    func omittingFormerlyRequiredKeyRequiresFeatureLevel(text: String, key: String) throws {
        let file = Array("{ listeners: [{ name: 'web', port: 80 }], routes: [], \(text) }".utf8)
        let loaded = try GatewayConfiguration.load(file, file: "g", as: .new)
        #expect(loaded.levelRequirement == FeatureLevelRequirement(level: .second, feature: key))
    }

    @Test func releasedKeysRequireNoFeatureLevel() throws {
        let loaded = try GatewayConfiguration.load(
            Self.text("clients: { limits: { headBytes: 16384 } }"), file: "g", as: .new)
        #expect(loaded.levelRequirement == nil && loaded.warnings.isEmpty)
    }
}
