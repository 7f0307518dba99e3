import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Responses that the gateway generates itself: redirects, static responses and errors.
@Suite struct LocalResponseFlowTests {
    private func redirect(_ to: String, path: String = "/", status: Int = 301) throws -> RouteHarness {
        try RouteHarness([
            Route(paths: [path], action: .redirect(RouteRedirect(to: .parsed(to), status: status)))
        ])
    }

    @Test(arguments: [
        ("https://example.org{path}{query}", "/a/b?c=d&e", "https://example.org/a/b?c=d&e"),
        ("https://example.org{path}", "//a", "https://example.org//a"),
        ("https://example.org/new{rest}{query}", "/old", "https://example.org/new"),
        ("https://example.org/new{rest}{query}", "/old/", "https://example.org/new/"),
        ("https://example.org/new{rest}{query}", "/old//x?", "https://example.org/new/x?"),
        (
            "{scheme}://www.{host}/?from={url}", "/old?a=b",
            "\(TestPKI.scheme)://www.shop.test/?from=\(TestPKI.scheme)%3A%2F%2Fshop.test%2Fold%3Fa%3Db"
        ),
        ("https://example.org{path}", "/%0d%0aX:%201", "https://example.org/%0d%0aX:%201"),
        ("https://example.org{path}{query}", "/a\"<b>?c=\"<d>", "https://example.org/a%22%3Cb%3E?c=%22%3Cd%3E"),
    ])
    func redirectExpandsRequestVariables(to: String, target: String, location: String) throws {
        let response = try redirect(to, path: to.contains("rest") ? "/old" : "/").request(target)
        #expect(response.status == 301 && response.all("Location") == [location])
    }

    /// A Location that starts with two slashes would name a host of the client's choice (an open redirect).
    @Test(arguments: [
        ("{path}", "//evil.test/x", "/evil.test/x"), ("/{path}", "/evil.test", "/evil.test"),
        ("/{path}", "//evil.test", "/evil.test"), ("{rest}", "/old//evil.test", "/evil.test"), ("{rest}", "/old", "/"),
        ("/x{path}", "//a", "/x//a"), ("/{consumer}{path}", "//evil.test", "/evil.test"),
    ])
    func requestCannotRedirectToAnotherHost(to: String, target: String, location: String) throws {
        let response = try redirect(to, path: to.contains("rest") ? "/old" : "/").request(target)
        #expect(response["Location"] == location)
    }

    @Test(arguments: [
        ("https://example.org{rest}{host}", "/old/7", "https://example.org/shop.test"),
        ("https://example.org{query}{header}[X]", "/old/7", "https://example.org/%40other.test"),
        ("https://example.org{rest}.html", "/old/7", "https://example.org/.html"),
        ("https://example.org/{rest}", "/old/7/a", "https://example.org/a"),
        ("/new?from=old{query}", "/old/7?a=1", "/new?from=old&a=1"), ("/new{query}&b=2", "/old/7", "/new?b=2"),
        ("/new{query}?b=2", "/old/7?a=1", "/new?a=1&b=2"),
        ("/login?next={path}{query}", "/old/7?a", "/login?next=/old/7?a"),
        ("/{id}?q={arg}[q]&id={id}", "/old/a&b?q=c+d%26", "/a&b?q=c%20d%26&id=a%26b"),
        ("/{arg}[to]", "/old/7?to=//evil.test", "/%2F%2Fevil.test"),
    ])
    func redirectsKeepTheirHostAndJoinTheirParts(to: String, target: String, location: String) throws {
        let harness = try RouteHarness(file: "{ path: '/old/{id}', redirect: { to: '\(to)' } }")
        #expect(try harness.request(target, fields: ["X: @other.test"])["Location"] == location)
    }

    @Test func anErrorPageReplacesOnlyTheContent() throws {
        let harness = try RouteHarness(
            file: """
                { path: '/app', upstream: 'main', rewrite: '/', securityHeaders: true, responseHeaders: { remove: ['Server'] },
                  errors: { '401': { body: 'Sorry.', backends: true } } }
                """, status: 401,
            responding:
                "WWW-Authenticate: Basic\r\nSet-Cookie: a=1; HttpOnly; Path=/\r\nServer: x\r\nETag: \"1\"\r\nX-Frame-Options: DENY\r\n"
                + "Content-Type: image/png\r\nAccess-Control-Allow-Origin: *\r\nContent-Length: 1\r\n\r\nx")
        let response = try harness.request("/app")
        #expect(response.text == "Sorry." && response.all("Content-Type") == ["text/plain; charset=utf-8"])
        #expect(response["WWW-Authenticate"] == "Basic" && response["Set-Cookie"] == "a=1; HttpOnly; Path=/app")
        #expect(response["Access-Control-Allow-Origin"] == "*" && response.all("X-Frame-Options").count == 1)
        #expect(response["Server"] == nil && response["ETag"] == nil)
    }

    @Test func anErrorNamesTheRequestButNoAddress() throws {
        let gone = try closingBackend()
        let response = try RouteHarness(file: "{ path: '/', upstream: '\(gone.address)' }").request("/")
        let id = try #require(gone.requests.first?["X-Request-Id"])
        #expect(response.status == 502 && response["X-Request-Id"] == id)
        #expect(response.text.contains(id) && !response.text.contains("127.0.0.1"))
    }

