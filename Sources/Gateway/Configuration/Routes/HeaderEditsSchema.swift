import HTTP
import Model
import Posix

extension Schema where Value == HeaderEdits {
    static let requestHeaders = object(
        of: changes(of: .headerValue(allowsSecrets: true), isAllowed: HeaderEdits.isEditableInRequests),
        SchemaFieldGroup(keep, make: { $0 })
    ) { changes, keep in
        HeaderEdits(set: changes.set, add: changes.add, remove: changes.remove, keep: keep)
    }.checkingNames.checkingForwardingFields

    static let responseHeaders = object(of: responseChanges, SchemaFieldGroup(statuses, make: { $0 })) {
        changes, byStatus in
        var edits = changes
        edits.byStatus = byStatus
        return edits
    }.checkingNames

    private static let responseChanges = changes(
        of: .headerValue(allowsSecrets: false), isAllowed: { isEditableInResponses($0) })

    private static var statuses: SchemaField<[StatusHeaderEdits]> {
        let entries = Schema<[(ClosedRange<Int>, HeaderEdits)]>.byStatus(
            object(of: responseChanges).checkingNames, from: 200, "a final status")
        return .optional(
            "statuses", entries.map(write: { _ in "{}" }) { $0.map(StatusHeaderEdits.init) }, default: [],
            parts: .allowed,
            "Further edits, keyed by status code or range. If several match, the narrowest range wins."
        ).example("{ \"500-599\": { set: { \"Retry-After\": \"60\" } } }")
    }

    private static func isEditableInResponses(_ name: String) -> Bool {
        switch KnownField.named(name) {
        case .unknown, .proxyAsserted, .host, .expect, .forwardedFor, .forwardedProto, .forwardedHost, .forwarded,
            .maxForwards, .traceparent, .tracestate, .clientCertificateSubject, .realIP, .lookalike, .dropped:
            true
        case .connection, .contentLength, .transferEncoding, .te, .trailer, .upgrade, .http2Settings, .keepAlive,
            .proxyConnection, .date:
            false
        }
    }

    private static var maximumNames: Int { 64 }

    private static var keep: SchemaField<[String]> {
        let name: Schema<String> = Schema<String>.headerName(isAllowed: HeaderEdits.isEditableInRequests)
            .requiring(.sixth) { !HeaderEdits.isUsableForIdentity($0) }
        return .optional(
            "keep", .array(of: name, count: 0...maximumNames), default: [], parts: .allowed,
            "Identity headers to accept, unless this route's auth sets them: those of claimHeaders or copyHeaders from "
                + "clients, and those such as X-Forwarded-User from trusted proxies."
        ).example("[\"X-Tenant\"]")
    }

    private static func changes(of value: Schema<Template>, isAllowed: @escaping @Sendable (String) -> Bool)
        -> SchemaFieldGroup<HeaderEdits>
    {
        let name = Schema<String>.headerName(isAllowed: isAllowed)
        let set = lines(of: value) { isAllowed($0) || !ReplacedForwardingFields(named: $0).isEmpty }
        let add = lines(of: value, isAllowed: isAllowed)
        return SchemaFieldGroup(
            .optional("set", set, default: [], parts: .allowed, "Headers to set, replacing any with the same name.")
                .example("{ \"X-Env\": \"prod\" }"),
            .optional("add", add, default: [], parts: .allowed, "Headers to add, keeping any with the same name.")
                .example("{ Vary: \"X-Beta\" }"),
            .optional(
                "remove", .array(of: name, count: 0...maximumNames), default: [], parts: .allowed,
                "Headers to remove. A final * matches any rest of a name."
            )
            .example("[\"X-Debug\"]"),
            make: { HeaderEdits(set: $0, add: $1, remove: $2) })
    }

    private static func lines(of value: Schema<Template>, isAllowed: @escaping @Sendable (String) -> Bool) -> Schema<
        [HeaderLine]
    > {
        Schema<[SchemaDictionaryEntry<Template>]>.entries(
            of: value, maximumCount: maximumNames,
            key: { text throws(SchemaValueError) in try checkHeaderName(text, isAllowed: isAllowed) }
        ).map(write: { _ in "{}" }) { $0.map { HeaderLine(name: $0.key, value: $0.value) } }
    }

