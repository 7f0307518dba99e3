import Configuration
import Model
import Testing

@Suite struct RouteTestFileTests {
    private func read(_ text: String) throws(ConfigurationProblems) -> [RouteTestCase] {
        try RouteTestCase.read(Array(text.utf8), file: "t")
    }

    @Test func nullIsAnExpectationAndNotAnOmittedKey() throws {
        let cases = try read(
            """
            { cases: [
              { request: "http://a/", expect: { route: null, status: null, upstream: null, requestHeaders: { A: null } } },
              { name: "two", request: { url: "http://a/", headers: { A: ["1", "2"] } }, expect: { status: "404" } } ] }
            """)
        #expect(cases.map(\.line) == [2, 3] && cases.map(\.name) == ["GET http://a/", "two"])
        #expect(
            cases[0].expectations == [
                .route(nil), .status(nil), .upstreams([]), .requestHeader(.init(name: "A", values: [])),
            ])
        #expect(cases[1].request.headers == ["A: 1", "A: 2"] && cases[1].expectations == [.status(404)])
    }

    @Test(arguments: [("{}", "cases: missing"), ("{ cases: [] }", "found 0 elements"), ("", "syntax")])
    func refusesAFileWithoutCases(text: String, problem: String) {
        #expect(#expect(throws: ConfigurationProblems.self) { try read(text) }?.description.contains(problem) == true)
    }

    @Test(arguments: [
        (#"request: "http://a/""#, "expect: missing"),
        (#"request: "http://a/", expect: {}"#, "expects nothing"),
        (#"request: "http://a/", expect: { requestHeaders: {} }"#, "expects nothing"),
        (#"request: "http://a/", expect: { status: 404, upstram: "a" }"#, #"did you mean "upstream"?"#),
        (#"request: "http://a/", expect: { status: 404, path: null }"#, "found null"),
        (#"request: "http://a/", expect: { status: 404, status: 200 }"#, "expect.status"),
        (#"request: "/a", expect: { status: 404 }"#, "is not a URL"),
        (#"request: { url: "http://a/", method: "post" }, expect: { status: 404 }"#, "not uppercase"),
        (#"request: { url: "http://a/", headers: { A: "1\r\nB: 2" } }, expect: { status: 404 }"#, "control character"),
    ])
    func namesTheLineOfAMalformedCase(members: String, problem: String) throws {
        let error = try #require(
            #expect(throws: ConfigurationProblems.self) { try read("{ cases: [\n{ \(members) }] }") })
        #expect(error.problems.map(\.line) == [2] && error.description.contains(problem), "\(error)")
    }
}
