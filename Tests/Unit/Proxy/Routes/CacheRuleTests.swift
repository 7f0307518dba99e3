import Model
import Posix
import Testing

@testable import GatewayTestKit

/// The rules of RFC 9111, RFC 5861 and RFC 9213 for a shared cache, section by section. Each case sends two requests.
/// `CacheScenarioTests` covers the sections that need more.
@Suite struct CacheRuleTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let section: String
        /// The fields of the backend's response.
        let response: String
        var status = 200
        var method = "GET"
        /// The fields of the first request. The second request uses `second`, or the same fields if that is nil.
        var first: [String] = []
        var second: [String]?
        /// Whether the second request is served from the cache.
        let isCached: Bool

        var testDescription: String { "\(section): \(status) \(response) \(first) \(second ?? first)" }
    }

    private static let past = "Sun, 06 Nov 1994 08:49:37 GMT"
    private static let future = "Fri, 06 Nov 2094 08:49:37 GMT"

    static let cases: [Case] = [
        // Storing.
        Case(section: "9111 3", response: "Cache-Control: max-age=60", isCached: true),
        Case(section: "9111 3", response: "Cache-Control: max-age=60", method: "POST", isCached: false),
        Case(section: "9111 3", response: "Cache-Control: max-age=60", method: "OPTIONS", isCached: false),
        Case(section: "9111 3", response: "Cache-Control: max-age=60", status: 404, isCached: true),
        Case(section: "9111 3", response: "Cache-Control: max-age=60", status: 302, isCached: true),
        Case(section: "9111 3", response: "X-A: 1", isCached: false),
        Case(
            section: "9111 3.3", response: "Cache-Control: max-age=60\r\nContent-Range: bytes 0-1/9", status: 206,
            isCached: false),
        Case(
            section: "9111 3.4", response: "Cache-Control: max-age=60", first: ["Range: bytes=0-0"], second: [],
            isCached: true),
        Case(section: "9111 4.3.2", response: "Cache-Control: max-age=60", second: ["If-Match: *"], isCached: false),
        Case(section: "9111 3.5", response: "Cache-Control: max-age=60", first: ["Authorization: a"], isCached: false),
        Case(
            section: "9111 3.5", response: "Cache-Control: public, max-age=60", first: ["Authorization: a"],
            isCached: true),
        Case(section: "9111 3.5", response: "Cache-Control: s-maxage=60", first: ["Authorization: a"], isCached: true),
        Case(section: "9111 3.5", response: "Cache-Control: max-age=60", second: ["Authorization: a"], isCached: false),
        // Variant selection.
        Case(section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: *", isCached: false),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: X-A", first: ["X-A: 1"], isCached: true),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: X-A", first: ["X-A: 1"], second: [],
            isCached: false),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: X-A", first: ["X-A: "], second: [],
            isCached: false),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nvary: x-b, x-a", first: ["X-A: 1", "X-A: 2"],
            second: ["x-a: 1, 2"], isCached: true),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: Accept-Encoding",
            first: ["Accept-Encoding: gzip, deflate, br"], second: ["Accept-Encoding: br;q=1.0,gzip"], isCached: true),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: Accept-Encoding",
            first: ["Accept-Encoding: gzip"], second: ["Accept-Encoding: br"], isCached: false),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: Accept-Language",
            first: ["Accept-Language: en, de"], second: ["Accept-Language: EN ,de"], isCached: true),
        Case(
            section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: Accept-Language",
            first: ["Accept-Language: en, de"], second: ["Accept-Language: de, en"], isCached: false),
        Case(section: "9111 4.1", response: "Cache-Control: max-age=60\r\nVary: X-A X-B", isCached: false),
        Case(
            section: "9110 8.4", response: "Cache-Control: max-age=60\r\nContent-Encoding: gzip",
            first: ["Accept-Encoding: gzip"], second: [], isCached: false),
        Case(
            section: "9110 8.4", response: "Cache-Control: max-age=60\r\nContent-Encoding: gzip",
            first: ["Accept-Encoding: gzip"], second: ["Accept-Encoding: deflate, GZIP"], isCached: true),
        Case(
            section: "9110 8.4", response: "Cache-Control: max-age=60\r\nContent-Encoding: gzip",
            first: ["Accept-Encoding: gzip;q=0"], second: [], isCached: false),
        Case(
            section: "9110 8.4",
            response: "Cache-Control: max-age=60\r\nContent-Encoding: deflate\r\nVary: Accept-Encoding",
            first: ["Accept-Encoding: deflate"], second: [], isCached: false),
        Case(
            section: "9110 8.4", response: "Cache-Control: max-age=60\r\nContent-Encoding: deflate",
            first: ["Accept-Encoding: deflate"], isCached: true),
        // Freshness.
        Case(section: "9111 5.1", response: "Cache-Control: max-age=60\r\nAge: 7200, 0", isCached: false),
        Case(section: "9111 5.1", response: "Cache-Control: max-age=60\r\nAge: 7200\r\nAge: 0", isCached: false),
        Case(section: "9111 5.1", response: "Cache-Control: max-age=60\r\nAge: 0, 7200", isCached: true),
        Case(section: "9111 5.1", response: "Cache-Control: max-age=60\r\nAge: -7200", isCached: true),
        Case(section: "9111 5.3", response: "Expires: Thu, 18 Aug 2050 02:01:18 AEST", isCached: false),
        Case(section: "9111 5.3", response: "Expires: 0\r\nExpires: \(future)", isCached: false),
        Case(section: "9111 5.2", response: "Cache-Control: a=\"b, max-age=60\"", isCached: false),
        Case(section: "9111 5.2", response: "Cache-Control: a=\"b, private\", max-age=60", isCached: true),
        Case(section: "9111 5.2", response: "Cache-Control: max-age=60, private;", isCached: false),
        Case(section: "9111 5.2", response: "Cache-Control: max-age=60, max-age=0", isCached: false),
        Case(section: "9111 4.2.1", response: "Cache-Control: max-age=60, s-maxage=0", isCached: false),
        Case(section: "9111 4.2.1", response: "Cache-Control: max-age=0, s-maxage=60", isCached: true),
        Case(section: "9111 4.2.1", response: "Expires: \(future)", isCached: true),
        Case(section: "9111 4.2.1", response: "Expires: Friday, 06-Nov-94 08:49:37 GMT", isCached: false),
        Case(section: "9111 4.2.1", response: "Expires: Fri Nov  6 08:49:37 2094", isCached: true),
        Case(section: "9111 4.2.1", response: "Cache-Control: max-age=0\r\nExpires: \(future)", isCached: false),
        Case(section: "9111 4.2.1", response: "Cache-Control: max-age=\"60\"", isCached: true),
        Case(section: "9111 4.2.1", response: "Cache-Control: max-age=sixty", isCached: false),
        Case(section: "9111 4.2.1", response: "Cache-Control: max-age=99999999999999999999", isCached: true),
        Case(section: "9111 4.2.3", response: "Cache-Control: max-age=60\r\nAge: 30", isCached: true),
        Case(section: "9111 4.2.3", response: "Cache-Control: max-age=60\r\nAge: 60", isCached: false),
        Case(section: "9111 4.2.3", response: "Cache-Control: max-age=60\r\nDate: \(past)", isCached: true),
        Case(section: "9111 4.2.2", response: "Last-Modified: \(past)", isCached: false),
        // Request directives are advisory, and clients could use them to overload the backend.
        Case(
            section: "9111 5.2.1.1", response: "Cache-Control: max-age=60\r\nAge: 9",
            second: ["Cache-Control: max-age=0"], isCached: true),
        Case(
            section: "9111 5.2.1.4", response: "Cache-Control: max-age=60", second: ["Cache-Control: no-cache"],
            isCached: true),
        Case(section: "9111 5.4", response: "Cache-Control: max-age=60", second: ["Pragma: no-cache"], isCached: true),
        // Response directives.
        Case(section: "9111 5.1", response: "Cache-Control: max-age=60\r\nAge: 99999999999999999999", isCached: false),
        Case(section: "9111 5.2.2.1", response: "Cache-Control: max-age=0", isCached: false),
        Case(section: "9111 5.2.2.2", response: "Cache-Control: max-age=60, must-revalidate", isCached: true),
        Case(
            section: "9111 5.2.2.3", response: "Cache-Control: max-age=60, must-understand, no-store", status: 299,
            isCached: false),
        Case(section: "9111 5.2.2.6", response: "Cache-Control: max-age=60, no-transform", isCached: true),
        Case(section: "9111 5.2.2.10", response: "Cache-Control: s-maxage=60", isCached: true),
        Case(section: "9111 5.2.3", response: "Cache-Control: max-age=60, community=\"UCI\"", isCached: true),
        Case(section: "9111 5.4", response: "Cache-Control: max-age=60\r\nPragma: no-cache", isCached: true),
        Case(section: "9111 5.2.2.4", response: "Cache-Control: no-cache, max-age=60", isCached: false),
        Case(section: "9111 5.2.2.5", response: "Cache-Control: max-age=60, No-Store", isCached: false),
        Case(section: "9111 5.2.2.7", response: "Cache-Control: private, max-age=60", isCached: false),
        Case(section: "9111 5.2.2.7", response: "Cache-Control: max-age=60, private=\"x-a\"", isCached: false),
        Case(section: "9111 5.2.2.7", response: "Cache-Control: max-age=60\r\nCache-Control: private", isCached: false),
        Case(section: "9111 5.2.2.9", response: "Cache-Control: public", isCached: false),
        Case(section: "9111 5.3", response: "Expires: 0", isCached: false),
        Case(section: "9111 7.3", response: "Cache-Control: public, max-age=60\r\nSet-Cookie: a=1", isCached: false),
        // Targeted cache control fields.
        Case(
            section: "9213 2.1", response: "Cache-Control: no-store\r\nCDN-Cache-Control: max-age=60, &",
            isCached: false),
        Case(
            section: "9213 2.1", response: "Cache-Control: no-store\r\nCDN-Cache-Control: max-age=\"60\"",
            isCached: false),
        Case(
            section: "9213 2.1", response: "Cache-Control: max-age=60\r\nCDN-Cache-Control: max-age =0", isCached: true),
        Case(
            section: "9213 2.1", response: "Cache-Control: max-age=60\r\nCDN-Cache-Control: No-Store", isCached: false),
        Case(section: "9213 2.2", response: "Cache-Control: no-store\r\nCDN-Cache-Control: max-age=60", isCached: true),
        Case(
            section: "9213 2.2", response: "Cache-Control: max-age=60\r\nCDN-Cache-Control: no-store", isCached: false),
        Case(section: "9213 2.2", response: "Expires: \(future)\r\nCDN-Cache-Control: public", isCached: false),
        Case(section: "9213 2.1", response: "Cache-Control: max-age=60\r\nCDN-Cache-Control: ", isCached: true),
        Case(
            section: "9213 2.2", response: "CDN-Cache-Control: max-age=60", first: ["Authorization: a"], isCached: false
        ),
        Case(section: "9213 2.2", response: "CDN-Cache-Control: max-age=60", first: ["Cookie: a=1"], isCached: false),
        Case(section: "9213 2.2", response: "CDN-Cache-Control: s-maxage=60", first: ["Cookie: a=1"], isCached: true),
    ]

    @Test(arguments: cases) func conformsToRFC(testCase: Case) throws {
        let harness = try RouteHarness(
            RouteBehavior(cache: CachePolicy()), status: testCase.status,
            responding: "\(testCase.response)\r\nContent-Length: 2\r\n\r\nok")
        #expect(try harness.request("/", method: testCase.method, fields: testCase.first).text == "ok")
        let again = try harness.request("/", method: testCase.method, fields: testCase.second ?? testCase.first)
        #expect(again.text == "ok" && again.status == testCase.status)
        #expect((harness.backend.requests.count == 1) == testCase.isCached)
    }

    @Test func responsesWithoutFreshnessUseTheRoutesLifetime() throws {
        for (status, isCached) in [(200, true), (404, false), (302, false), (500, false)] {
            let harness = try RouteHarness(
                RouteBehavior(cache: CachePolicy(lifetime: .seconds(60))), status: status,
                responding: "Content-Length: 2\r\n\r\nok")
            for _ in 0..<2 { _ = try harness.request("/") }
            #expect((harness.backend.requests.count == 1) == isCached, "\(status)")
        }
    }

    @Test func aClientWithARolledBackVersionGetsTheOlderOne() throws {
        let harness = try RouteHarness(
            RouteBehavior(cache: CachePolicy(lifetime: .seconds(60))),
            responding: "Last-Modified: Sun, 06 Nov 1994 08:49:37 GMT\r\nContent-Length: 2\r\n\r\nok")
        _ = try harness.request("/")
        #expect(try harness.request("/", fields: ["If-Modified-Since: Mon, 07 Nov 1994 08:49:37 GMT"]).text == "ok")
        #expect(harness.backend.requests.count == 1)
    }

    @Test func aDateAloneRevalidatesNothing() throws {
        let harness = try RouteHarness(
            RouteBehavior(cache: CachePolicy()),
            responding: "Cache-Control: max-age=5, stale-if-error=60\r\nAge: 9\r\n"
                + "Last-Modified: Sun, 06 Nov 1994 08:49:37 GMT\r\nContent-Length: 2\r\n\r\nok")
        for _ in 0..<2 { _ = try harness.request("/") }
        #expect(harness.backend.requests.map { $0["If-Modified-Since"] } == [nil, nil])
    }
}
