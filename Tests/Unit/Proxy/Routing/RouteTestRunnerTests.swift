import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct RouteTestRunnerTests {
    private static let main = """
        { listeners: [{ name: "http", port: 80 }, { name: "plain", port: 81, redirectTo: "https" },
            { name: "https", port: 443, tls: { certificates: [{ certificate: "/c", key: "/k" }],
              clientCertificates: { authority: "/ca", mode: "optional" } } }],
          authProviders: [
            { name: "id", type: "jwt", issuer: "https://id.test", audiences: ["api"], groupsClaim: "groups",
              claims: { scope: ["read"] }, claimHeaders: { "X-Mail": "mail" } },
            { name: "sso", type: "forward", upstream: "b", path: "/auth", signIn: "/start", copyHeaders: ["X-User"] }],
          policies: [{ name: "staff", auth: ["key"], consumers: ["group:staff"] }],
          parts: [{ name: "shop", hosts: ["shop.test"], backends: ["10.0.0.0/8"], requiredPolicies: ["staff"] }],
          routes: [
            { name: "open", host: "a.test", path: "/open", upstream: "a", rewrite: "/v2",
              requestHeaders: { remove: ["X-Debug"] }, responseHeaders: { set: { "X-Env": "prod" }, remove: ["Server"] } },
            { name: "header", host: "s.test", match: { headers: { "X-K": "Key ${secret:s1}" } }, upstream: "a" },
            { name: "query", host: "s.test", match: { query: { k: "${secret:s1}" } }, upstream: "a" },
            { name: "cookie", host: "s.test", match: { cookies: { k: "${secret:s1}" } }, upstream: "a" },
            { name: "demo", host: "s.test", match: { headers: { "X-K": "demo" } }, upstream: "a" },
            { name: "rest", host: "s.test", upstream: "b", requestHeaders: { set: { "X-B": "${secret:s2}" } } },
            { host: "a.test", path: "/named", upstream: "named" },
            { host: "a.test", path: "/old", redirect: { to: "/open{rest}" } },
            { host: "a.test", path: "/key", upstream: "a", auth: ["key"], consumers: ["acme"] },
            { host: "a.test", path: "/mixed", upstream: "a", auth: ["id", "key"], consumers: ["id/group:ops"] },
            { host: "a.test", path: "/sso", upstream: "a", auth: ["sso"] },
            { host: "a.test", path: "/cert", upstream: "a", clientSubjects: ["OU=ops"] },
            { host: "a.test", path: "/split", split: [{ upstream: "a", weight: 1 }, { upstream: "b", weight: 999 }] },
          ],
          upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }, { name: "b", backends: ["10.0.0.2:80"] },
            { name: "named", backends: ["app.internal:80"] }] }
        """
    private static let part = """
        { routes: [{ name: "cart", host: "shop.test", path: "/", upstream: "app" }],
          upstreams: [{ name: "app", backends: ["10.0.0.3:80"] }] }
        """

    private func failures(_ request: String, _ expect: String) throws -> [String] {
        let assembled = try AssembledConfiguration(ConfigurationFile.stored(["main": Self.main, "shop": Self.part]))
        let text = "{ cases: [{ request: { \(request) }, expect: { \(expect) } }] }"
        return RouteTestRunner(assembled.merged).run(try RouteTestCase.read(Array(text.utf8), file: "t")[0]).failures
    }

    @Test(arguments: [
        ("url: 'http://a.test/open/7?x'", "route: 'open', status: null, upstream: 'a', path: '/v2/7?x'"),
        (
            "url: 'http://a.test/open', headers: { 'X-Debug': '1' }",
            "requestHeaders: { 'x-debug': null, Host: 'a.test' }"
        ),
        ("url: 'http://a.test/open'", "responseHeaders: { 'X-Env': 'prod', Server: null }"),
        ("url: 'http://a.test/named'", "path: '/named'"),
        ("url: 'http://a.test/old/1'", "status: 307, upstream: null, responseHeaders: { Location: '/open/1' }"),
        ("url: 'http://a.test:81/x'", "status: 308, responseHeaders: { Location: 'https://a.test/x' }"),
        ("url: 'http://b.test/'", "route: null"),
        ("url: 'http://s.test/', headers: { 'X-K': 'Key ${secret:s1}' }", "route: 'header'"),
        ("url: 'http://s.test/?k=${secret:s1}'", "route: 'query'"),
        ("url: 'http://s.test/', headers: { Cookie: 'a=1; k=${secret:s1}' }", "route: 'cookie'"),
        ("url: 'http://s.test/', headers: { 'X-K': 'demo' }", "route: 'demo'"),
        ("url: 'http://s.test/', headers: { 'X-K': '${secret:wrong}' }", "route: 'rest'"),
        ("url: 'http://s.test/'", "requestHeaders: { 'X-B': '${secret:s2}' }"),
        ("url: 'http://a.test/open?k=1', headers: { 'X-K': '1' }", "route: 'open'"),
        ("url: 'http://a.test/a%00'", "status: 400, route: null, upstream: null"),
        ("url: 'http://a.test/open', method: 'TRACE'", "status: 501"),
        ("url: 'http://a.test/key', headers: { apikey: 'any' }", "status: 401"),
        ("url: 'http://a.test/key', consumer: 'acme'", "requestHeaders: { 'X-Consumer-Name': 'acme' }"),
        ("url: 'http://a.test/key', consumer: 'other'", "status: 403"),
        ("url: 'http://a.test/mixed', consumer: 'acme', groups: ['ops']", "status: 403"),
        (
            "url: 'http://a.test/mixed', groups: ['ops'], claims: { sub: 'anna', scope: 'read write', mail: 'a@b' }",
            "requestHeaders: { 'X-Consumer-Name': 'id/anna', 'X-Mail': 'a@b' }"
        ),
        ("url: 'http://a.test/mixed', consumer: 'id/anna', groups: ['ops']", "status: 403"),
        ("url: 'http://a.test/mixed', claims: { scope: 'read', groups: ['ops'], aud: 'other' }", "status: 401"),
        ("url: 'http://a.test/sso'", "status: 401"),
        ("url: 'http://a.test/sso', headers: { Accept: 'text/html' }", "responseHeaders: { Location: '/start' }"),
        ("url: 'http://a.test/sso', consumer: 'sso/anna'", "requestHeaders: { 'X-User': 'anna' }"),
        ("url: 'https://a.test/cert'", "status: 403"),
        ("url: 'https://a.test/cert', certificate: 'CN=anna, OU=dev'", "status: 403"),
        ("url: 'https://a.test/cert', certificate: 'CN=anna, OU=ops'", "upstream: 'a'"),
        ("url: 'http://a.test/cert', certificate: 'OU=ops'", "status: 403"),
        ("url: 'http://a.test/split'", "upstream: ['b', 'a']"),
        ("url: 'http://a.test/split', client: '192.0.2.1'", "upstream: 'b'"),
        ("url: 'http://shop.test/', groups: ['staff']", "route: 'shop/cart', upstream: 'shop/app'"),
        ("url: 'http://shop.test/', consumer: 'acme'", "status: 403"),
    ])
    func passes(request: String, expect: String) throws {
        #expect(try failures(request, expect) == [])
    }

    @Test(arguments: [
        ("url: 'http://a.test/open'", "route: 'opne'", "which does not exist, but the route is \"open\""),
        ("url: 'http://a.test/open'", "upstream: 'b'", "goes to the upstream \"a\""),
        ("url: 'http://a.test/open'", "upstream: null", "expected no upstream"),
        ("url: 'http://a.test/open'", "route: null", "expected no route"),
        ("url: 'http://a.test/open'", "status: 200", "expect status: null"),
        ("url: 'http://a.test/open/7?x'", "path: '/v2/7'", "it gets \"/v2/7?x\""),
        ("url: 'http://a.test/open'", "requestHeaders: { Host: null }", "it gets \"Host: a.test\""),
        ("url: 'http://a.test/open'", "requestHeaders: { 'X-Request-Id': null }", "only a running gateway"),
        ("url: 'http://a.test/open'", "responseHeaders: { 'X-Env': 'test' }", "it gets \"X-Env: prod\""),
        ("url: 'http://a.test/open'", "responseHeaders: { 'X-Powered-By': null }", "the backend decides"),
        ("url: 'http://a.test/key'", "responseHeaders: { 'WWW-Authenticate': null }", "only a running gateway"),
        ("url: 'http://a.test/key'", "requestHeaders: { 'X-Debug': null }", "responds with 401"),
        ("url: 'http://a.test/key'", "status: null", "responds with 401"),
        ("url: 'http://a.test:81/open'", "route: null", "308"),
        ("url: 'http://a.test:82/open'", "route: 'open'", "has port 82"),
        ("url: 'http://a.test/split'", "upstream: 'b'", "list them all"),
        ("url: 'http://a.test/open', consumer: 'acme'", "upstream: 'a'", "the route has no auth"),
        ("url: 'http://a.test/key', consumer: 'id/anna'", "status: 401", "none of the route's auth methods"),
        ("url: 'http://a.test/key', consumer: 'group:ops'", "status: 403", "is not the name of a consumer"),
        ("url: 'http://a.test/mixed', groups: ['ops']", "status: 401", "more than one"),
        ("url: 'http://a.test/mixed', consumer: 'id/a', claims: { sub: 'b' }", "status: 401", "differ"),
        ("url: 'http://a.test/sso', groups: ['ops']", "status: 401", "has no groupsHeader"),
        ("url: 'http://a.test/%zz'", "upstream: null", "would reject"),
        ("url: 'http://a.test/%zz'", "status: 404", "responds with 400"),
        ("url: 'http://S.test.:80/', headers: { 'x-k': 'Key real' }", "route: 'rest'", "send \"Key ${secret:s1}\""),
        ("url: 'http://s.test/?%6b=real'", "route: 'rest'", "the query parameter k with a secret"),
        ("url: 'http://s.test/', headers: { Cookie: 'k=real' }", "route: 'rest'", "the cookie k with a secret"),
        ("url: 'http://s.test/'", "requestHeaders: { 'X-B': '' }", "it gets \"X-B: ${secret:s2}\""),
        ("url: 'http://a.test:82/%zz'", "status: 400", "has port 82"),
    ])
    func fails(request: String, expect: String, failure: String) throws {
        let found = try failures(request, expect)
        #expect(found.count == 1 && found.first?.contains(failure) == true, "\(found)")
    }

    @Test(arguments: [(900, 100_000, "null"), (1100, 1, "414"), (1, 140_000, "431")])
    func appliesTheConfiguredLimitsOfAHead(pathBytes: Int, headerBytes: Int, status: String) throws {
        let file = """
            { listeners: [{ name: "http", port: 80 }], routes: [{ path: "/", upstream: "10.0.0.1:80" }],
              clients: { limits: { requestLineBytes: 1024, headBytes: 131072 } } }
            """
        let (path, value) = (String(repeating: "a", count: pathBytes), String(repeating: "b", count: headerBytes))
        let text = """
            { cases: [{ request: { url: "http://a.test/\(path)", headers: { A: "\(value)" } }, expect: { status: \(status) } }] }
            """
        let runner = RouteTestRunner(try GatewayConfiguration.read(Array(file.utf8), file: "g"))
        #expect(runner.run(try RouteTestCase.read(Array(text.utf8), file: "t")[0]).failures == [])
    }

    /// Writes what a real worker does as a case, which must then pass.
    @Test(arguments: [
        ("/app/1", "ops", "read"), ("/app/1", "dev", "read"), ("/app/1", "ops", "write"), ("/moved/1", "ops", "read"),
    ])
    func agreesWithAWorkerThatGetsARealToken(path: String, group: String, scope: String) throws {
        let backend = try TestBackend(named: "one")
        let file = """
            { listeners: [{ name: "http", port: 80 }], upstreams: [{ name: "a", backends: ["\(backend.address)"] }],
              authProviders: [{ name: "id", type: "jwt", keys: '\(TestIssuer().keys)', algorithms: ["HS256"],
                groupsClaim: "groups", claims: { scope: ["read"] } }],
              routeDefaults: { auth: ["id"], consumers: ["id/group:ops"], securityHeaders: true,
                cors: { origins: ["https://shop.test"] }, responseHeaders: { set: { "X-Who": "at {path}" } } },
              routes: [{ path: "/app", upstream: "a", rewrite: "/v2" }, { path: "/moved", redirect: { to: "/app{rest}" } }] }
            """
        let configuration = try GatewayConfiguration.read(Array(file.utf8), file: "g")
        let gateway = try TestGateway(configuration, pki: nil)
        let claims = #""sub": "anna", "groups": ["\#(group)"], "scope": "\#(scope)""#
        let client = try gateway.connect()
        try client.send(
            "GET \(path) HTTP/1.1\r\nHost: a.test\r\nOrigin: https://shop.test\r\n"
                + "Authorization: Bearer \(TestIssuer().token(claims))\r\n\r\n")
        let response = try client.readMessage()
        let names = ["X-Who", "X-Frame-Options", "Access-Control-Allow-Origin"]
        var expected: [RouteTestCase.Expectation] = (names + (response.status == 307 ? ["Location"] : [])).map {
            .responseHeader(.init(name: $0, values: response.all($0)))
        }
        expected.append(.status(response.status == 200 ? nil : response.status))
        if response.status == 200 {
            let received = try #require(backend.requests.last)
            expected.append(.path(String(received.startLine.split(separator: " ")[1])))
            expected += ["X-Consumer-Name", "X-Consumer-Groups", "Authorization"].map {
                .requestHeader(.init(name: $0, values: received.all($0)))
            }
        }
        let text = """
            { cases: [{ request: { url: "http://a.test\(path)", headers: { Origin: "https://shop.test" }, claims: { \(claims) } },
              expect: { status: null } }] }
            """
        var testCase = try RouteTestCase.read(Array(text.utf8), file: "t")[0]
        testCase.expectations = expected
        #expect(RouteTestRunner(configuration).run(testCase).failures == [])
    }
}
