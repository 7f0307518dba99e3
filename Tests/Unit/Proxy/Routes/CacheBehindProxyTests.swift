import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Caching behind a trusted proxy, whose headers tell the backend which URL the client requested and sometimes who the
/// client is.
@Suite struct CacheBehindProxyTests {
    private static func harness(keeping names: [String] = []) throws -> RouteHarness {
        try RouteHarness(
            RouteBehavior(requestHeaders: HeaderEdits(keep: names), cache: CachePolicy()),
            responding: "Cache-Control: max-age=60\r\nContent-Length: 2\r\n\r\nok")
    }

    private func isHit(_ response: TestSocket.Message) -> Bool { response["Cache-Status"]?.contains("hit") == true }

    @Test(arguments: [
        ("X-Forwarded-User", false), ("Remote-User", false), ("X-Consumer-Name", false), ("X-Forwarded-Unknown", false),
        ("X-Forwarded-Server", true), ("True-Client-IP", true), ("X-Forwarded-Port", true),
    ])
    func identityHeadersMakeARequestPrivate(name: String, isShared: Bool) throws {
        let harness = try Self.harness(keeping: [name])
        _ = try harness.request("/", fields: ["\(name): 1"])
        #expect(isHit(try harness.request("/", fields: ["\(name): 1"])) == isShared)
    }

    @Test(arguments: [true, false]) func originalURLJoinsTheKeyIfTheBackendGetsIt(isKept: Bool) throws {
        let harness = try Self.harness(keeping: isKept ? ["X-Original-URL"] : [])
        let hits = try ["/a", "/a", "/b"].map { isHit(try harness.request("/", fields: ["X-Original-URL: \($0)"])) }
        #expect(hits == [false, true, !isKept])
    }

    @Test func headersThatRepeatThePublicURLShareItsResponse() throws {
        let harness = try Self.harness()
        _ = try harness.request("/")
        let fields = [
            "X-Forwarded-For: 10.0.0.1", "X-Forwarded-Host: shop.test", "X-Forwarded-Proto: \(harness.gateway.scheme)",
        ]
        #expect(isHit(try harness.request("/", fields: fields)))
        #expect(!isHit(try harness.request("/", fields: fields + ["X-Forwarded-Host: other.test"])))
    }

    @Test func purgeAndInvalidationUseThePublicURL() throws {
        let harness = try Self.harness()
        let fields = ["X-Forwarded-Host: other.test"]
        func hits() throws -> [Bool] { try (0..<2).map { _ in isHit(try harness.request("/a", fields: fields)) } }
        #expect(try hits() == [false, true])
        _ = try harness.request("/a", method: "POST", body: "x")
        #expect(try hits() == [false, true])
        harness.gateway.pool.cache.purge(.path("/a", host: "shop.test"))
        #expect(try hits() == [false, true])
    }

    private func gatewayBehindForwarded(_ backend: TestBackend, _ behavior: RouteBehavior) throws -> TestGateway {
        let clients = ClientPolicy(
            proxies: TrustedProxies([IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!], field: .forwarded))
        var configuration = TestGateway.configuration([backend.address], clients: clients)
        configuration.routes[0].behavior = behavior
        return try TestGateway(configuration, pki: nil)
    }

    @Test(arguments: [
        ("for=10.0.0.1;proto=https", "https"), ("for=10.0.0.1;proto=http", "http"), ("Proto=\"HTTPS\"", "https"),
        ("for=10.0.0.1;proto=https, for=127.0.0.9;proto=http", "https"),
        ("for=_hidden;proto=https, for=127.0.0.9;proto=http", "https"),
        ("for=10.0.0.9;proto=https, for=10.0.0.1", "http"), ("proto=https;x=\", for=10.0.0.1", "http"),
    ])
    func takesSchemeFromTheClientsForwardedElement(field: String, scheme: String) throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gatewayBehindForwarded(
            backend, RouteBehavior(requestHeaders: HeaderEdits(set: [.line("X-Seen", "{scheme}")])))
        _ = try gateway.connect().get(fields: "Forwarded: \(field)\r\n")
        #expect(backend.requests.last?["X-Seen"] == scheme)
        #expect(backend.requests.last?["X-Forwarded-Proto"] == scheme)
    }

    @Test(arguments: [
        ("for=\"[2001:db8::1]:80\";host=a", true), ("for=10.0.0.2;host=a", true), ("for=10.0.0.1;host=b", false),
        ("for=\"x;host=b\";host=a", false),
    ])
    func onlyAddressesInForwardedAreLeftOutOfTheKey(field: String, isShared: Bool) throws {
        let backend = try TestBackend(named: "one")
        let gateway = try gatewayBehindForwarded(backend, RouteBehavior(cache: CachePolicy(lifetime: .seconds(60))))
        let client = try gateway.connect()
        _ = try client.get(fields: "Forwarded: for=10.0.0.1;host=a\r\n")
        #expect(isHit(try client.get(fields: "Forwarded: \(field)\r\n")) == isShared)
    }
}
