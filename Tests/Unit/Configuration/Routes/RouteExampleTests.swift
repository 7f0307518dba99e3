import Configuration
import Model
import Proxy
import Testing

@testable import GatewayTestKit

/// Tests that the examples in the configuration reference are valid as written.
@Suite struct RouteExampleTests {
    @Test func completeExampleIsValid() throws {
        let example = ConfigurationReference.example
        let gateway = try GatewayConfiguration.read(Array(example.utf8), file: "example")
        #expect(gateway.unreachableRouteWarnings == [] && gateway.evadedAccessRules.isEmpty)
        #expect(gateway.patternLikePathProblems(in: Array(example.utf8), file: "example") == [])
        #expect(ConfigurationReference.markdown.contains(example))
    }

    private static let fields: [SchemaFieldShape] = {
        guard case .object(let keys) = GatewayConfiguration.schema.shape,
            case .array(.object(let fields), _)? = keys.first(where: { $0.key == "routes" })?.shape
        else { return [] }
        return fields
    }()

    @Test(arguments: fields.map(\.key)) func eachKeyHasValidExample(key: String) throws {
        let example = try #require(Self.fields.first { $0.key == key }?.example)
        let proxying = key == "splitCookie" ? "split: [{ upstream: 'a' }, { upstream: 'beta' }]," : "upstream: 'a',"
        let action = ["upstream", "split", "redirect", "respond", "files"].contains(key) ? "" : proxying
        let path = (key == "path" ? "" : "path: '/',") + (key == "consumers" ? " auth: ['key']," : "")
        let names = ["a", "stable", "beta", "shadow"].map { "{ name: '\($0)', backends: [] }" }
        let route = "{ \(path) \(action) \(key): \(example) }"
        let limits = "rateLimits: [{ name: 'per-client', requests: 1 }]"
        let rest = "policies: [{ name: 'api' }], \(limits), upstreams: [\(names.joined(separator: ", "))]"
        let plain = try RouteFile.read("{ path: '/', upstream: 'a' }", rest)
        #expect(try RouteFile.read(route, rest).routes != plain.routes || key == "policies")
    }

    @Test(arguments: [
        ("{ path: '/', upstream: 'a', listeners: ['http'] }", "http redirects all requests"),
        ("{ path: '/', upstream: 'a', match: { methods: ['TRACE'] } }", "the gateway rejects TRACE with 501"),
        (
            "{ path: '/a', pathType: 'exact', upstream: 'a', match: { path: { regex: '/a/.+' } } }",
            "its path does not match /a/.+"
        ),
    ])
    func reportsUnreachableRoutes(route: String, reason: String) throws {
        let text = """
            { listeners: [{ name: "http", port: 80, redirectTo: "https" },
                { name: "https", port: 443, tls: { certificates: [{ certificate: "/c", key: "/k" }] } }],
              routes: [{ path: "/b", upstream: "a" }, \(route)], upstreams: [{ name: "a", backends: [] }] }
            """
        let lines = try GatewayConfiguration.read(Array(text.utf8), file: "g").unreachableRouteWarnings
        #expect(
            lines.count == 1 && lines[0].hasPrefix("routes[1] (") && lines[0].hasSuffix("gets no requests: \(reason)"))
    }
}
