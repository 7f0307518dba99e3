import Configuration
import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct RequestExplainerTests {
    private static let file = """
        { listeners: [{ name: "http", port: 80 }, { name: "plain", port: 81, redirectTo: "https" },
            { name: "https", port: 443, tls: { certificates: [{ certificate: "/c", key: "/k" }] } }],
          routes: [
            { name: "api", host: "api.org", path: "/v1", upstream: "a", rewrite: "/", allow: ["192.0.2.0/24"],
              cors: { origins: ["https://shop.org"] }, requestHeaders: { set: { "X-Path": "{path}" }, remove: ["X-Debug"] } },
            { host: "api.org", path: "/old", redirect: { to: "/v1{rest}{query}" } },
            { host: "api.org", path: "/down", respond: { status: 503 } },
            { host: "app.org", path: "/ui", files: { root: "/srv/app", fallback: "/200.html" } },
            { host: "api.org", path: "/new", split: [{ upstream: "a", weight: 0 }, { upstream: "b" }], mirror: { upstream: "a" },
              compression: true },
            { host: "api.org", path: "/pages", upstream: "a", cache: { key: { ignoreQuery: ["utm"], headers: ["X-A"] } } },
            { host: "api.org", path: "/upload", upstream: "a", limits: { bodyBytes: 10 } },
            { host: "api.org", path: "/v1/admin", upstream: "a", auth: ["key"] },
          ],
          upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }, { name: "b", backends: ["10.0.0.2:80", "10.0.0.3:80"] }] }
        """

    private func explain(
        _ url: String, method: String = "GET", headers: [String] = [], client: String = "192.0.2.1"
    ) throws -> ExplanationDocument {
        let configuration = try GatewayConfiguration.read(Array(Self.file.utf8), file: "g")
        let request = RequestToExplain(method: method, url: url, headers: headers, client: IPAddress(client)!)
        return try ExplanationDocument(of: request, in: configuration) { name in
            configuration.upstreams.first { $0.name == name }?.backends.map(\.address.description) ?? []
        }
    }

    private func decisions(_ document: ExplanationDocument) -> [String] {
        document.steps.map { "\($0.step): \($0.decision)" }
    }

    @Test func explainsConflictingPathInterpretation() throws {
        let document = try explain("http://api.org/v1/Admin%2Fusers")
        #expect(document.status == 400 && document.route == "api" && document.head == nil)
        #expect(
            decisions(document).last == "readings: a backend that decodes slashes and ignores letter case reads "
                + "/v1/admin/users, which belongs to the route \"api.org /v1/admin\" with other access rules; if your "
                + "backends do not, remove \"slashes\" or \"case\" from this route's pathReadings")
    }

    @Test(
        arguments: [
            ("/ui/a%20b/", "/srv/app/a b/index.html, or else the fallback /srv/app/200.html, or else 404", nil),
            ("/ui/a.js", "/srv/app/a.js, or else 404 (the fallback is only for pages)", nil),
            ("/ui", "/srv/app is a directory", 301), ("/ui/.env", "never served", 404),
        ] as [(String, String, Int?)])
    func namesTheFile(path: String, decision: String, status: Int?) throws {
        let document = try explain("http://app.org\(path)")
        #expect(decisions(document).last?.hasPrefix("files: \(decision)") == true && document.status == status)
    }

    @Test func showsForwardedHead() throws {
        let document = try explain("http://api.org/v1/users?a=1", headers: ["X-Debug: 1", "X-Env: b"])
        #expect(
            decisions(document) == [
                "listener: http, port 80", "route: api: matching host, longest prefix /v1",
                "addresses: 192.0.2.1 is allowed",
                "backend: 10.0.0.1:80 of a",
            ])
        let head = try #require(document.head)
        #expect(head.first == "GET /users?a=1 HTTP/1.1")
        #expect(head.allSatisfy { $0 == printable($0) && !$0.hasPrefix("X-Request-Id") })
        #expect(head.contains("X-Path: /v1/users") && head.contains("X-Env: b") && !head.contains("X-Debug: 1"))
        #expect(document.route == "api" && document.index == 0 && document.upstream == "a" && document.status == nil)
    }

    @Test(arguments: [
        ("http://api.org/v1", "203.0.113.1", 403, "addresses: 203.0.113.1 is denied"),
        ("https://api.org/old/a?b", "192.0.2.1", 307, "redirect: 307 to /v1/a?b"),
        ("http://api.org/down", "192.0.2.1", 503, "respond: the gateway responds with 503"),
        ("http://b.org/", "192.0.2.1", 404, "route: no route matches the request"),
        ("http://api.org:81/", "192.0.2.1", 308, "listener: plain, port 81: redirects all requests to https"),
    ])
    func explainsLocalResponses(url: String, client: String, status: Int, last: String) throws {
        let document = try explain(url, client: client)
        #expect(document.status == status && document.head == nil)
        #expect(decisions(document).last == last)
    }

    @Test(arguments: [
        ("http://www.c.org/b", "\"other\" has this path, but needs the host c.org"),
        ("http://e.org/a/1", "\"host\" has this path, but needs the host a.org or *.e.org"),
        ("http://a.org/b", "\"method\" has this path, but needs the match POST"),
        ("http://a.org/c", "\"listener\" has this path, but needs the listener inner"),
        ("http://www.a.org/d", "\"both\" has this path, but needs the listener inner, and the host a.org"),
    ])
    func namesTheRouteThatNearlyMatches(url: String, decision: String) throws {
        let file = """
            { listeners: [{ name: "http", port: 80 }, { name: "inner", port: 81 }],
              upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }],
              routes: [{ name: "host", host: ["a.org", "*.e.org"], path: "/a", upstream: "a", auth: ["key"] },
                { name: "other", host: "c.org", path: "/b", upstream: "a" },
                { name: "method", host: "a.org", path: "/b", match: { methods: ["POST"] }, upstream: "a" },
                { name: "listener", path: "/c", listeners: ["inner"], upstream: "a" },
                { name: "both", host: "a.org", path: "/d", listeners: ["inner"], upstream: "a" }] }
            """
        let configuration = try GatewayConfiguration.read(Array(file.utf8), file: "g")
        let request = RequestToExplain(method: "GET", url: url, headers: [], client: IPAddress(v4: 1))
        let document = try ExplanationDocument(of: request, in: configuration) { _ in [] }
        #expect(document.status == 404 && document.route == nil && document.part == nil)
        #expect(decisions(document).last == "nearest: the route \(decision)")
    }

    @Test(arguments: ["http://b.org/v1", "http://app.org/v1", "http://192.0.2.10/v1"])
    func namesNoRouteOfAnotherSiteAsTheNearest(url: String) throws {
        #expect(decisions(try explain(url)).last == "route: no route matches the request")
    }

    @Test(arguments: [(nil, nil), ([], 403)] as [([String]?, Int?)])
    func assumedConsumerHasItsStoredGroupsUnlessOthersAreGiven(groups: [String]?, status: Int?) throws {
        let file = """
            { listeners: [{ name: "http", port: 80 }],
              routes: [{ path: "/", upstream: "10.0.0.1:80", auth: ["key"], consumers: ["group:staff"] }] }
            """
        var request = RequestToExplain(method: "GET", url: "http://a/", headers: [], client: IPAddress(v4: 1))
        request.identity = AssumedIdentity(consumer: "bob", groups: groups, claims: nil)
        let document = try ExplanationDocument(
            of: request, in: try GatewayConfiguration.read(Array(file.utf8), file: "g"),
            consumers: .after([("bob", .put(groups: ["staff"]))])
        ) { _ in [] }
        #expect(document.status == status)
    }

    @Test(arguments: [("https://shop.org", 204), ("https://evil.org", 403)])
    func explainsPreflights(origin: String, status: Int) throws {
        let document = try explain(
            "http://api.org/v1", method: "OPTIONS",
            headers: ["Origin: \(origin)", "Access-Control-Request-Method: PUT"])
        #expect(document.status == status && document.route == "api")
    }

    @Test(arguments: [
        ("anna:x", 403, "consumers: anna may not use this route"), ("bob:x", nil, "backend: 10.0.0.1:80 of a"),
        ("eve:x", 401, "authentication: there are no valid credentials"),
        ("nobody:x", 401, "authentication: there are no valid credentials"),
    ])
    func explainsAuthenticationAndAuthorization(credentials: String, status: Int?, last: String) throws {
        let file = """
            { listeners: [{ name: "http", port: 80 }], upstreams: [{ name: "a", backends: ["10.0.0.1:80"] }],
              routes: [{ path: "/", upstream: "a", auth: ["basic"], consumers: ["group:staff", "eve"],
                requestHeaders: { set: { "X-Who": "{consumer}" } } }] }
            """
        let hash = PasswordHash(text: "$y$hash")
        let consumers = APIConsumers.after([
            ("anna", .put(groups: [])), ("anna", .setPassword(hash)), ("bob", .put(groups: ["staff"])),
            ("bob", .setPassword(hash)), ("eve", .put(groups: [])),
        ])
        let fields = ["Authorization: Basic \(Base64.standard.encode(Array(credentials.utf8)))"]
        let request = RequestToExplain(
            method: "GET", url: "http://a/", headers: fields, client: IPAddress("192.0.2.1")!)
        let configuration = try GatewayConfiguration.read(Array(file.utf8), file: "g")
        let document = try ExplanationDocument(of: request, in: configuration, consumers: consumers) { _ in
            ["10.0.0.1:80"]
        }
        #expect(document.status == status && decisions(document).last == last)
        #expect(document.head?.contains { $0.hasPrefix("Authorization") } != true)
        if status == nil {
            #expect(decisions(document).contains("authentication: if correct, the password of bob"))
            #expect(document.head?.contains("X-Who: bob") == true)
        }
    }

    @Test(arguments: [
        (10, nil, "backend: 10.0.0.1:80 of a"), (11, 413, "body size: Content-Length exceeds the limit of 10 bytes"),
    ])
    func explainsTheBodyLimit(length: Int, status: Int?, last: String) throws {
        let document = try explain("http://api.org/upload", method: "POST", headers: ["Content-Length: \(length)"])
        #expect(document.status == status && decisions(document).last == last)
        #expect(document.route == "api.org /upload" && (document.head == nil) == (status != nil))
    }

    @Test func listenerRedirectLeavesOutTheRoute() throws {
        let document = try explain("http://api.org:81/v1")
        #expect(document.status == 308 && document.route == nil && document.steps.count == 1)
    }

    @Test func explainsSplitsAndMirrors() throws {
        let document = try explain("http://api.org/new")
        #expect(
            decisions(document).suffix(4) == [
                "split: 192.0.2.1 is assigned to b", "mirror: 100 % of the requests are copied to a",
                "compression: the client accepts none of the encodings",
                "backend: one of 10.0.0.2:80, 10.0.0.3:80 of b, by round-robin",
            ])
    }

    @Test func explainsWhatTheCacheNeeds() throws {
        func lines(_ header: String) throws -> [String] {
            decisions(try explain("http://api.org/pages?utm=1&a=2", headers: [header])).filter { $0.hasPrefix("cache") }
        }
        #expect(
            try lines("Cookie: a=1") == [
                "cache: the key is http://api.org/pages?a=2 and X-A",
                "cache: the request has the header Cookie, so the response must be public or have s-maxage",
                "cache: a response of up to 1048576 bytes is stored if it has max-age or Expires, but not with private "
                    + "or no-store or Set-Cookie",
            ])
        #expect(try lines("If-Match: *") == ["cache: not used for a request with If-Match or If-Unmodified-Since"])
    }

    @Test func rejectsInvalidRequests() {
        #expect(throws: RequestToExplainError.invalidURL("api.org/v1")) { try explain("api.org/v1") }
        #expect(throws: RequestToExplainError.invalidRequest(.whitespaceBeforeColon)) {
            try explain("http://a/", headers: ["a b: c"])
        }
        #expect(throws: RequestToExplainError.self) {
            try explain("http://a/", headers: ["A: b\r\n\r\nGET / HTTP/1.1"])
        }
    }
}
