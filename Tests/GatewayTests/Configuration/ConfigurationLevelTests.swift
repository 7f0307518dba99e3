import Gateway
import Posix
import Testing

@Suite struct ConfigurationLevelTests {
    private static func text(_ more: String) -> [UInt8] {
        Array(
            """
            { listeners: [{ name: "web", port: 80 }], routes: [], upstreams: [], \(more) }
            """.utf8)
    }

    /// Older releases do not know the key, and would keep serving the previous configuration.
    @Test(
        arguments: [
            ("clients: { halfClose: \"allow\" }", "clients.halfClose"),
            ("clients: { limits: { headBytes: 65536 } }", "clients.limits.headBytes"),
            ("tracing: { via: true }", "tracing.via"),
        ])
    func aLaterKeyNeedsItsLevel(text: String, key: String) throws {
        let reading = try GatewayConfiguration.reading(Self.text(text), file: "g", of: .new)
        #expect(reading.need == FeatureLevelRequirement(level: .second, what: key))
    }

    @Test(
        arguments: [
            ("", "upstreams"),
            (
                "upstreams: [{ name: 'a', backends: [{ address: '10.0.0.1:80' }], sticky: {} }]",
                "upstreams[0].sticky.secret"
            ),
        ])
    func leavingOutAKeyThatWasRequiredNeedsItsLevel(text: String, key: String) throws {
        let file = Array("{ listeners: [{ name: 'web', port: 80 }], routes: [], \(text) }".utf8)
        let reading = try GatewayConfiguration.reading(file, file: "g", of: .new)
        #expect(reading.need == FeatureLevelRequirement(level: .second, what: key))
    }

    @Test func whatReleasedProgramsReadNeedsNothing() throws {
        let reading = try GatewayConfiguration.reading(
            Self.text("clients: { limits: { headBytes: 16384 } }"), file: "g", of: .new)
        #expect(reading.need == nil && reading.warnings.isEmpty)
    }
}