    @Test func routesServeStaticResponses() throws {
        let robots = FixedRouteResponse(body: .parsed("User-agent: *\nDisallow: {path}\n"))
        let page = FixedRouteResponse(status: 503, body: .parsed("<p>{path}{query}</p>"), type: "text/html")
        let harness = try RouteHarness([
            Route(paths: ["/robots.txt"], action: .respond(robots)), Route(paths: ["/page"], action: .respond(page)),
            Route(paths: ["/gone"], action: .respond(FixedRouteResponse(status: 410))),
            Route(paths: ["/empty"], action: .respond(FixedRouteResponse(status: 204))),
        ])
        let text = try harness.request("/robots.txt")
        #expect(text.status == 200 && text["Content-Type"] == "text/plain; charset=utf-8")
        #expect(text.text == "User-agent: *\nDisallow: /robots.txt\n")
        let html = try harness.request("/page/<script>'?\"&")
        #expect(html.status == 503 && html["Content-Type"] == "text/html")
        #expect(html.text == "<p>/page/&#60;script&#62;&#39;?&#34;&#38;</p>")
        #expect(try harness.request("/gone").text.hasPrefix("410 Gone"))
        let empty = try harness.request("/empty")
        #expect(empty.status == 204 && empty["Content-Length"] == nil && empty["Content-Type"] == nil)
        let head = try harness.request("/robots.txt", method: "HEAD")
        #expect(head["Content-Length"] == "\(text.body.count)")
        let next = try harness.request("/robots.txt")
        #expect(next.startLine == text.startLine && next.body == text.body, "nothing of a body follows the head")
        #expect(harness.backend.requests.isEmpty)
    }

    @Test func largeStaticBodyArrivesComplete() throws {
        let text = String(repeating: "0123456789abcdef", count: 4096)
        let harness = try RouteHarness([
            Route(paths: ["/"], action: .respond(FixedRouteResponse(body: Template(text), type: "text/css")))
        ])
        for _ in 0..<20 { #expect(try harness.request("/").text == text) }
    }

    @Test func anErrorIsOneLineOfText() throws {
        let harness = try RouteHarness([Route(path: "/there", upstream: "main")])
        let response = try harness.request("/")
        #expect(response.startLine == "HTTP/1.1 404 Not Found")
        let id = try #require(response["X-Request-Id"])
        #expect(response.text == "404 Not Found: no route for this host and path (request \(id))\n")
        #expect(
            response.fields.filter { !$0.hasPrefix("Date: ") } == [
                "Content-Type: text/plain; charset=utf-8", "X-Request-Id: \(id)", "Content-Length: 90",
            ])
    }

    @Test(arguments: [
        ("", "text/plain; charset=utf-8", "404 Not Found: "), ("*/*", "text/plain; charset=utf-8", "404 Not Found: "),
        (
            "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", "text/html; charset=utf-8",
            "<!doctype html>"
        ),
        (
            "application/json, text/plain, */*", "application/problem+json",
            "{\"type\":\"about:blank\",\"title\":\"Not Found\""
        ),
        ("text/html;q=0.5, application/problem+json;q=0.7", "application/problem+json", "{"),
        ("text/html;q=0, text/plain;q=0.1", "text/plain; charset=utf-8", "404"),
    ])
    func errorFormatFollowsAcceptHeader(accept: String, type: String, prefix: String) throws {
        let harness = try RouteHarness([Route(path: "/there", upstream: "main")])
        let response = try harness.request("/", fields: accept.isEmpty ? [] : ["Accept: \(accept)"])
        #expect(response.status == 404 && response["Content-Type"] == type && response.text.hasPrefix(prefix))
    }

    /// Once the request has been forwarded, the Accept header is read from the replay buffer.
    @Test func backendFailureFormatFollowsAcceptHeader() throws {
        let gone = try closingBackend()
        let harness = try RouteHarness([Route(path: "/", upstream: "gone")], others: [("gone", gone)])
        let response = try harness.request("/", fields: ["Accept: application/json"])
        #expect(response.status == 502 && response["Content-Type"] == "application/problem+json")
        let id = try #require(gone.requests.first?["X-Request-Id"])
        #expect(response.text.hasSuffix("without a response\",\"requestId\":\"\(id)\"}\n"))
    }

    /// A backend that closes each connection without responding.
    private func closingBackend() throws -> TestBackend { try TestBackend { $1.record(try $0.readMessage()) } }

    @Test func errorPagesReplaceLocalErrorsAndOptionallyBackendErrors() throws {
        let localErrors = ErrorPage(statuses: 500...599, body: .parsed("<h1>Back soon</h1>{path}"), type: "text/html")
        let notFound = ErrorPage(statuses: 404...404, body: .parsed("nothing here"), replacesBackendErrors: true)
        let anyError = ErrorPage(statuses: 400...599, body: .parsed("something else"), replacesBackendErrors: true)
        let behavior = RouteBehavior(errors: [notFound, localErrors, anyError])
        let gone = try RouteHarness(
            [Route(paths: ["/"], action: .upstream("gone"), behavior: behavior)],
            others: [("gone", try closingBackend())])
        let page = try gone.request("/a")
        #expect(page.status == 502 && page["Content-Type"] == "text/html" && page.text == "<h1>Back soon</h1>/a")
        let broken = try RouteHarness(behavior, status: 500, responding: "Content-Length: 4\r\n\r\nmine")
        #expect(try broken.request("/").text == "mine", "a backend's answer is its own")
        let missing = try RouteHarness(
            behavior, status: 404, responding: "Content-Encoding: gzip\r\nContent-Length: 4\r\n\r\nmine")
        for _ in 0..<3 {
            let response = try missing.request("/")
            #expect(response.status == 404 && response.text == "nothing here" && response["Content-Encoding"] == nil)
        }
    }
}
