import HTTP
import Model
import Posix

extension RouteTestCase {
    /// Reads a file of cases, which has at least one.
    package static func read(_ bytes: [UInt8], file: String) throws(ConfigurationProblems) -> [RouteTestCase] {
        try Schema<[RouteTestCase]>.file.read(bytes, file: file)
    }
}

extension Schema where Value == [RouteTestCase] {
    fileprivate static let file: Schema = object(
        .required("cases", .array(of: .testCase, count: 1...100_000), parts: .refused, "The cases to check.")
    ) { (cases: [RouteTestCase]) in cases }
}

extension Schema where Value == RouteTestCase {
    fileprivate static var testCase: Schema {
        let withoutLine: Schema = object(
            .optional("name", Schema<String>.line("a name"), parts: .refused, "The name in reports."),
            .required("request", Schema<CaseRequest>.request, parts: .refused, "The request, or only its URL."),
            .required("expect", Schema<[RouteTestCase.Expectation]>.expectations, parts: .refused, "What must happen.")
        ) { name, given, expectations in
            RouteTestCase(
                name: name ?? "\(given.request.method) \(given.request.url)", line: 0, request: given.request,
                namesClient: given.namesClient, expectations: expectations)
        }
        return Schema(withoutLine.shape) { node, reader in
            var testCase: RouteTestCase? = withoutLine.read(node, &reader)
            testCase?.line = reader.line(at: node.offset)
            return testCase
        }
    }
}

private struct CaseRequest {
    var request: RequestToExplain
    var namesClient: Bool
}

extension Schema where Value == CaseRequest {
    fileprivate static var request: Schema {
        object(
            .required("url", Schema<String>.url, parts: .refused, "The URL, with its scheme and host."),
            .optional("method", Schema<String>.method, default: "GET", parts: .refused, "The method."),
            .optional(
                "headers", Schema<[RouteTestCase.Header]>.headers(.values), default: [], parts: .refused,
                "The headers that the client sends."),
            .optional("client", Schema<IPAddress>.ipAddress, parts: .refused, "The client's address."),
            .optional("consumer", Schema<String>.line("a consumer"), parts: .refused, "Who has authenticated."),
            .optional(
                "groups", Schema<[String]>.array(of: .line("a group"), count: 0...200), parts: .refused,
                "The client's groups."),
            .optional("claims", Schema<JSONValue>.claims, parts: .refused, "The claims of the client's token."),
            .optional("certificate", Schema<SubjectPattern>.certificate, parts: .refused, "The client's certificate.")
        ) { url, method, headers, client, consumer, groups, claims, certificate in
            let lines: [String] = headers.flatMap { header in header.values.map { "\(header.name): \($0)" } }
            var request: RequestToExplain = RequestToExplain(
                method: method, url: url, headers: lines, client: client ?? IPAddress(RequestToExplain.defaultClient)!)
            request.identity = AssumedIdentity(consumer: consumer, groups: groups, claims: claims)
            request.certificate = certificate
            request.assumesValidCredentials = false
            return CaseRequest(request: request, namesClient: client != nil)
        }.orShorthand(Schema<String>.url.shape) { url in [JSON5Member(implied: "url", url)] }
    }
}

extension Schema where Value == [RouteTestCase.Expectation] {
    fileprivate static var expectations: Schema {
        let headers: Schema<[RouteTestCase.Header]> = .headers(.values.orNull(meaning: []))
        let upstreams: Schema<[String]> = .oneOrMore(.line("the name of an upstream"), upTo: 100)
        let route: Schema<String?> = Schema<String>.line("the name of a route").map { $0 }
        let status: Schema<Int?> = Schema<Int>.integer(100...599).map { $0 }
        let all: Schema = object(
            expectation("route", route.orNull(meaning: nil), "The route that matches.") { [.route($0)] },
            expectation("status", status.orNull(meaning: nil), "The status of the gateway.") { [.status($0)] },
            expectation("upstream", upstreams.orNull(meaning: []), "Who gets the request.") { [.upstreams($0)] },
            expectation("path", Schema<String>.line("a path"), "The path that the backend gets.") { [.path($0)] },
            expectation("requestHeaders", headers, "What the backend gets.") { $0.map { .requestHeader($0) } },
            expectation("responseHeaders", headers, "What the client gets.") { $0.map { .responseHeader($0) } }
        ) { route, status, upstreams, path, requestHeaders, responseHeaders in
            [route, status, upstreams, path, requestHeaders, responseHeaders].flatMap { $0 }
        }.rule(
            { !$0.isEmpty }, message: "the case expects nothing",
            hint: "add route, status, upstream, path, requestHeaders or responseHeaders")
        // In an object of known shape, `null` would be read as an omitted key, and its check would vanish.
        return Schema(.scalar("an object with route, status, upstream, path or headers"), read: all.read)
    }

