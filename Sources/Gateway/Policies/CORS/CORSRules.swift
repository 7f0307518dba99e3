import Posix

/// The compiled form of a route's `CORSPolicy`, which writes the CORS fields of responses.
struct CORSRules {
    private struct OriginPattern {
        var scheme: UnsafeRawBufferPointer
        /// The part of the pattern after the wildcard, or the whole origin if there is no wildcard.
        var end: UnsafeRawBufferPointer
        var isWildcard: Bool

        /// Whether `origin` matches the pattern. A wildcard matches only unreserved characters, so it cannot cover a
        /// delimiter that ends the host.
        func takes(_ origin: UnsafeRawBufferPointer) -> Bool {
            guard isWildcard else { return origin.count == end.count && origin.equals(0..<end.count, end) }
            let rest = origin.count - end.count
            guard rest > scheme.count, origin.equals(0..<scheme.count, scheme), origin.equals(rest..<origin.count, end)
            else { return false }
            return origin[scheme.count..<rest].allSatisfy { ByteSet.unreserved.contains($0) }
        }
    }

    /// The allowed origins, or nil if any origin is allowed.
    private let origins: UnsafeBufferPointer<OriginPattern>?
    private let methods: UnsafeRawBufferPointer?
    private let headers: UnsafeRawBufferPointer?
    /// The complete `Access-Control-Allow-Credentials` field line, or empty if credentials are not allowed.
    private let credentials: UnsafeRawBufferPointer
    private let exposed: UnsafeRawBufferPointer
    private let maximumAge: UnsafeRawBufferPointer
    /// The CORS response fields that the gateway sets itself and therefore strips from backend responses.
    private let replaced: FieldNameSet

    init(_ policy: CORSPolicy, in memory: MemoryArena) {
        switch policy.origins {
        case .any: origins = nil
        case .these(let origins):
            self.origins = memory.copy(
                origins.map { origin in
                    switch origin {
                    case .exact(let text): OriginPattern(scheme: .empty, end: memory.copy(text), isWildcard: false)
                    case .wildcard(let scheme, let suffix):
                        OriginPattern(scheme: memory.copy(scheme), end: memory.copy(suffix), isWildcard: true)
                    }
                })
        }
        methods = policy.methods.map { memory.copy($0.joined(separator: ", ")) }
        headers = policy.headers.map { memory.copy($0.joined(separator: ", ")) }
        credentials = policy.credentials ? memory.copy("Access-Control-Allow-Credentials: true\r\n") : .empty
        exposed =
            policy.exposedHeaders.isEmpty
            ? .empty
            : memory.copy("Access-Control-Expose-Headers: \(policy.exposedHeaders.joined(separator: ", "))\r\n")
        maximumAge = memory.copy("Access-Control-Max-Age: \(Int(policy.maximumAge.seconds))\r\n")
        replaced = FieldNameSet(
            ["origin", "credentials", "methods", "headers"].map { "Access-Control-Allow-\($0)" } + [
                "Access-Control-Expose-Headers", "Access-Control-Max-Age",
            ], in: memory)
    }

    func allow(_ origin: UnsafeRawBufferPointer) -> Bool {
        guard let origins else { return true }
        return origins.contains { $0.takes(origin) }
    }

    /// Writes the CORS fields that every response needs. Error responses need them too, or the browser hides the error
    /// from the page.
    func write(to origin: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        writeOrigin(origin, &output)
        if !origin.isEmpty, allow(origin) { output.write(exposed) }
    }

    /// Drops the backend's own CORS fields from its response.
    func drop(from fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer) {
        replaced.drop(from: fields, count: count, of: source)
    }

    /// Writes the fields of a preflight response for an allowed origin. If the policy lists no methods or no headers,
    /// the requested ones are allowed.
    func writePreflight(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, method: ByteSlice,
        to output: inout HeadWriter
    ) {
        output.write("Access-Control-Allow-Methods: ")
        if let methods { output.write(methods) } else { output.write(method, of: source) }
        output.write("\r\n")
        let announced = CORSRequestFields.announcedHeaders(head, of: source, fields)
        if headers != nil || announced?.isEmpty == false {
            output.write("Access-Control-Allow-Headers: ")
            if let headers { output.write(headers) } else if let announced { output.write(announced, of: source) }
            output.write("\r\n")
        }
        output.write(maximumAge)
        if methods == nil || headers == nil {
            output.write("Vary: Access-Control-Request-Method, Access-Control-Request-Headers\r\n")
        }
    }

    /// Writes `Access-Control-Allow-Origin`. Unless its value is `*` for everyone, this adds `Vary: Origin` so that
    /// caches keep origins apart.
    private func writeOrigin(_ origin: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        guard origins != nil || !credentials.isEmpty else { return output.write("Access-Control-Allow-Origin: *\r\n") }
        output.write("Vary: Origin\r\n")
        guard !origin.isEmpty, allow(origin) else { return }
        output.write("Access-Control-Allow-Origin: ")
        output.write(origin)
        output.write("\r\n")
        output.write(credentials)
    }
}