    /// Backends trust these fields, so a part with a grant gets them only from a policy of the main file.
    private var checkingForwardingFields: Schema {
        Schema(shape, write: write) { node, reader in
            guard let edits = read(node, &reader) else { return nil }
            guard case .object(let members)? = node["set"]?.content else { return edits }
            for member in members where !ReplacedForwardingFields(named: member.key).isEmpty {
                guard reader.part?.scope.grant != nil, !member.value.isInherited else { continue }
                reader.reportViolation(
                    at: member.value.offset, "a part with a grant cannot set \(member.key)",
                    "have the main file grant a policy with this edit")
            }
            return edits
        }
    }

    private var checkingNames: Schema {
        rule(
            { Set($0.names).count == $0.names.count }, message: "a header is listed twice",
            hint: "list each once, in set, add or remove; case does not matter"
        ).rule(
            { $0.names.count <= Self.maximumNames && $0.byteCount <= HeaderEdits.maximumBytes },
            message: "the headers are too many or too long",
            hint: "use at most \(Self.maximumNames) headers with \(HeaderEdits.maximumBytes) bytes in total")
    }
}

extension HeaderEdits {
    /// Returns true if the gateway does not itself interpret or set this request header, so that a route may edit it.
    package static func isEditableInRequests(_ name: String) -> Bool {
        switch KnownField.named(name) {
        case .unknown, .proxyAsserted: true
        case .host, .connection, .contentLength, .transferEncoding, .te, .trailer, .upgrade, .http2Settings, .expect,
            .keepAlive, .proxyConnection, .date, .forwardedFor, .forwardedProto, .forwardedHost, .forwarded,
            .maxForwards, .traceparent, .tracestate, .clientCertificateSubject, .realIP, .lookalike, .dropped:
            false
        }
    }

    /// The lowercase names of the headers that these header edits mention.
    fileprivate var names: [String] { editedNames + keep.map { $0.lowercased() } }

}

extension Schema where Value == String {
    static func headerName(isAllowed: @escaping @Sendable (String) -> Bool = { _ in true }) -> Schema {
        text("a header such as \"X-Env\"") { text throws(SchemaValueError) in
            try checkHeaderName(text, isAllowed: isAllowed)
            return text
        }
    }
}

/// Throws unless `name` is a valid header name that `isAllowed` accepts.
///
/// - Parameter isAllowed: Returns false for headers that the gateway reserves for itself.
func checkHeaderName(_ name: String, isAllowed: (String) -> Bool) throws(SchemaValueError) {
    guard 1...128 ~= name.utf8.count, name.utf8.allSatisfy(ASCIICharacterSet.token.contains) else {
        throw SchemaValueError(message: "\(quoted(name)) is not a header name", hint: "use a name such as \"X-Env\"")
    }
    guard !isAllowed(name) else { return }
    guard ReplacedForwardingFields(named: name).isEmpty else {
        throw SchemaValueError(
            message: "\(quoted(name)) is set by the gateway itself", hint: "only requestHeaders.set can replace it")
    }
    let hint =
        name.lowercased() == "host"
        ? "use host in rewrite"
        : KnownField.named(name) == .traceparent ? "use tracing.traceparent" : "leave it out of this list"
    throw SchemaValueError(message: "\(quoted(name)) is set by the gateway itself", hint: hint)
}

extension KnownField {
    static func named(_ name: String) -> KnownField {
        let bytes = Array(name.utf8)
        return classifyToken(bytes.span.bytes, HeadByteRange(offset: 0, count: bytes.count))
    }
}

extension JSON5Value {
    /// Whether this `requestHeaders` object has nothing but `keep`, which a route without a backend may have too.
    var onlyKeepsHeaders: Bool {
        guard case .object(let members) = content else { return false }
        return members.map(\.key) == ["keep"]
    }
}