    private static func expectation<Given: Sendable>(
        _ key: String, _ schema: Schema<Given>, _ documentation: String, _ make: @escaping @Sendable (Given) -> Value
    ) -> SchemaField<Value> {
        .optional(key, schema.map(make), default: [], parts: .refused, documentation)
    }
}

extension Schema {
    fileprivate func orNull(meaning none: Value) -> Schema {
        Schema(shape, write: write) { node, reader in
            if case .null = node.content { return none }
            return read(reader.normalizedFile(node, as: shape), &reader)
        }
    }
}

extension Schema where Value == [RouteTestCase.Header] {
    fileprivate static func headers(_ values: Schema<[String]>) -> Schema {
        Schema<[SchemaDictionaryEntry<[String]>]>.entries(
            of: values, maximumCount: 100,
            key: { name throws(SchemaValueError) in try checkHeaderName(name) { _ in true } }
        ).map { entries in entries.map { RouteTestCase.Header(name: $0.key, values: $0.value) } }
    }
}

extension Schema where Value == [String] {
    /// The values of a header, one for each of its lines.
    fileprivate static var values: Schema {
        let value: Schema<String> = .line("a header's value in quotes", allowsEmpty: true)
        return array(of: value, count: 1...100).orShorthand(value) { [$0] }
    }
}

extension Schema where Value == String {
    fileprivate static func line(_ expected: String, allowsEmpty: Bool = false) -> Schema {
        text(expected) { text throws(SchemaValueError) in
            guard allowsEmpty || !text.isEmpty else {
                throw SchemaValueError(message: "the text is empty", hint: "use \(expected)")
            }
            guard text.utf8.allSatisfy({ $0 >= 0x20 || $0 == 0x09 }) else {
                throw SchemaValueError(message: "\(quoted(text)) has a control character", hint: "use \(expected)")
            }
            return text
        }.allowingSecretReferences
    }

    /// In a case, `${secret:NAME}` is the text that stands for the secret's value.
    private var allowingSecretReferences: Schema {
        Schema(shape, write: write) { node, reader in
            _ = reader.secretParts(of: node)
            return read(node, &reader)
        }
    }

    fileprivate static var url: Schema {
        let expected: String = "a URL such as \"https://example.org/api\""
        return text(expected) { text throws(SchemaValueError) in
            guard ["http://", "https://", "tcp://"].contains(where: text.lowercased().hasPrefix),
                text.utf8.allSatisfy({ $0 > 0x20 })
            else { throw SchemaValueError(message: "\(quoted(text)) is not a URL", hint: "use \(expected)") }
            return text
        }.allowingSecretReferences
    }
}

extension Schema where Value == JSONValue {
    fileprivate static var claims: Schema {
        let claim: Schema = Schema(.scalar("any value")) { node, _ in JSONValue(json5: node) }
        return Schema<[String: JSONValue]>.dictionary(of: claim, maximumCount: 200).map { JSONValue(members: $0) }
    }
}

extension Schema where Value == SubjectPattern {
    fileprivate static var certificate: Schema {
        let expected: String = "a certificate's names, such as \"CN=alice,O=Example,DNS:a.example.org\""
        return text(expected) { text throws(SchemaValueError) in
            guard let names = SubjectPattern(text), text != "*" else {
                throw SchemaValueError(message: "\(quoted(text)) describes no certificate", hint: "use \(expected)")
            }
            return names
        }
    }
}
