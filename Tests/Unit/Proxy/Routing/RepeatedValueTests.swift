import Model
import Proxy
import Testing

@testable import GatewayTestKit

/// A request is refused if another value of a repeated query parameter, header or cookie leads to stricter access rules.
@Suite struct RepeatedValueTests {
    private static let open = "{ path: '/', upstream: 'a' }"

    private static func protected(_ match: String, path: String = "/") -> String {
        "{ path: '\(path)', upstream: 'a', auth: ['key'], match: { \(match) } }"
    }

    /// Returns the index of the request's route, or nil if the request is refused.
    private func route(of target: String, _ headers: [String] = [], among routes: String...) throws -> Int? {
        let gateway = try RouteFile.read(routes.joined(separator: ","), RouteFile.upstreams)
        let request = try SyntheticRequest(method: "GET", url: "http://a.test\(target)", headers: headers)
        let match = try #require(StandaloneRouteMatcher(gateway.routes).find(request))
        return match.conflict == nil ? match.route : nil
    }

    @Test(
        arguments: [
            ("do=x&do=delete", nil), ("do=x&%64o=d%65lete&do=y", nil), ("do&do=delete", nil), ("do=delete&do=x", 1),
            ("do=delete&do=delete", 1), ("do=x&do=y", 0), ("do=x&a=delete&a=b", 0),
        ] as [(String, Int?)])
    func everyValueOfAParameterCounts(query: String, expected: Int?) throws {
        #expect(try route(of: "/?\(query)", among: Self.open, Self.protected("query: { do: 'delete' }")) == expected)
    }

    @Test(
        arguments: [
            (["X-Mode: a", "x-mode: admin"], nil), (["X-Mode: a", "X-Mode: b"], 0),
            (["X-Mode: admin", "X-Mode: a"], 1),
            (["Cookie: mode=a; mode=admin"], nil), (["Cookie: mode=a", "Cookie: mode=admin"], nil),
            (["Cookie: mode=a; mode=b"], 0),
        ] as [([String], Int?)])
    func everyValueOfAHeaderOrCookieCounts(headers: [String], expected: Int?) throws {
        let (header, cookie) = (
            Self.protected("headers: { 'X-Mode': 'admin' }"), Self.protected("cookies: { mode: 'admin' }")
        )
        #expect(try route(of: "/", headers, among: Self.open, header, cookie) == expected)
    }

    @Test(
        arguments: [("page=help&page=users", nil), ("page=help&page=help", 1), ("page=users&page=help", 0)]
            as [(String, Int?)])
    func exemptionMustHoldForEveryValue(query: String, expected: Int?) throws {
        let exemption = "{ path: '/', upstream: 'a', match: { query: { page: 'help' } } }"
        #expect(
            try route(of: "/?\(query)", among: "{ path: '/', upstream: 'a', auth: ['key'] }", exemption) == expected)
    }

    @Test func valuesCombineWithEachOtherAndWithSpellingsOfThePath() throws {
        let admin = Self.protected("query: { a: '1', b: '1' }", path: "/admin")
        #expect(try route(of: "/admin?a=0&a=1&b=1&b=0", among: Self.open, admin) == nil)
        #expect(try route(of: "/Admin?a=0&a=1&b=1", among: Self.open, admin) == nil)
        #expect(try route(of: "/admin?a=0&a=1&b=0", among: Self.open, admin) == 0)
        #expect(try route(of: "/shop?a=0&a=1&b=1", among: Self.open, admin) == 0)
    }

    @Test func firstValueChoosesAmongRoutesWithTheSameRules() throws {
        let beta = "{ path: '/', upstream: 'b', match: { query: { beta: '1' } } }"
        let admin = Self.protected("query: { do: 'delete' }", path: "/admin")
        #expect(try route(of: "/?beta=1&beta=0", among: Self.open, beta, admin) == 1)
        #expect(try route(of: "/?beta=0&beta=1", among: Self.open, beta, admin) == 0)
    }

    @Test(arguments: ["upstream: 'a', pathReadings: []", "respond: { body: 'a' }"])
    func routeWithoutReadingsIsNotChecked(settings: String) throws {
        let admin = Self.protected("query: { do: 'delete' }")
        #expect(try route(of: "/?do=x&do=delete", among: "{ path: '/', \(settings) }", admin) == 0)
    }

    @Test func backendDoesNotGetARefusedRequest() throws {
        let harness = try RouteHarness(
            file:
                "{ path: '/', upstream: 'main' }, { path: '/', match: { query: { do: 'delete' } }, respond: { status: 403 } }"
        )
        #expect(try harness.request("/?do=x&do=delete").status == 400)
        #expect(harness.backend.requests.isEmpty)
    }
}
