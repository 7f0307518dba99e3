import HTTP
import Model
import Posix

/// The keys that only health checks of the type "http" have.
enum HTTPHealthCheckSchema {
    private static let defaults = HealthCheck.HTTPProbe()
    private static let methods: [HTTPMethod] = [.get, .head, .options, .post]
    private static let reservedHeaders: Set<String> = [
        "connection", "content-length", "keep-alive", "te", "transfer-encoding", "upgrade",
    ]

    static let group = SchemaFieldGroup<HealthCheck.Probe>(method, path, host, headers, statuses, expect) {
        method, path, host, headers, statuses, expect in
        .http(
            HealthCheck.HTTPProbe(
                method: method, path: path, host: host, headers: headers, statuses: statuses, expect: expect ?? []))
    }

    static func expectsBodyOfHEAD(_ check: HealthCheck?) -> Bool {
        guard case .http(let probe) = check?.probe else { return false }
        return probe.method == .head && !probe.expect.isEmpty
    }

    private static var method: SchemaField<HTTPMethod> {
        let expected = "one of " + methods.map { quoted($0.token) }.joined(separator: ", ")
        let schema = Schema<HTTPMethod>.text(
            expected, kind: .keywords(methods.map(\.token)), write: { quoted($0.token) }
        ) { text throws(SchemaValueError) in
            if let method = methods.first(where: { $0.token == text }) { return method }
            throw SchemaValueError(message: "\(quoted(text)) is not a method for checks", hint: "use \(expected)")
        }
        return .optional("method", schema, default: defaults.method, parts: .allowed, "Method of the request.")
    }

    private static var path: SchemaField<String> {
        .optional(
            "path", .requestTarget, default: defaults.path, parts: .allowed,
            "Path and query of the health check request.")
    }

    private static var host: SchemaField<String?> {
        .optional(
            "host", Schema<String>.hostField, parts: .allowed,
            "Host header of the request. Default: tls.serverName, otherwise the backend's DNS name or address.")
    }

    private static var headers: SchemaField<[HealthCheck.Header]> {
        let value = Schema<SecretText>.secretText("a string", bytes: 1...4096).rule(
            isAllowedInHeader, message: "is not a header's value",
            hint: "use printable ASCII characters, without spaces at the ends")
        let entries = Schema<[SchemaDictionaryEntry<SecretText>]>.entries(of: value, maximumCount: 16, key: checkName)
        let headers: Schema<[HealthCheck.Header]> = entries.map(write: { _ in "{}" }) { entries in
            entries.map { HealthCheck.Header(name: $0.key, value: $0.value) }
        }
        return .optional("headers", headers, default: [], parts: .allowed, "Further headers of the request.").example(
            #"{ "X-Forwarded-Proto": "https" }"#)
    }

    @Sendable private static func isAllowedInHeader(_ text: SecretText) -> Bool {
        let parts: [String] = text.parts.map { if case .text(let text) = $0 { text } else { "secret" } }
        return HeaderLine.isAllowedInValue(parts.joined())
    }

    @Sendable private static func checkName(_ name: String) throws(SchemaValueError) {
        if name.lowercased() == "host" {
            throw SchemaValueError(message: "\(quoted(name)) has a key of its own", hint: "set health.host")
        }
        try checkHeaderName(name) { !reservedHeaders.contains($0.lowercased()) }
    }

    private static var statuses: SchemaField<[ClosedRange<Int>]> {
        let status = Schema<ClosedRange<Int>>.statuses.preprocessed { node, _ in
            guard case .number(let number) = node.content else { return node }
            return JSON5Value(content: .string(number.literal), offset: node.offset, end: node.end)
        }
        return .optional(
            "statuses", .oneOrMore(status, upTo: 32), default: defaults.statuses, parts: .allowed,
            "Status codes that count as healthy."
        ).example(#"["200-299", "401"]"#)
    }

    private static var expect: SchemaField<[UInt8]?> {
        .optional(
            "expect", Schema<[UInt8]>.expectedBytes, parts: .allowed,
            "Text or bytes that the first 16 KiB of the response body must contain. Default: any body."
        ).example(#""ready""#)
    }
}
