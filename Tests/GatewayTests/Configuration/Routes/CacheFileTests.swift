import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct CacheFileTests {
    private static func policy(_ route: String) throws -> CachePolicy? {
        try RouteFile.read(
            "{ path: '/', upstream: 'a', \(route) }", "upstreams: [{ name: 'a', backends: [] }]"
        ).routes[0].behavior.cache
    }

    @Test func parsesAllSettings() throws {
        #expect(try Self.policy("") == nil && Self.policy("cache: false") == nil)
        #expect(try Self.policy("cache: true") == CachePolicy())
        #expect(try Self.policy("cache: { askOtherNodes: false }") == CachePolicy(allowsPeerFetch: false))
        let text =
            "cache: { objectBytes: '2MB', lifetime: '5m', key: { query: false, headers: ['X-A'] }, ignoreCookies: true }"
        let key = CachePolicy.Key(query: false, headers: ["X-A"])
        #expect(
            try Self.policy(text)
                == CachePolicy(objectBytes: 2_000_000, lifetime: .seconds(300), key: key, ignoreCookies: true))
    }

    @Test(arguments: ["cache: 'yes'", "cache: { objectBytes: 0 }", "cache: { key: { headers: ['a b'] } }"])
    func rejectsInvalidSettings(text: String) {
        #expect(throws: (any Error).self) { try Self.policy(text) }
    }
}
