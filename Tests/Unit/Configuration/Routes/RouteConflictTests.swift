import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Tests that a route is rejected if an earlier one takes all of its requests.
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

    @Test(arguments: [
        ("", ""), ("", "everyHost: true"), ("", "path: ['/b', '/a/']"),
        ("match: { headers: { A: '1' } }", "match: { headers: { a: '1' } }"),
    ])
    func rejectsDuplicates(one: String, other: String) {
        let second = other.contains("path:") ? "{ upstream: 'a', \(other) }" : route(other)
        #expect(problems("\(route(one)), \(second)") == [Self.duplicate])
    }

    @Test func parametersDifferByTheirRegexesAndNotByTheirNames() {
        let first = "{ path: '/a/{id}', upstream: 'a' }"
        #expect(
            problems("\(first), { path: '/a/{name}', upstream: 'a' }") == ["routes[1]: \"* /a/{}\" is listed twice"])
        #expect(problems("\(first), { path: '/a/{id:[0-9]+}', upstream: 'a' }") == [])
    }

    @Test(arguments: [
        ("match: { headers: { A: '1' } }", "match: { headers: { B: '1' } }"),
        ("match: { methods: ['GET'] }", "match: { methods: ['HEAD'] }"),
        ("match: { path: { regex: '/a/[0-9]+/b' } }", "match: { path: { regex: '/a/[0-9]+/c' } }"),
        ("listeners: ['http']", "listeners: ['http', 'internal']"),
    ])
    func acceptsTies(one: String, other: String) throws {
        let loaded = try RouteFile.load("\(route(one)), \(route(other))", RouteFile.upstreams)
        #expect(loaded.value.routes.count == 2)
    }

    @Test func oneHostAndPathHasABoundedNumberOfRoutes() {
        let routes = (0...256).map { route("match: { headers: { A: '\($0)' } }") }.joined(separator: ", ")
        #expect(problems(routes) == ["routes[256]: there are more than 256 routes for \"* /a\""])
    }
}
