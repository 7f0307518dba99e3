import HTTP
import Model
import Testing

@testable import GatewayTestKit

@Suite struct CompressionFileTests {
    private static func policy(_ route: String, _ rest: String = "upstreams: [{ name: 'a', backends: [] }]") throws
        -> CompressionPolicy?
    {
        try RouteFile.read("{ path: '/', upstream: 'a', \(route) }", rest).routes[0].behavior.compression
    }

    @Test func theShortFormHasAllDefaults() throws {
        #expect(try Self.policy("") == nil)
        #expect(try Self.policy("compression: false") == nil)
        #expect(try Self.policy("compression: true") == CompressionPolicy())
        #expect(try Self.policy("compression: {}") == CompressionPolicy())
    }

    @Test func parsesAllSettings() throws {
        let policy = try Self.policy(
            """
            compression: { encodings: ['gzip', 'br'], types: ['Text/*', 'application/*+json'], minimumBytes: '4KB',
              levels: { gzip: 6 } }
            """)
        #expect(
            policy
                == CompressionPolicy(
                    encodings: [.gzip, .br], types: ["text/*", "application/*+json"], minimumBytes: 4000,
                    levels: CompressionPolicy.Levels(gzip: 6)))
    }

    @Test func routeCanOptOutOfDefault() throws {
        let rest = "routeDefaults: { compression: true }, upstreams: [{ name: 'a', backends: [] }]"
        #expect(try Self.policy("", rest) == CompressionPolicy())
        #expect(try Self.policy("compression: false", rest) == nil)
    }

    @Test(arguments: [
        "compression: { types: ['text'] }", "compression: { types: ['*/*'] }", "compression: { encodings: [] }",
        "compression: { encodings: ['deflate'] }", "compression: { levels: { br: 11 } }", "compression: 'gzip'",
    ])
    func rejectsInvalidSettings(text: String) {
        #expect(throws: (any Error).self) { try Self.policy(text) }
    }
}
