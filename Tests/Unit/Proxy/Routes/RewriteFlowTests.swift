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
        let harness = try RouteHarness(path: path, RouteBehavior(rewrite: RouteRewrite(prefix: Template(prefix))))
        #expect(try harness.request(target).status == 200)
        #expect(harness.lastBackendRequest?.startLine == "GET \(sent) HTTP/1.1")
        #expect(harness.lastBackendRequest?["X-Forwarded-Prefix"] == (path == "/" ? nil : path))
    }

    @Test(
        arguments: [
            ("https://test/dav/a%20b", "http://inner/store/a%20b"), ("/dav/b", "/store/b"), ("/dav", "/store"),
            ("/davx/b", "/davx/b"), ("https://other/dav/b", "https://other/dav/b"),
        ], [true, false])
    func destinationIsTranslated(url: (given: String, translated: String), isEnabled: Bool) throws {
        let rewrite = RouteRewrite(prefix: Template("/store"), host: "inner", locations: isEnabled ? nil : .off)
        let harness = try RouteHarness(path: "/dav", RouteBehavior(rewrite: rewrite))
        let client = try harness.gateway.connect()
        try client.send("MOVE /dav/a HTTP/1.1\r\nHost: test\r\nDestination: \(url.given)\r\n\r\n")
        #expect(try client.readMessage().status == 200)
        #expect(harness.lastBackendRequest?["Destination"] == (isEnabled ? url.translated : url.given))
        let conditions = "(<urn:uuid:1> [\"a\"])"
        try client.send("DELETE /dav/a HTTP/1.1\r\nHost: test\r\nIf: <\(url.given)> \(conditions)\r\n\r\n")
        #expect(try client.readMessage().status == 200)
        #expect(harness.lastBackendRequest?["If"] == "<\(isEnabled ? url.translated : url.given)> \(conditions)")
    }

    /// A backend that decodes before it resolves dot segments would read each of these as a path outside the route's
    /// prefix.
    @Test(arguments: [
        "/v1/..%2Fadmin", "/v1/%2e%2e%2fadmin", "/v1/..%5Cadmin", "/v1/..;/admin", "/v1/x/..%2f..%2fadmin",
        "/v1/%2e%2e;a=b/admin", "/v1/..\\admin",
    ])
    func rejectsEncodedPathTraversal(target: String) throws {
        let harness = try RouteHarness(path: "/v1", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/public"))))
        #expect(try harness.request(target).status == 400)
        #expect(harness.backend.requests.isEmpty)
    }

    @Test(arguments: [
        ("/public/{a}/{b}", "/public/x%2F/.%2Fy"), ("/public/{a}?b={b}", "/public/x%2F?b=.%2Fy"),
        ("/public/{a}.{b}", nil), ("/public/x%2F.{b}", nil),
    ])
    func aRewriteCompletesNoEncodedDotSegment(template: String, forwarded: String?) throws {
        let rewrite = RouteRewrite(path: try Template(parsing: template, parameters: ["a", "b"]))
        let harness = try RouteHarness(path: "/v1/{a}/{b}", RouteBehavior(rewrite: rewrite))
        #expect(try harness.request("/v1/x%2F/.%2Fy").status == (forwarded == nil ? 400 : 200))
        #expect(harness.lastBackendRequest?.startLine == forwarded.map { "GET \($0) HTTP/1.1" })
    }

    /// Covers backends that percent-decode, strip segment parameters, or treat a backslash as a slash, in any
    /// combination.
    @Test func randomPathsNeverEscapeThePrefix() throws {
        let harness = try RouteHarness(path: "/v1", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/public"))))
        let pieces = [
            "/", "/", "//", ".", "..", "%2e", "%2E%2e", "%2F", "%5c", ";", ";a=b", "a", "admin", "v1", "%61", "?",
            "\\",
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
        let harness = try RouteHarness(path: "/v1", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/public"))))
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
        ("http://127.0.0.1/x", "/app/x"), ("http://127.0.0.1:99/x", "http://127.0.0.1:99/x"),
        ("https://else.test/login", "https://else.test/login"), ("//else.test/x", "//else.test/x"), ("next", "next"),
        ("http://inner.test:80/x", "/app/x"), ("http://inner.test//else.test", "/app/else.test"),
        ("mailto:a@b.test", "mailto:a@b.test"),
    ])
    func rewritesLocationOfBackendRedirects(location: String, translated: String) throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/"), host: "inner.test")), status: 302,
            responding: "Location: \(location)\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/app/x").all("Location") == [translated])
    }

    @Test(arguments: [
        ("path: '/shop/', rewrite: '/v2/'", "/shop/cart", "/v2/cart"),
        ("path: '/shop', rewrite: '/v2/'", "/shop", "/v2/"),
        ("path: '/', pathType: 'exact', rewrite: '/index.html'", "/?a", "/index.html?a"),
        ("path: '/u/{id}', rewrite: '/c/{id}'", "/u/7/x", "/c/7/x"),
        ("path: '/u/{id}/orders', rewrite: { path: '/v2/{id}/o{rest}' }", "//u//a%2Fb/orders/1?x", "/v2/a%2Fb/o/1?x"),
        ("path: '/u/{user_id}', rewrite: { path: '/v2/{user_id}/{rest}{query}' }", "/u/7/x?a", "/v2/7/x?a"),
        ("path: '/a', rewrite: { path: '/fixed' }", "/a/b?c", "/fixed?c"),
        ("path: '/a', rewrite: { path: '{rest}/index.html' }", "/a/b/", "/b/index.html"),
        ("path: '/a', rewrite: { path: '{rest}' }", "/a", "/"),
        ("path: '/a', rewrite: { path: '/b/{path}' }", "/a/x", "/b/a/x"),
        (
            "path: '/p/{id}', rewrite: { path: '/i.php?id={id}' }", "/p/1&admin=1%20?b=2",
            "/i.php?id=1%26admin%3D1%20&b=2"
        ),
        ("path: '/q', rewrite: { path: '/i.php?p={rest}' }", "/q/a&b+c%20", "/i.php?p=/a%26b%2Bc%20"),
        ("path: '/u/{id}', rewrite: { path: '/{id}' }", "/u/%37%2B%2541", "/7%2B%2541"),
        ("path: '/u/{id:.+}', rewrite: { path: '/{id}' }", "/u/a;b", "/a%3Bb"),
        ("path: '/API', caseSensitive: false, rewrite: '/v2'", "/aPi/Users", "/v2/Users"),
    ])
    func rewritesWithOneSlashAtEachJoint(route: String, target: String, sent: String) throws {
        let harness = try RouteHarness(file: "{ upstream: 'main', \(route) }")
        #expect(try harness.request(target).status == 200)
        #expect(harness.lastBackendRequest?.startLine == "GET \(sent) HTTP/1.1")
    }

    @Test(arguments: [
        ("'/'", "Location: http://shop.test/login", "http://shop.test/app/login"),
        ("'/'", "Location: http://shop.test/sso/auth?a", "http://shop.test/sso/auth?a"),
        ("'/'", "Location: https://shop.test:8443/realms/x", "https://shop.test:8443/realms/x"),
        ("'/'", "Location: http://BACKEND/x", "/app/x"), ("'/'", "Location: http://shop.test:PORT/x", "/app/x"),
        ("'/'", "Content-Location: /x", "/app/x"), ("'/'", "Refresh: 5; url=/x", "5; url=/app/x"),
        ("'/'", "Location: https://shop.test:443/login", "https://shop.test:443/app/login"),
        ("'/'", "Refresh: 0; URL = '/x'", "0; URL = '/app/x'"), ("'/'", "Refresh: 0;/x?a=/b", "0;/app/x?a=/b"),
        ("'/v2'", "Refresh: 0; url=\"/v2\"", "0; url=\"/app\""), ("'/'", "Refresh: 5", "5"),
        ("'/'", "Set-Cookie: a=1; Path = / ; httponly", "a=1; Path=/app; httponly"),
        ("'/'", "Set-Cookie: XSRF-TOKEN=1; Path=/; Secure; Max-Age=60", "XSRF-TOKEN=1; Path=/; Secure; Max-Age=60"),
        ("{ replacePrefix: '/', cookies: { httpOnly: true } }", "Set-Cookie: a=1; Path=/", "a=1; Path=/app; HttpOnly"),
        ("'/'", "Set-Cookie: a=; Path=/; Max-Age=0; HttpOnly", "a=; Path=/app; Max-Age=0; HttpOnly"),
        ("'/v2'", "Set-Cookie: a=; Path=/; Max-Age=0", "a=; Path=/; Max-Age=0"),
        ("'/v2/'", "Location: /v2/cart", "/app/cart"), ("'/app/v2'", "Location: /app/v2/x", "/app/x"),
        ("{ path: '/v2{rest}' }", "Location: /v2/x", "/app/x"), ("{ path: '/fixed' }", "Location: /fixed", "/fixed"),
        ("{ replacePrefix: '/', locations: false }", "Location: /x", "/x"),
        ("{ replacePrefix: '/', locations: 'backend' }", "Location: /x", "/x"),
        ("{ replacePrefix: '/', locations: 'backend' }", "Location: http://shop.test/x", "http://shop.test/x"),
        ("{ replacePrefix: '/', locations: 'backend' }", "Location: http://BACKEND/x", "/app/x"),
        ("{ locations: true }", "Location: http://BACKEND/app/x", "/app/x"),
        ("'/'", "Set-Cookie: __Host-id=1; Path=/; Secure", "__Host-id=1; Path=/; Secure"),
        ("{ replacePrefix: '/', cookies: false }", "Set-Cookie: a=1; Path=/", "a=1; Path=/"),
    ])
    func translatesOnlyWhatBelongsToTheBackend(rewrite: String, line: String, expected: String) throws {
        let harness = try RouteHarness(
            file:
                "{ path: '/app', upstream: 'main', rewrite: \(rewrite) }, { path: '/sso', respond: {} }, { path: '/', respond: {} }",
            responding: "\(line)\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/app/y").all(String(line.prefix { $0 != ":" })) == [expected])
    }

    @Test(arguments: ["/v2/\\else.test", "/v2/\t/else.test", "http://BACKEND/\\else.test", "/v2//\\/else.test"])
    func aTranslatedPathNeverNamesAHost(location: String) throws {
        let harness = try RouteHarness(
            file: "{ path: '/', upstream: 'main', rewrite: '/v2' }", status: 302,
            responding: "Location: \(location)\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/x")["Location"] == "/else.test")
    }

    @Test func translatesPrefixesWithParameters() throws {
        let harness = try RouteHarness(
            file: "{ path: '/{tenant}/app', upstream: 'main', rewrite: '/' }",
            responding: "Location: /login\r\nSet-Cookie: a=1; HttpOnly; Path=/\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("//evil.test;Domain=x/app/y")
        let prefix = "/evil.test%3BDomain=x/app"
        #expect(response["Location"] == "\(prefix)/login" && response["Set-Cookie"] == "a=1; HttpOnly; Path=\(prefix)")
        #expect(harness.lastBackendRequest?["X-Forwarded-Prefix"] == prefix)
    }

    @Test func unfoldsFoldedLocationHeader() throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/"))), status: 302,
            responding: "Location: /a\r\n b\r\nContent-Length: 0\r\n\r\n")
        let response = try harness.request("/app")
        #expect(response["Location"]?.hasPrefix("/a") == true && !response.fields.contains { $0.hasPrefix(" ") })
    }

    /// The scheme and host are preserved, because the backend may be redirecting the client to HTTPS.
    @Test func redirectToTheRequestedHostKeepsSchemeAndHost() throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/v2"))), status: 302,
            responding: "Location: https://shop.test/v2/login\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/app/x")["Location"] == "https://shop.test/app/login")
    }

    @Test(arguments: ["id=\"\"; Max-Age=0", "id=; Expires=Thu, 01 Jan 1970 00:00:00 GMT", "id=deleted; max-age=-1"])
    func aDeletionReachesTheCookieOnEitherPath(cookie: String) throws {
        let harness = try RouteHarness(
            file: "{ path: '/app', upstream: 'main', rewrite: '/' }",
            responding: "Set-Cookie: \(cookie); Path=/\r\nContent-Length: 0\r\n\r\n")
        #expect(try harness.request("/app/out").all("Set-Cookie") == ["\(cookie); Path=/app", "\(cookie); Path=/"])
    }

    @Test func rewritesCookiePaths() throws {
        let harness = try RouteHarness(
            path: "/app", RouteBehavior(rewrite: RouteRewrite(prefix: Template("/"), host: "inner.test")),
            responding: "Set-Cookie: a=/; Path=/; HttpOnly\r\nSet-Cookie: b=1;path=/x;Domain=.inner.test\r\n"
                + "Set-Cookie: c=path=/\r\nContent-Length: 0\r\n\r\n")
        #expect(
            try harness.request("/app/x").all("Set-Cookie") == [
                "a=/; Path=/app; HttpOnly", "b=1; Path=/app/x", "c=path=/",
            ])
    }

    @Test(arguments: [("set: { 'X-Forwarded-Prefix': '/own' }", ["/own"]), ("remove: ['x-forwarded-prefix']", [])])
    func anEditOfTheForwardedPrefixWins(edit: String, expected: [String]) throws {
        let harness = try RouteHarness(
            file: "{ path: '/app', upstream: 'main', rewrite: '/', requestHeaders: { \(edit) } }")
        #expect(try harness.request("/app/y").status == 200)
        #expect(harness.lastBackendRequest?.all("X-Forwarded-Prefix") == expected)
    }
}
