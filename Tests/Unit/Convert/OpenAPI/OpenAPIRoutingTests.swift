import Configuration
import Convert
import Model
import Testing

struct OpenAPIRoutingTests {
    private static let secured = "{ security: [{ password: [] }] }"
    private static let password = "basic local-group:api"

    @Test func routesMethodsAndRefusesTheRest() throws {
        let api = try ConvertedAPI(
            paths: "/pets/{id}: { get: { operationId: getPet }, delete: { operationId: removePet }, trace: {} }",
            "/pets/mine: { post: {} }", "/pets/hidden: {}", "x-note: 1")
        #expect(try api.route("GET", "/pets/7")?.name == "getPet")
        #expect(try api.route("HEAD", "/pets/7")?.name == "getPet")
        #expect(try api.route("DELETE", "/pets/7")?.name == "removePet")
        #expect(try api.route("POST", "/pets/mine")?.name == "post-pets-mine")
        for (method, path) in [
            ("PUT", "/pets/7"), ("OPTIONS", "/pets/7"), ("GET", "/pets/mine"), ("GET", "/pets/hidden"),
        ] {
            #expect(try api.outcome(method, path) == "405")
        }
        #expect(api.conversion.gatewayFile.contains(#"Allow: "DELETE, GET, HEAD""#))
        #expect(try api.outcome("GET", "/pets/7/") == "404")
        #expect(try api.outcome("GET", "/pets") == "404")
        #expect(try api.outcome("GET", "/other") == "no route")
        #expect(api.notes.contains("refuses TRACE"))
    }

    @Test(arguments: [
        ("/{name}.json", "/a.b.json", "/axjson"), ("/{name}:cancel", "/a%3Acancel", "/:cancel"),
        ("/{a}...{b}", "/x...y", "/x..y"), ("/{path}/{rest}/{1}/{a.b}/{a_b}/{}", "/a/b/c/d/e/f", "/a/b/c/d/e"),
        ("/a/", "/a/", "/a"), ("/", "/", "/a"), ("/a//b", "/a/b", "/a"), ("/a?beta=true", "/a", "/a/b"),
        ("/a#Action=B", "/a", "/a/b"), ("/bü cher", "/b%C3%BC%20cher", "/b"), ("/a(${id})", "/a($7)", "/a7"),
    ])
    func matchesWhatThePathSays(path: String, matching: String, other: String) throws {
        let api = try ConvertedAPI(paths: "'\(path)': { get: {} }")
        #expect(try api.outcome("GET", matching) == "open")
        #expect(try api.outcome("GET", other) != "open")
    }

    @Test func claimsOnlyThePrefixThatPathsShare() throws {
        let api = try ConvertedAPI(paths: "/api/v2/a: { get: { operationId: 一覧 } }", "/api/v2/b/{id}: { get: {} }")
        #expect(try api.route("GET", "/api/v2/a")?.name == "get-api-v2-a")
        #expect(try api.outcome("GET", "/api/v2/a.json") == "404")
        #expect(try api.outcome("GET", "/api/v1/a") == "no route")
    }

    @Test func prefersTheLongerAffix() throws {
        let api = try ConvertedAPI(
            paths: "/{a}.gz: { get: { operationId: gz } }", "/{a}.tar.gz: { get: { operationId: tar } }")
        #expect(try api.route("GET", "/a.tar.gz")?.name == "tar")
        #expect(try api.route("GET", "/a.gz")?.name == "gz")
    }

    @Test(arguments: [
        ("[]", "a.example", "/p"), ("[{ url: /v1/ }]", "a.example", "/v1/p"), ("[{ url: ./v1 }]", "a.example", "/v1/p"),
        ("[{ url: 'https://B.example:8443' }, { url: /v2 }]", "b.example", "/p"),
        ("[{ url: //b.example/v1 }]", "b.example", "/v1/p"),
        (
            "[{ url: '{s}://b.example/{v}', variables: { s: { default: http }, v: { default: 2 } } }]", "b.example",
            "/2/p"
        ),
    ])
    func followsTheFirstServer(servers: String, host: String, path: String) throws {
        let api = try ConvertedAPI("servers: \(servers)\npaths: { /p: { get: {} } }")
        #expect(try api.outcome("GET", path, host: host) == "open")
        #expect(try api.outcome("GET", path, host: "c.example") == (host == "a.example" ? "open" : "no route"))
    }

