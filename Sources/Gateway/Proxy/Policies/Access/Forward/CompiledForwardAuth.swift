import HTTP
import Model
import Posix

/// The compiled form of `ForwardAuthSettings`. It writes the subrequest to an external authentication server and
/// extracts the client's identity from the response.
struct CompiledForwardAuth {
    /// The time within which the authentication server must decide, including connecting and retries.
    static let timeout = Nanoseconds.seconds(5)

    /// The index of the authentication server's upstream in `RoutingTable.targets`.
    let target: Int32
    let signInURL: CompiledTemplate?
    private let providerName: UnsafeRawBufferPointer
    private let path: UnsafeRawBufferPointer
    private let copiedHeaders: UnsafeBufferPointer<UnsafeRawBufferPointer>

    /// Compiles the forward-auth settings of the auth provider `name`. `target` is the index of the authentication
    /// server's upstream in `RoutingTable.targets`.
    init(_ settings: ForwardAuthSettings, name: String, target: Int32, in arena: MemoryArena) {
        self.target = target
        signInURL = settings.signIn.map { CompiledTemplate($0, in: arena) }
        providerName = arena.copy(name)
        path = arena.copy(settings.path)
        copiedHeaders = arena.copy(settings.copyHeaders.map { arena.copy($0) })
    }

    /// Writes the head of the forward-auth subrequest: the client's request without its hop-by-hop and content fields.
    ///
    /// - Parameter identityFields: The identity header fields that only the gateway may set. The client's values are
    ///   omitted.
    /// - Returns: The number of bytes written to `buffer`, or nil if the head does not fit.
    func writeSubrequest(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ variables: RequestVariables,
        _ identityFields: FieldNameSet, backend: SocketAddress?, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var output = HeadWriter(buffer)
        output.write("GET ")
        output.write(path)
        output.write(" HTTP/1.1\r\nHost: ")
        if variables.authority.isEmpty { output.write(hostOf: backend) } else { output.write(variables.authority) }
        output.write("\r\n")
        HeaderFieldCopier.write(source, fields, count: head.fieldCount, headEnd: head.byteCount, to: &output) { field in
            field.known == .unknown && !isContentOrConditionalField(field.name, source)
                && !identityFields.contains(field.name, of: source)
                && !(head.connectionNamesFields
                    && HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount))
        }
        let scheme: ForwardingContext.Scheme = variables.isSecure ? .https : .http
        let context = ForwardingContext(client: variables.client, scheme: scheme, backend: backend)
        ForwardingFieldsWriter.write(head, of: source, fields, context, to: &output)
        output.write("X-Forwarded-Method: ")
        output.write(head.methodName, of: source)
        output.write("\r\nX-Forwarded-Uri: ")
        writeTarget(variables, &output)
        output.write("\r\nX-Original-URL: ")
        output.write(variables.isSecure ? "https://" : "http://")
        output.write(variables.authority)
        writeTarget(variables, &output)
        output.write("\r\n\r\n")
        return output.count
    }

    private func writeTarget(_ variables: RequestVariables, _ output: inout HeadWriter) {
        output.write(variables.path)
        guard variables.hasQuery else { return }
        output.write(.questionMark)
        output.write(variables.query)
    }

    /// Whether a field must be left out of the forward-auth subrequest. `If-*` and `Range` apply to the backend's
    /// response, and `Content-*` describes a body that is not sent.
    private func isContentOrConditionalField(_ name: HeadByteRange, _ source: UnsafeRawBufferPointer) -> Bool {
        let start = HeadByteRange(offset: name.start, count: min(Int(name.count), 8))
        return source.equalsIgnoringCase(name, "range") || source.equalsIgnoringCase(start, "content-")
            || (name.count > 3 && source.equalsIgnoringCase(HeadByteRange(offset: name.start, count: 3), "if-"))
    }

    /// Returns the identity that the authentication server's response asserts. Returns nil if the user name cannot be
    /// forwarded verbatim, because two different clients could then look alike.
    func identity(
        in head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> AuthenticatedIdentity? {
        var identity = AuthenticatedIdentity(
            name: String(decoding: providerName, as: UTF8.self), groups: [], headerLines: "", expiresAt: 0)
        for (position, name) in copiedHeaders.enumerated() {
            for index in 0..<head.fieldCount where fields[index].name.count == name.count {
                guard source.equalsIgnoringCase(fields[index].name, name) else { continue }
                let bytes = source[fields[index].value.range]
                let value = String(decoding: bytes, as: UTF8.self)
                // Forward a header value from the authentication server only if it is unchanged and has no control
                // characters. A folded value would start a new field line, and decoding has replaced any invalid UTF-8.
                let isSafeToForward = bytes.allSatisfy { $0 >= 0x20 && $0 != 0x7f } && value.utf8.elementsEqual(bytes)
                if position == 0, !isSafeToForward || bytes.count > AuthenticatedIdentity.Limit.textBytes { return nil }
                guard isSafeToForward else { continue }
                identity.headerLines += "\(String(decoding: name, as: UTF8.self)): \(value)\r\n"
                if position == 0, !value.isEmpty {
                    identity.name = "\(String(decoding: providerName, as: UTF8.self))/\(value)"
                }
            }
        }
        return identity
    }

    /// The identity that `gwnode explain` assumes, because it does not contact the authentication server.
    var placeholderIdentity: AuthenticatedIdentity {
        AuthenticatedIdentity(
            name: String(decoding: providerName, as: UTF8.self), groups: [], headerLines: "", expiresAt: 0)
    }
}
