import Gateway
import Posix
import Testing

/// The rules of RFC 9111, RFC 5861 and RFC 9213 for a shared cache, section by section. Each case sends two requests.
/// `CacheScenarioTests` covers the sections that need more.
@Suite struct CacheRuleTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let section: String
        /// The fields of the backend's response.
        let answer: String
        var status = 200
        var method = "GET"
        /// The fields of the first request. The second request uses `second`, or the same fields if that is nil.
        var first: [String] = []
        var second: [String]?
        /// Whether the second request is served from the cache.
        let isKept: Bool

        var testDescription: String { "\(section): \(status) \(answer) \(first) \(second ?? first)" }
    }

    private static let past = "Sun, 06 Nov 1994 08:49:37 GMT"
    private static let future = "Fri, 06 Nov 2094 08:49:37 GMT"

    static let cases: [Case] = [
        // Storing.
        Case(section: "9111 3", answer: "Cache-Control: max-age=60", isKept: true),
        Case(section: "9111 3", answer: "Cache-Control: max-age=60", method: "POST", isKept: false),
        Case(section: "9111 3", answer: "Cache-Control: max-age=60", method: "OPTIONS", isKept: false),
        Case(section: "9111 3", answer: "Cache-Control: max-age=60", status: 404, isKept: true),
        Case(section: "9111 3", answer: "Cache-Control: max-age=60", status: 302, isKept: true),
        Case(section: "9111 3", answer: "X-A: 1", isKept: false),
        Case(
            section: "9111 3.3", answer: "Cache-Control: max-age=60\r\nContent-Range: bytes 0-1/9", status: 206,
            isKept: false),
        Case(
            section: "9111 3.4", answer: "Cache-Control: max-age=60", first: ["Range: bytes=0-0"], second: [],
            isKept: false),
        Case(section: "9111 3.5", answer: "Cache-Control: max-age=60", first: ["Authorization: a"], isKept: false),
        Case(
            section: "9111 3.5", answer: "Cache-Control: public, max-age=60", first: ["Authorization: a"], isKept: true),
        Case(section: "9111 3.5", answer: "Cache-Control: s-maxage=60", first: ["Authorization: a"], isKept: true),
        Case(section: "9111 3.5", answer: "Cache-Control: max-age=60", second: ["Authorization: a"], isKept: false),
        // Variant selection.
        Case(section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nVary: *", isKept: false),
        Case(section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nVary: X-A", first: ["X-A: 1"], isKept: true),
        Case(
            section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nVary: X-A", first: ["X-A: 1"], second: [],
            isKept: false),
        Case(
            section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nVary: X-A", first: ["X-A: "], second: [],
            isKept: false),
        Case(
            section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nvary: x-b, x-a", first: ["X-A: 1", "X-A: 2"],
            second: ["x-a: 1, 2"], isKept: true),
        Case(
            section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nVary: Accept-Encoding",
            first: ["Accept-Encoding: gzip, deflate, br"], second: ["Accept-Encoding: br;q=1.0,gzip"], isKept: true),
        Case(
            section: "9111 4.1", answer: "Cache-Control: max-age=60\r\nVary: Accept-Encoding",
            first: ["Accept-Encoding: gzip"], second: ["Accept-Encoding: br"], isKept: false),
        // Freshness.
        Case(section: "9111 4.2.1", answer: "Cache-Control: max-age=60, s-maxage=0", isKept: false),
        Case(section: "9111 4.2.1", answer: "Cache-Control: max-age=0, s-maxage=60", isKept: true),
        Case(section: "9111 4.2.1", answer: "Expires: \(future)", isKept: true),
        Case(section: "9111 4.2.1", answer: "Expires: Friday, 06-Nov-94 08:49:37 GMT", isKept: false),
        Case(section: "9111 4.2.1", answer: "Expires: Fri Nov  6 08:49:37 2094", isKept: true),
        Case(section: "9111 4.2.1", answer: "Cache-Control: max-age=0\r\nExpires: \(future)", isKept: false),
        Case(section: "9111 4.2.1", answer: "Cache-Control: max-age=\"60\"", isKept: true),
        Case(section: "9111 4.2.1", answer: "Cache-Control: max-age=sixty", isKept: false),
        Case(section: "9111 4.2.1", answer: "Cache-Control: max-age=99999999999999999999", isKept: true),
        Case(section: "9111 4.2.3", answer: "Cache-Control: max-age=60\r\nAge: 30", isKept: true),
        Case(section: "9111 4.2.3", answer: "Cache-Control: max-age=60\r\nAge: 60", isKept: false),
        Case(section: "9111 4.2.3", answer: "Cache-Control: max-age=60\r\nDate: \(past)", isKept: false),
        Case(section: "9111 4.2.2", answer: "Last-Modified: \(past)", isKept: false),
        // Request directives are advisory, and clients could use them to overload the backend.
        Case(
            section: "9111 5.2.1.1", answer: "Cache-Control: max-age=60\r\nAge: 9",
            second: ["Cache-Control: max-age=0"], isKept: true),
        Case(
            section: "9111 5.2.1.4", answer: "Cache-Control: max-age=60", second: ["Cache-Control: no-cache"],
            isKept: true),
        Case(section: "9111 5.4", answer: "Cache-Control: max-age=60", second: ["Pragma: no-cache"], isKept: true),
        // Response directives.
        Case(section: "9111 5.1", answer: "Cache-Control: max-age=60\r\nAge: 99999999999999999999", isKept: false),
        Case(section: "9111 5.2.2.1", answer: "Cache-Control: max-age=0", isKept: false),
        Case(section: "9111 5.2.2.2", answer: "Cache-Control: max-age=60, must-revalidate", isKept: true),
        Case(
            section: "9111 5.2.2.3", answer: "Cache-Control: max-age=60, must-understand, no-store", status: 299,
            isKept: false),
        Case(section: "9111 5.2.2.6", answer: "Cache-Control: max-age=60, no-transform", isKept: true),
        Case(section: "9111 5.2.2.10", answer: "Cache-Control: s-maxage=60", isKept: true),
        Case(section: "9111 5.2.3", answer: "Cache-Control: max-age=60, community=\"UCI\"", isKept: true),
        Case(section: "9111 5.4", answer: "Cache-Control: max-age=60\r\nPragma: no-cache", isKept: true),
        Case(section: "9111 5.2.2.4", answer: "Cache-Control: no-cache, max-age=60", isKept: false),
        Case(section: "9111 5.2.2.5", answer: "Cache-Control: max-age=60, No-Store", isKept: false),
        Case(section: "9111 5.2.2.7", answer: "Cache-Control: private, max-age=60", isKept: false),
        Case(section: "9111 5.2.2.7", answer: "Cache-Control: max-age=60, private=\"x-a\"", isKept: false),
        Case(section: "9111 5.2.2.7", answer: "Cache-Control: max-age=60\r\nCache-Control: private", isKept: false),
        Case(section: "9111 5.2.2.9", answer: "Cache-Control: public", isKept: false),
        Case(section: "9111 5.3", answer: "Expires: 0", isKept: false),
        Case(section: "9111 7.3", answer: "Cache-Control: public, max-age=60\r\nSet-Cookie: a=1", isKept: false),
        // Targeted cache control fields.
        Case(section: "9213 2.2", answer: "Cache-Control: no-store\r\nCDN-Cache-Control: max-age=60", isKept: true),
        Case(section: "9213 2.2", answer: "Cache-Control: max-age=60\r\nCDN-Cache-Control: no-store", isKept: false),
        Case(section: "9213 2.2", answer: "Expires: \(future)\r\nCDN-Cache-Control: public", isKept: false),
        Case(section: "9213 2.1", answer: "Cache-Control: max-age=60\r\nCDN-Cache-Control: ", isKept: true),
        Case(section: "9213 2.2", answer: "CDN-Cache-Control: max-age=60", first: ["Authorization: a"], isKept: false),
        Case(section: "9213 2.2", answer: "CDN-Cache-Control: max-age=60", first: ["Cookie: a=1"], isKept: false),
        Case(section: "9213 2.2", answer: "CDN-Cache-Control: s-maxage=60", first: ["Cookie: a=1"], isKept: true),
    ]

    @Test(arguments: cases) func asTheTextSays(one: Case) throws {
        let bench = try RouteHarness(
            RouteBehavior(cache: CachePolicy()), status: one.status,
            answering: "\(one.answer)\r\nContent-Length: 2\r\n\r\nok")
        #expect(try bench.ask("/", method: one.method, fields: one.first).text == "ok")
        let again = try bench.ask("/", method: one.method, fields: one.second ?? one.first)
        #expect(again.text == "ok" && again.status == one.status)
        #expect((bench.backend.requests.count == 1) == one.isKept)
    }

    @Test func answersThatSayNothingHaveTheTimeOfTheRoute() throws {
        for (status, isKept) in [(200, true), (404, true), (302, false), (500, false)] {
            let bench = try RouteHarness(
                RouteBehavior(cache: CachePolicy(lifetime: .seconds(60))), status: status,
                answering: "Content-Length: 2\r\n\r\nok")
            for _ in 0..<2 { _ = try bench.ask("/") }
            #expect((bench.backend.requests.count == 1) == isKept, "\(status)")
        }
    }
}