    @Test func followsTheServersOfPathsAndOperations() throws {
        let text = """
            servers: [{ url: "https://a.example/v1" }]
            paths:
              /p: { get: {} }
              /q: { servers: [{ url: /v2 }], get: {}, put: { servers: [{ url: "https://b.example" }] } }
            """
        let api = try ConvertedAPI(text)
        #expect(try api.outcome("GET", "/v2/q") == "open")
        #expect(try api.outcome("PUT", "/v2/q") == "405")
        #expect(try api.outcome("PUT", "/q", host: "b.example") == "open")
        #expect(try api.outcome("GET", "/v1/q") == "404")
        let moved = try ConvertedAPI(text) { ($0.hosts, $0.basePath) = (["c.example"], "/api") }
        #expect(try moved.outcome("GET", "/api/p", host: "c.example") == "open")
        #expect(try moved.outcome("PUT", "/q", host: "c.example") == "open")
        #expect(try moved.outcome("GET", "/api/p") == "no route")
    }

    @Test func forwardsPreflightsOnlyIfAsked() throws {
        let headers = ["Origin: https://b.example", "Access-Control-Request-Method: GET"]
        let path = "/a: { get: \(Self.secured) }"
        #expect(try ConvertedAPI(paths: path).outcome("OPTIONS", "/a", headers: headers) == "405")
        let api = try ConvertedAPI(paths: path) { $0.forwardsPreflights = true }
        #expect(try api.outcome("OPTIONS", "/a", headers: headers) == "open")
        #expect(try api.outcome("OPTIONS", "/a") == "405")
    }

    /// Each case has an open path, a secured one, a request for both, and perhaps one that stays open.
    @Test(
        arguments: [
            ("/books/{id}", "/{kind}/me", "/books/me", "/books/7"), ("/{a}.gz", "/v{b}", "/v1.gz", nil),
            ("/{a}.json", "/{b}", "/x.json", nil), ("/a/{id}", "/a/{name}", "/a/7", nil), ("/a?b", "/a?c", "/a", nil),
            ("/a/{id}", "/{kind}/{id}.pdf", "/a/7.pdf", "/a/7"),
        ] as [(String, String, String, String?)])
    func securesWhatTwoOperationsMatch(open: String, secured: String, both: String, own: String?) throws {
        let api = try ConvertedAPI(paths: "'\(open)': { get: {} }", "'\(secured)': { get: \(Self.secured) }")
        #expect(try api.outcome("GET", both) == Self.password)
        if let own { #expect(try api.outcome("GET", own) == "open") }
    }

    @Test func refusesAnOverlapWithOtherCredentials() throws {
        let api = try ConvertedAPI(
            paths: "/books/{id}: { get: { security: [{ jwt: [] }] } }", "/{kind}/me: { get: \(Self.secured) }")
        #expect(try api.outcome("GET", "/books/me") == "403")
        #expect(try api.outcome("GET", "/books/7") == "api-jwt")
    }

    @Test func letsAConcretePathStayOpen() throws {
        let api = try ConvertedAPI(paths: "/a/{id}: { get: \(Self.secured) }", "/a/public: { get: {} }")
        #expect(try api.outcome("GET", "/a/public") == "open")
    }

    @Test func keepsHEADApartFromGET() throws {
        let api = try ConvertedAPI(paths: "/a: { get: {}, head: \(Self.secured) }")
        #expect(try api.outcome("HEAD", "/a") == Self.password)
        #expect(try api.outcome("GET", "/a") == "open")
    }

    /// A secured operation may lose a request only to an open one whose path fills in some of its parameters.
    @Test(arguments: 0..<40 as Range<UInt64>)
    func neverOpensASecuredOperationByChoice(seed: UInt64) throws {
        var state = seed
        func pick<Value>(_ values: [Value]) -> Value {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return values[Int(state >> 33) % values.count]
        }
        let samples = [
            "a": ["a"], "b": ["b"], "{p}": ["a", "b", "c", "ab", "ac", "cb"], "a{p}": ["ab", "ac"],
            "{p}b": ["ab", "cb"],
        ]
        let segments = samples.keys.sorted() + ["{p}"]
        let operations = (0..<7).map { _ in
            (
                path: [pick(segments), pick(segments)], method: pick(["get", "get", "head"]),
                isOpen: pick([true, false])
            )
        }
        let lines = operations.enumerated().map { index, operation in
            "  '/\(operation.path.joined(separator: "/"))#\(index)': { \(operation.method): \(operation.isOpen ? "{}" : Self.secured) }"
        }
        let api = try ConvertedAPI("paths:\n" + lines.joined(separator: "\n"))
        for secured in operations where !secured.isOpen {
            for request in samples[secured.path[0]]!.flatMap({ first in samples[secured.path[1]]!.map { [first, $0] } })
            {
                let hasConcreteRival = operations.contains { rival in
                    rival.isOpen && rival.path != secured.path
                        && (0..<2).allSatisfy { rival.path[$0] == secured.path[$0] || rival.path[$0] == request[$0] }
                }
                let outcome = try api.outcome(secured.method.uppercased(), "/" + request.joined(separator: "/"))
                #expect(outcome != "open" || hasConcreteRival, "\(request) in \(lines)")
            }
        }
    }
}
