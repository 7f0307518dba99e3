import Configuration
import Model
import Posix
import Testing

@Suite struct HTTP2SettingsSchemaTests {
    private static func read(limits: String = "", upstream: String = "") throws -> GatewayConfiguration {
        let text =
            "{listeners: [{name: 'web', port: 80}], routes: [], clients: {limits: {\(limits)}}, "
            + "upstreams: [{name: 'app', backends: ['10.0.0.1:80'], protocol: 'http2', http2: {\(upstream)}}]}"
        return try GatewayConfiguration.read(Array(text.utf8), file: "g.json5")
    }

    @Test func readsEveryKey() throws {
        let configuration = try Self.read(
            limits: "streamsPerConnection: 1000, streamWindowBytes: '4MiB'",
            upstream: "streamsPerConnection: 8, streamWindowBytes: '1MiB', pingInterval: '5m', pingTimeout: '20s'")
        #expect(
            configuration.clients.limits.http2 == HTTP2Limits(streamsPerConnection: 1000, streamWindowBytes: 4 << 20))
        let expected = BackendHTTP2Settings(
            streamsPerConnection: 8, streamWindowBytes: 1 << 20, pingInterval: .seconds(300), pingTimeout: .seconds(20))
        #expect(configuration.upstreams[0].http2 == expected)
    }

    @Test(arguments: ["streamsPerConnection: 0", "streamsPerConnection: 4097", "streamWindowBytes: '5MiB'"])
    func refusesWhatNoBufferHolds(setting: String) {
        #expect(throws: ConfigurationProblems.self) { try Self.read(limits: setting) }
        #expect(throws: ConfigurationProblems.self) { try Self.read(upstream: setting) }
    }
}
