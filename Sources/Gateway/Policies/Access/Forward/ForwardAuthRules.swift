import Posix

/// The compiled form of `ForwardAuthSettings`. It writes the subrequest to an external authentication server and
/// extracts the client's identity from the response.
struct ForwardAuthRules {
    /// How long the gateway waits for the authentication server's response once it is connected.
    static let patience = Nanoseconds.seconds(5)

    /// The index of the authentication server's upstream in `RoutingTable.targets`.
    let target: Int32
    let signIn: CompiledTemplate?
    private let provider: UnsafeRawBufferPointer
    private let path: UnsafeRawBufferPointer
    private let copied: UnsafeBufferPointer<UnsafeRawBufferPointer>

    /// - Parameter name: The name of the auth provider.
    init(_ settings: ForwardAuthSettings, name: String, target: Int32, in memory: MemoryArena) {
        self.target = target
        signIn = settings.signIn.map { CompiledTemplate($0, in: memory) }
        provider = memory.copy(name)
        path = memory.copy(settings.path)
        copied = memory.copy(settings.copyHeaders.map { memory.copy($0) })
    }

    /// Writes the head of the forward-auth subrequest: the client's request without its hop-by-hop and content fields.
    ///
    /// - Parameter identityFields: The fields that only the gateway may set. The client's values are omitted.
    /// - Returns: The number of bytes written to `buffer`, or nil if the head does not fit.
    func writeQuestion(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, _ facts: RequestVariables,
        _ statements: FieldNameSet, backend: SocketAddress, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var output = HeadWriter(buffer)
        output.write("GET ")
        output.write(path)
        output.write(" HTTP/1.1\r\nHost: ")
        if facts.authority.isEmpty { output.write(backend) } else { output.write(facts.authority) }
        output.write("\r\n")
        FieldForwarder.write(source, fields, count: head.fieldCount, headEnd: head.byteCount, to: &output) { field in
            field.known == .unknown && !isOfContent(field.name, source) && !statements.contains(field.name, of: source)
                && !(head.connectionNamesFields
                    && FieldForwarder.connectionNames(field.name, source, fields, count: head.fieldCount))
        }
        let scheme: ForwardingContext.Scheme = facts.isSecure ? .https : .http
        let context = ForwardingContext(client: facts.client, scheme: scheme, backend: backend)
        ForwardingFieldsWriter.write(head, of: source, fields, context, to: &output)
        output.write("X-Forwarded-Method: ")
        output.write(head.methodName, of: source)
        output.write("\r\nX-Forwarded-Uri: ")
        writeTarget(facts, &output)
        output.write("\r\nX-Original-URL: ")
        output.write(facts.isSecure ? "https://" : "http://")
        output.write(facts.authority)
        writeTarget(facts, &output)
        output.write("\r\nConnection: close\r\n\r\n")
        return output.count
    }

    private func writeTarget(_ facts: RequestVariables, _ output: inout HeadWriter) {
        output.write(facts.path)
        guard facts.hasQuery else { return }
        output.write(.questionMark)
        output.write(facts.query)
    }

    /// Whether a field must be left out of the forward-auth subrequest. `If-*` and `Range` apply to the backend's
    /// response, and `Content-*` describes a body that is not sent.
    private func isOfContent(_ name: ByteSlice, _ source: UnsafeRawBufferPointer) -> Bool {
        let start = ByteSlice(offset: name.start, count: min(Int(name.count), 8))
        return source.equals(name, "range") || source.equals(start, "content-")
            || (name.count > 3 && source.equals(ByteSlice(offset: name.start, count: 3), "if-"))
    }

    /// Returns the identity that the authentication server's response asserts. Returns nil if the user name cannot be
    /// forwarded verbatim, because two different clients could then look alike.
    func identity(
        in head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> AuthenticatedIdentity? {
        var identity = AuthenticatedIdentity(name: String(decoding: provider, as: UTF8.self), groups: [], lines: "", end: 0)
        for (place, name) in copied.enumerated() {
            for index in 0..<head.fieldCount where fields[index].name.count == name.count {
                guard source.equals(fields[index].name, name) else { continue }
                let bytes = source[fields[index].value.range]
                let value = String(decoding: bytes, as: UTF8.self)
                // A folded value would start a new field line, and decoding has replaced any invalid UTF-8.
                let isWhole = bytes.allSatisfy { $0 >= 0x20 && $0 != 0x7f } && value.utf8.elementsEqual(bytes)
                if place == 0, !isWhole || bytes.count > AuthenticatedIdentity.Limit.textBytes { return nil }
                guard isWhole else { continue }
                identity.lines += "\(String(decoding: name, as: UTF8.self)): \(value)\r\n"
                if place == 0, !value.isEmpty {
                    identity.name = "\(String(decoding: provider, as: UTF8.self))/\(value)"
                }
            }
        }
        return identity
    }

    /// The identity that `gwnode explain` assumes, because it does not contact the authentication server.
    var unknownIdentity: AuthenticatedIdentity {
        AuthenticatedIdentity(name: String(decoding: provider, as: UTF8.self), groups: [], lines: "", end: 0)
    }
}
