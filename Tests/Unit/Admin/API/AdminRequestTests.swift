import Admin
import HTTP
import Model
import Testing

@Suite struct AdminRequestTests {
    @Test(arguments: [
        ("/v1/config", ["v1", "config"]), ("/", []), ("//v1//config/", ["v1", "config"]),
        ("/a%2Fb/%5b::1%5D:80", ["a/b", "[::1]:80"]), ("/%c3%bc", ["ü"]),
    ])
    func splitsAndDecodesPathSegments(path: String, expected: [String]) {
        #expect(AdminRequest.segments(path) == expected)
    }

    @Test(arguments: [
        ("a=1&b=2", ["a": "1", "b": "2"]), ("", [:]), ("stale", ["stale": ""]), ("a=1&a=2", ["a": "2"]),
        ("name=x%20%3D%26y", ["name": "x =&y"]), ("a==", ["a": "="]),
    ])
    func parsesQuery(text: String, expected: [String: String]) {
        #expect(AdminRequest.query(text) == expected)
    }

    @Test(arguments: ["%", "%4", "%zz", "a%ff", "%c3%28"])
    func rejectsInvalidPercentEncoding(text: String) {
        #expect(AdminRequest.segments("/\(text)") == nil)
        #expect(AdminRequest.query("a=\(text)") == nil)
    }

    @Test(arguments: [("0", 0), ("18446744073709551615", UInt64.max)])
    func parsesRevision(text: String, number: UInt64) {
        #expect(ConfigurationRevision(parsing: text)?.number == number)
    }

    @Test(arguments: ["", "+1", "-1", "1 ", "18446744073709551616", "١"])
    func rejectsInvalidRevision(text: String) {
        #expect(ConfigurationRevision(parsing: text) == nil)
    }
}
