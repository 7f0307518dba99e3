import Configuration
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
                == CachePolicy(objectBytes: 2_000_000, lifetime: .seconds(300), key: key, ignoreCookies: .all))
    }

    @Test(arguments: [
        ("heuristicLifetime: '1h'", CachePolicy(heuristicLifetime: .seconds(3600))),
        ("staleIfError: '1m'", CachePolicy(staleIfError: .seconds(60))),
        ("ignoreSetCookie: true", CachePolicy(ignoreSetCookie: true)),
        ("ignoreCookies: ['_ga*', 'a']", CachePolicy(ignoreCookies: .named(["_ga*", "a"]))),
        ("key: { ignoreQuery: ['utm_*'] }", CachePolicy(key: CachePolicy.Key(ignoreQuery: ["utm_*"]))),
        ("ignoreCookies: true", CachePolicy(ignoreCookies: .all)),
    ])
    func readsEachSetting(setting: String, policy: CachePolicy) throws {
        let text = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ path: '/', upstream: 'a', cache: { \(setting) } }],
              upstreams: [{ name: 'a', backends: ['10.0.0.1:80'] }] }
            """
        let loaded = try GatewayConfiguration.load(Array(text.utf8), file: "g", as: .new)
        #expect(loaded.value.routes[0].behavior.cache == policy)
    }

    @Test(arguments: [
        "cache: { ignoreCookies: ['*'] }", "cache: { ignoreCookies: ['a=b'] }", "cache: { ignoreCookies: 'a' }",
        "cache: { key: { query: false, ignoreQuery: ['a'] } }", "cache: 'yes'", "cache: { objectBytes: 0 }",
        "cache: { key: { headers: ['a b'] } }",
    ])
    func rejectsInvalidSettings(text: String) {
        #expect(throws: (any Error).self) { try Self.policy(text) }
    }
}
