import Configuration
import Model
import Testing

@Suite struct StickySessionSchemaTests {
    @Test(arguments: [("JSESSIONID", ["upstreams[0].sticky.cookie"]), ("backend", [])])
    func refusesTheNameOfAnApplicationsCookie(_ name: String, _ paths: [String]) throws {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "a" }],
              upstreams: [{ name: "a", backends: ["10.0.0.1:80"], sticky: { cookie: "\(name)" } }] }
            """
        let loaded = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .change)
        #expect(loaded.unsafeSettings.problems.map(\.path) == paths)
    }
}
