import Configuration
import Testing

@testable import GatewayTestKit

/// Tests that routes are rejected if only their order in the file could decide between them.
@Suite struct RouteConflictTests {
    private func problems(_ routes: String) -> [String] {
        do {
            _ = try RouteFile.read(routes, RouteFile.upstreams)
            return []
        } catch let error as ConfigurationProblems {
            return error.problems.map { "\($0.path): \($0.message)" }
        } catch {
            return ["\(error)"]
        }
    }

    private func route(_ rest: String) -> String { "{ path: '/a', upstream: 'a', \(rest) }" }

    @Test(arguments: [
        ("", "match: { methods: ['GET'] }"), ("match: { methods: ['GET'] }", "match: { methods: ['POST'] }"),
        ("match: { headers: { A: '1' } }", "match: { headers: { a: '2' } }"),
        ("match: { headers: { A: '1' } }", "match: { headers: { A: true } }"),
        ("match: { headers: { A: '1' } }", "match: { query: { A: '1' } }"),
        ("match: { query: { a: { prefix: 'b' } } }", "match: { query: { a: { prefix: 'c' } } }"),
        ("match: { query: { a: { regex: '[0-9]' } } }", "match: { query: { a: 'x' } }"),
        ("match: { headers: { A: true } }", "match: { headers: { A: false } }"),
        ("listeners: ['http']", "listeners: ['internal']"), ("", "listeners: ['http']"), ("", "pathType: 'exact'"),
        ("", "host: 'a.org'"), ("host: 'a.org'", "host: '*.a.org'"),
    ])
    func acceptsMoreSpecificOrDisjointRoutes(one: String, other: String) {
        #expect(problems("\(route(one)), \(route(other))") == [])
        #expect(problems("\(route(other)), \(route(one))") == [])
    }

    private static let duplicate = "routes[1]: \"* /a\" is listed twice"
    private static let ambiguous =
        "routes[1]: matches the same requests as the route on line 1, and neither is more specific"

    @Test(arguments: [
        ("", "", duplicate), ("", "everyHost: true", duplicate), ("", "path: ['/b', '/a/']", duplicate),
        ("match: { headers: { A: '1' } }", "match: { headers: { a: '1' } }", ambiguous),
        ("match: { headers: { A: '1' } }", "match: { headers: { B: '1' } }", ambiguous),
        ("match: { methods: ['GET'] }", "match: { methods: ['HEAD'] }", ambiguous),
        ("match: { query: { a: { regex: '.*' } } }", "match: { query: { a: { regex: 'b' } } }", ambiguous),
        ("listeners: ['http']", "listeners: ['http', 'internal']", ambiguous),
    ])
    func rejectsAmbiguousRoutes(one: String, other: String, expected: String) {
        let second = other.contains("path:") ? "{ upstream: 'a', \(other) }" : route(other)
        #expect(problems("\(route(one)), \(second)") == [expected])
    }

    @Test func oneHostAndPathHasABoundedNumberOfRoutes() {
        let routes = (0...256).map { route("match: { headers: { A: '\($0)' } }") }.joined(separator: ", ")
        #expect(problems(routes) == ["routes[256]: there are more than 256 routes for \"* /a\""])
    }
}
