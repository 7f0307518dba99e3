import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct RewriteFlowTests {
    @Test(arguments: [
        ("/api", "/", "/api", "/"), ("/api", "/", "/api/", "/"), ("/api", "/", "/api/users", "/users"),
        ("/api", "/", "/api/users/", "/users/"), ("/api", "/", "/api//users", "/users"),
        ("/api", "/v2", "/api", "/v2"), ("/api", "/v2", "/api/", "/v2/"),
        ("/api", "/v2", "/api/x?a=/api", "/v2/x?a=/api"),
        ("/", "/v2", "/", "/v2/"), ("/", "/v2", "/api", "/v2/api"), ("/a/b", "/", "//a//b//c", "/c"),
        ("/api", "/", "/%61pi/a%2Fb%20c", "/a%2Fb%20c"), ("/api", "/", "/x/../api/.//y", "/y"),
    ])
    func thePrefixIsReplacedInWholeSegments(path: String, prefix: String, target: String, sent: String) throws {
        let harness = try RouteHarness(path: path, RouteBehavior(rewrite: RouteRewrite(prefix: prefix)))
        #expect(try harness.request(target).status == 200)
        #expect(harness.lastBackendRequest?.startLine == "GET \(sent) HTTP/1.1")
        #expect(harness.lastBackendRequest?["X-Forwarded-Prefix"] == (path == "/" ? nil : path))
    }

    /// A backend that decodes before it resolves dot segments would read each of these as a path outside the route's
    /// prefix.
    @Test(arguments: [
        "/v1/..%2Fadmin", "/v1/%2e%2e%2fadmin", "/v1/..%5Cadmin", "/v1/..;/admin", "/v1/x/..%2f..%2fadmin",
        "/v1/%2e%2e;a=b/admin", "/v1/..\\admin",
    ])
    func rejectsEncodedPathTraversal(target: String) throws {
        let harness = try RouteHarness(path: "/v1", RouteBehavior(rewrite: RouteRewrite(prefix: "/public")))
        #expect(try harness.request(target).status == 400)
        #expect(harness.backend.requests.isEmpty)
    }

    /// Covers backends that percent-decode, strip segment parameters, or treat a backslash as a slash, in any
    /// combination.
    @Test func randomPathsNeverEscapeThePrefix() throws {
        let harness = try RouteHarness(path: "/v1", RouteBehavior(rewrite: RouteRewrite(prefix: "/public")))
        let pieces = [
            "/", "/", "//", ".", "..", "%2e", "%2E%2e", "%2F", "%5c", ";", ";a=b", "a", "admin", "v1", "%61", "?",
        ]
        var random = RandomSource(seed: 7)
        var passed = 0
        for _ in 0..<1500 {
            let count = 1 + Int(random.below(8))
            let tail = (0..<count).map { _ in pieces[Int(random.below(UInt32(pieces.count)))] }.joined()
            let client = try harness.gateway.connect()
            guard try client.get("/v1/\(tail)").status == 200, let line = harness.lastBackendRequest?.startLine else {
                continue
            }
            passed += 1
            let path = line.split(separator: " ")[1].prefix { $0 != "?" }
            for interpretation in interpretations(of: String(path)) {
                #expect(
                    interpretation.first == "public",
                    "/v1/\(tail) arrives as \(path), which can be read as \(interpretation)")
            }
        }
        #expect(passed > 300)
    }

    /// Returns every list of segments that a backend could derive from the path.
    private func interpretations(of path: String) -> [[Substring]] {
        [path, decoded(path)].flatMap { path in [path, path.replacing("\\", with: "/")] }.flatMap { path in
            let segments = path.split(separator: "/")
            return [segments, segments.map { $0.prefix { $0 != ";" } }]
        }.map { segments in
            segments.reduce(into: [Substring]()) { resolved, segment in
                if segment == ".." { _ = resolved.popLast() } else if segment != "." { resolved.append(segment) }
            }
        }
    }

    private func decoded(_ path: String) -> String {
        var parts = path.split(separator: "%", omittingEmptySubsequences: false)[...]
        var text = String(parts.removeFirst())
        for part in parts {
            text.unicodeScalars.append(UnicodeScalar(UInt8(part.prefix(2), radix: 16) ?? 0))
            text += part.dropFirst(2)
        }
        return text
    }

    @Test(arguments: ["/v1/../admin", "/v1/%2E%2e/admin", "/v1//../../admin"])
    func dotSegmentsAreResolvedBeforeRouting(target: String) throws {
        let harness = try RouteHarness(path: "/v1", RouteBehavior(rewrite: RouteRewrite(prefix: "/public")))
        #expect(try harness.request(target).status == 404)
        #expect(harness.backend.requests.isEmpty)
    }

    @Test func rewritesHostAndForwardsTheOriginal() throws {
        let harness = try RouteHarness(RouteBehavior(rewrite: RouteRewrite(host: "inner.test:81")))
        _ = try harness.request("/a", host: "shop.test:8080")
        #expect(harness.lastBackendRequest?.all("Host") == ["inner.test:81"])
        #expect(harness.lastBackendRequest?["X-Forwarded-Host"] == "shop.test:8080")
        #expect(harness.lastBackendRequest?.startLine == "GET /a HTTP/1.1")
    }

    @Test(arguments: [
        ("/login", "/app/login"), ("/", "/app/"), ("/app/login", "/app/login"), ("/application", "/app/application"),
        ("http://inner.test/login?to=/", "/app/login?to=/"), ("http://inner.test", "/app"),
        // A client that connected without TLS is redirected to HTTPS.
        ("https://inner.test/login", "\(TestPKI.isTLSForced ? "" : "https://shop.test")/app/login"),
        ("http://127.0.0.1:99/x", "/app/x"),
        ("https://else.test/login", "https://else.test/login"), ("//else.test/x", "//else.test/x"), ("next", "next"),
        ("http://inner.test//else.test", "/app/else.test"), ("mailto:a@b.test", "mailto:a@b.test"),
    ])
    func rewritesLocationOfBackendRedirects(location: String, translated: String) throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: "/", host: "inner.test")), status: 302,
            responding: "Location: \(location)\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/app/x").all("Location") == [translated])
    }

    @Test func unfoldsFoldedLocationHeader() throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: "/")), status: 302,
            responding: "Location: /a\r\n b\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("/app")
        #expect(response["Location"]?.hasPrefix("/a") == true && !response.fields.contains { $0.hasPrefix(" ") })
    }

    /// The scheme and host are preserved, because the backend may be redirecting the client to HTTPS.
    @Test func redirectToTheRequestedHostKeepsSchemeAndHost() throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: "/v2")), status: 302,
            responding: "Location: https://shop.test/v2/login\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/app/x")["Location"] == "https://shop.test/app/login")
    }

    @Test func rewritesCookiePaths() throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: "/", host: "inner.test")),
            responding: "Set-Cookie: a=/; Path=/; HttpOnly\r\nSet-Cookie: b=1;path=/x;Domain=.inner.test\r\n"
                + "Set-Cookie: c=path=/\r\nContent-Length: 0\r\n\r\n")
        #expect(
            try harness.request("/app/x").all("Set-Cookie") == [
                "a=/; Path=/app; HttpOnly", "b=1; Path=/app/x", "c=path=/",
            ])
    }
}
