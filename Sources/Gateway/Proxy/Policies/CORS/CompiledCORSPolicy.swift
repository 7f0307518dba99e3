import HTTP
import Model
import Posix

/// The compiled form of a route's `CORSPolicy`, which writes the CORS fields of responses.
struct CompiledCORSPolicy {
    private struct OriginPattern {
        var prefix: UnsafeRawBufferPointer
        /// The part of an allowed-origin pattern after the wildcard, or the whole origin if there is no wildcard.
        var suffix: UnsafeRawBufferPointer
        var isWildcard: Bool

        /// Whether `origin` matches the pattern. A wildcard matches only unreserved characters, so it cannot cover a
        /// delimiter that ends the host. It covers several labels only if it is a whole label itself.
        func matches(_ origin: UnsafeRawBufferPointer) -> Bool {
            guard isWildcard else {
                return origin.count == suffix.count && origin.equalsIgnoringCase(0..<suffix.count, suffix)
            }
            let suffixStart = origin.count - suffix.count
            guard suffixStart > prefix.count, origin.equalsIgnoringCase(0..<prefix.count, prefix),
                origin.equalsIgnoringCase(suffixStart..<origin.count, suffix)
            else { return false }
            let isWholeLabel = prefix.last == .slash && suffix.first == .period
            return origin[prefix.count..<suffixStart].allSatisfy {
                ASCIICharacterSet.unreserved.contains($0) && (isWholeLabel || $0 != .period)
            }
        }
    }

    /// The allowed origins, or nil if any origin is allowed.
    private let origins: UnsafeBufferPointer<OriginPattern>?
    private let methods: UnsafeRawBufferPointer?
    private let headers: UnsafeRawBufferPointer?
    /// The complete `Access-Control-Allow-Credentials` field line, or empty if credentials are not allowed.
    private let allowCredentialsLine: UnsafeRawBufferPointer
    private let exposeHeadersLine: UnsafeRawBufferPointer
    private let maxAgeLine: UnsafeRawBufferPointer
    /// The CORS response fields that the gateway sets itself and therefore strips from backend responses.
    private let replacedFields: FieldNameSet

    init(_ policy: CORSPolicy, in arena: MemoryArena) {
        switch policy.origins {
        case .any: origins = nil
        case .only(let origins):
            self.origins = arena.copy(
                origins.map { origin in
                    switch origin {
                    case .exact(let text): OriginPattern(prefix: .empty, suffix: arena.copy(text), isWildcard: false)
                    case .wildcard(let prefix, let suffix):
                        OriginPattern(prefix: arena.copy(prefix), suffix: arena.copy(suffix), isWildcard: true)
                    }
                })
        }
        methods = policy.methods.map { arena.copy($0.joined(separator: ", ")) }
        headers = policy.headers.map { arena.copy($0.joined(separator: ", ")) }
        allowCredentialsLine = policy.credentials ? arena.copy("Access-Control-Allow-Credentials: true\r\n") : .empty
        exposeHeadersLine =
            policy.exposedHeaders.isEmpty
            ? .empty
            : arena.copy("Access-Control-Expose-Headers: \(policy.exposedHeaders.joined(separator: ", "))\r\n")
        maxAgeLine = arena.copy("Access-Control-Max-Age: \(Int(policy.maximumAge.seconds))\r\n")
        replacedFields = FieldNameSet(
            ["origin", "credentials", "methods", "headers"].map { "Access-Control-Allow-\($0)" } + [
                "Access-Control-Expose-Headers", "Access-Control-Max-Age",
            ], in: arena)
    }

    func allows(_ origin: UnsafeRawBufferPointer) -> Bool {
        guard let origins else { return true }
        return origins.contains { $0.matches(origin) }
    }

    /// Writes the CORS fields that every response needs. Error responses need them too, or the browser hides the error
    /// from the page. A refused page may also read when to try again.
    func writeResponseFields(for origin: UnsafeRawBufferPointer, status: UInt16, _ output: inout HeadWriter) {
        writeOrigin(origin, &output)
        guard !origin.isEmpty, allows(origin) else { return }
        output.write(exposeHeadersLine)
        if status == 429 || status == 503 {
            output.write("Access-Control-Expose-Headers: Retry-After, RateLimit, RateLimit-Policy\r\n")
        }
    }

    /// Drops the backend's own CORS fields from its response.
    func drop(from fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer) {
        replacedFields.drop(from: fields, count: count, of: source)
    }

    /// Returns the response to a preflight, or `next` for any other request. If the policy lists no methods or no
    /// headers, the requested ones are allowed.
    @inline(never)
    func respondToPreflight(
        _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable, lines: HeadWriter
    ) -> StepResult {
        let (head, source) = (parsed.head, parsed.bytes)
        guard let method = CORSRequestFields.preflightMethod(head, of: source, fields) else { return .next }
        guard allows(source.bytes(in: CORSRequestFields.origin(head, of: source, fields))) else {
            return .respond(with: .originRefused)
        }
        var output = lines
        output.write("Access-Control-Allow-Methods: ")
        if let methods { output.write(methods) } else { output.write(method, of: source) }
        output.write("\r\n")
        let requested = CORSRequestFields.preflightHeaders(head, of: source, fields)
        if headers != nil || requested?.isEmpty == false {
            output.write("Access-Control-Allow-Headers: ")
            if let headers { output.write(headers) } else if let requested { output.write(requested, of: source) }
            output.write("\r\n")
        }
        output.write(maxAgeLine)
        if methods == nil || headers == nil {
            output.write("Vary: Access-Control-Request-Method, Access-Control-Request-Headers\r\n")
        }
        return .respond(with: .preflight, adding: output)
    }

    /// Writes `Access-Control-Allow-Origin`. Unless its value is `*` for everyone, this adds `Vary: Origin` so that
    /// caches keep origins apart.
    private func writeOrigin(_ origin: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        guard origins != nil || !allowCredentialsLine.isEmpty else {
            return output.write("Access-Control-Allow-Origin: *\r\n")
        }
        output.write("Vary: Origin\r\n")
        guard !origin.isEmpty, allows(origin) else { return }
        output.write("Access-Control-Allow-Origin: ")
        output.write(origin)
        output.write("\r\n")
        output.write(allowCredentialsLine)
    }
}
