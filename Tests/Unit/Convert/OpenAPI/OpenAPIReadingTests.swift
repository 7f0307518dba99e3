import Convert
import Model
import Testing

struct OpenAPIReadingTests {
    private static let plain = "openapi: 3.0.3\npaths:\n  /a:\n    get:\n      security: [{ missing: [] }]\n"
    /// LibYAML would refuse the escaped emoji, and a colon on a line of its own.
    private static let json = """
        {"x-a": "\\ud83d\\udcda", "openapi"
        : "3.0.3", "paths":
        \t{"\\/a":
        {"get": {"security": [{"missing": []}]}}}}
        """

    private func message(_ text: String) -> String {
        #expect(throws: SourceError.self) { try ConvertedAPI(bytes: Array(text.utf8)) }?.description ?? ""
    }

    @Test(arguments: [
        Array(plain.utf8), Array(("\u{feff}" + plain).utf8), Array(plain.replacing("\n", with: "\r\n").utf8),
        Array((plain + "---\n").utf8), Array(json.utf8), Array(("\u{feff}" + json).utf8),
        ("\u{feff}" + plain).utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] },
    ])
    func readsEachSpelling(bytes: [UInt8]) throws {
        #expect(Conversion.isOpenAPI(bytes))
        let api = try ConvertedAPI(bytes: bytes)
        #expect(try api.outcome("GET", "/a") == "403")
        #expect(api.conversion.directives.map(\.line.number) == [4])
    }

    @Test func leavesOtherFilesToTheirConverters() {
        #expect(!Conversion.isOpenAPI(Array(#"server { return 200 '{"openapi": "3.0.0"}'; }"#.utf8)))
    }

    @Test func followsAliasesMergesAndReferences() throws {
        let api = try ConvertedAPI(
            """
            x-secured: &secured { security: [{ jwt: [] }] }
            x-open: &open { security: [] }
            x-items: [{ get: *secured }]
            paths:
              /a: { get: { <<: [*secured, *open] }, put: { security: [], <<: *secured } }
              /b/{id}: { $ref: "#/x-items/0", put: {} }
              /c: { $ref: "#/paths/~1b~1%7Bid%7D" }
              /d: { get: { $ref: "#/x-secured" } }
            """)
        for path in ["/a", "/b/7", "/c", "/d"] { #expect(try api.outcome("GET", path) == "api-jwt") }
        for path in ["/a", "/b/7", "/c"] { #expect(try api.outcome("PUT", path) == "open") }
    }

    @Test func doesNotReadSchemas() throws {
        let api = try ConvertedAPI(
            """
            x-tree: { $ref: "#/x-tree", a: 1, a: 2 }
            paths: { /a: { get: { requestBody: { $ref: "#/x-tree" }, responses: { $ref: other.yaml }, tag: a } } }
            """)
        #expect(try api.outcome("GET", "/a") == "open")
        #expect(api.notes.contains(#""tag" (line 3)"#))
    }

    @Test(arguments: [
        ("paths: { /a: { $ref: '#/paths/~1b' },\n /b: { $ref: '#/paths/~1a' } }", "2: this $ref is in a cycle"),
        ("paths: { /a: { $ref: 'https://a.example/b#/c' } }", "2: only references that start with #/"),
        ("paths: { /a: { get: { $ref: get.yaml } } }", "2: only references that start with #/"),
        ("paths: { /a: { $ref: '#/b' } }", "2: this $ref leads nowhere"),
        ("x-a: { get: {} }\npaths: { /a: { $ref: '#/x-a', get: {} } }", #"2: "get" is also set"#),
        ("paths: { /a: { get: { security: [{ a: [] }],\n security: [] } } }", #"3: "security" occurs twice"#),
        ("paths: { /a: { get: {},\n security: [{ a: [] }] } }", #"3: "security" has no meaning here"#),
        ("paths: { /a: { get: { Security: [{ a: [] }] } } }", #"2: "Security" has no meaning here"#),
        ("paths: { /a: { get: { security: { a: [] } } } }", "2: security must be a list"),
        ("paths: { /a: { get: { security: } } }", "2: security must be a list, but is null"),
        ("paths: { /a: { get: { security: [~] } } }", "2: a security requirement must be an object"),
        ("paths: { a: { get: {} } }", "2: a path must start with a slash"),
        ("paths: { '/{a': { get: {} } }", "2: the path has a brace"),
        ("paths: { /a/../b: { get: {} } }", "2: no request can have this path"),
        ("paths: { '\(String(repeating: "/{a}", count: 17))': { get: {} } }", "2: the gateway refuses"),
        ("servers: [{ url: 'https://{a}' }]", #"2: the server's variable "a" has no default"#),
        ("servers: [{ url: a.example/v1 }]", "2: this server's url is neither"),
        ("paths: {}", "1: paths has no operation"), ("a: b: c", "2: this line is not valid YAML"),
        ("x-a:\n\tb: c", "3: this line is not valid YAML: found character that cannot start any token; indent with"),
        ("x-a: &a [*a]", "2: this line has an alias"), ("---\na: b", "3: this line starts a second document"),
        ("x-a: { <<: {}, <<: {} }", "2: this line repeats <<"), ("x-a: \u{1}", "2: this line is not printable"),
        ("x-a: " + String(repeating: "[", count: 100), "2: this line is nested deeper"),
    ])
    func explainsAMistake(text: String, expected: String) {
        let message = message("openapi: 3.0.3\n\(text)\n")
        #expect(message.hasPrefix("api.yaml:\(expected)"), "\(message)")
    }

    @Test func namesOtherVersions() {
        #expect(message(#"{"swagger": "2.0"}"#).contains("this is Swagger 2.0"))
        #expect(message("openapi: 3.2.0").contains(#"not "3.2.0""#))
        #expect(message("{\n\"openapi\": }").hasPrefix("api.yaml:2: this line is not valid JSON"))
    }

    @Test func refusesAliasesThatMultiplyOrNest() {
        let wide = (1...30).map { "x-\($0): &a\($0) [*a\($0 - 1), *a\($0 - 1)]" }
        #expect(message((["x-0: &a0 a"] + wide).joined(separator: "\n")).contains("counting what aliases repeat"))
        let deep = (1...70).map { "x-\($0): &a\($0) [*a\($0 - 1)]" }
        #expect(message((["x-0: &a0 a"] + deep).joined(separator: "\n")).contains("nested deeper"))
    }

    @Test func refusesReferencesThatMultiply() {
        let paths = (0..<200).map { "  /\($0): { $ref: '#/x-item' }" }.joined(separator: "\n")
        let item = "{ get: { summary: \(String(repeating: "a", count: 100_000)) } }"
        #expect(message("openapi: 3.0.3\nx-item: \(item)\npaths:\n\(paths)").contains("what their references repeat"))
    }

    @Test func statesTheLimitsOfAPart() {
        let item = "{ get: {}, put: {}, post: {}, delete: {}, patch: {}, head: {}, options: {} }"
        func document(paths count: Int, below prefix: String) -> String {
            "openapi: 3.0.3\nx-item: &item \(item)\npaths:\n"
                + (0..<count).map { "  /\(prefix)\($0): *item\n" }.joined()
        }
        #expect(message(document(paths: 1429, below: "")).contains("at most 10000 routes"))
        #expect(message(document(paths: 420, below: String(repeating: "a", count: 1000))).contains("at most 3 MiB"))
    }
}
