import HTTP
import Model
import Posix

/// The compiled form of `ForwardAuthSettings`. It writes the subrequest to an external authentication server and
/// extracts the client's identity from the response.
struct CompiledForwardAuth {
    /// The kind of a client's request, which decides whether it may be redirected.
    enum Client {
        /// A browser that loads a page.
        case page
        /// A browser that submits a form.
        case form
        /// Anything else, which would mistake a sign-in page for the response.
        case program
    }

    /// The limit for the header lines that the client gets from the authentication server.
    static let maxClientBytes = 24 << 10
    /// The fields in which servers made for other proxies expect a description of the request.
    private static let requestDescriptions = [
        "X-Original-Method", "X-Original-URI", "X-Original-Host", "X-Original-Forwarded-For", "X-Auth-Request-Redirect",
    ]
    /// The time within which the authentication server must decide, including connecting and retries.
    /// Giving up early helps only if another server can take over.
    static func timeout(servers: Int) -> Nanoseconds { .seconds(servers > 1 ? 5 : 60) }

    /// The index of the authentication server's upstream in `RoutingTable.targets`.
    let target: Int32
    let signInURL: CompiledTemplate?
    private let providerName: UnsafeRawBufferPointer
    private let path: UnsafeRawBufferPointer
    private let host: UnsafeRawBufferPointer
    private let copiedHeaders: UnsafeBufferPointer<UnsafeRawBufferPointer>
    private let groupsHeader: UnsafeRawBufferPointer
    private let groupSeparators: UnsafeRawBufferPointer
    private let clientFields: FieldNameSet
    /// The client's fields that the server would mistake for statements of the gateway.
    private let withheldFields: FieldNameSet

    /// Compiles the forward-auth settings of the auth provider `name`. `target` is the index of the authentication
    /// server's upstream in `RoutingTable.targets`.
    init(_ settings: ForwardAuthSettings, name: String, target: Int32, identityHeaders: [String], in arena: MemoryArena)
    {
        self.target = target
        signInURL = settings.signIn.map { CompiledTemplate($0, in: arena) }
        providerName = arena.copy(name)
        path = arena.copy(settings.path)
        host = arena.copy(settings.host ?? "")
        copiedHeaders = arena.copy(settings.copyHeaders.map { arena.copy($0) })
        groupsHeader = arena.copy(settings.groupsHeader ?? "")
        groupSeparators = arena.copy(settings.groupSeparators ?? ",")
        clientFields = FieldNameSet(settings.clientHeaders, in: arena)
        // The server needs the client's credentials even if it replaces them for the backend.
        let statements = identityHeaders.filter { !["authorization", "cookie"].contains($0.lowercased()) }
        withheldFields = FieldNameSet(statements + Self.requestDescriptions, in: arena)
    }

    /// Writes the head of the forward-auth subrequest: the client's request without its hop-by-hop and content fields.
    ///
    /// - Returns: The number of bytes written to `buffer`, or nil if the head does not fit.
    func writeSubrequest(
        _ headers: BackendRequestHeaders, _ fields: borrowing HeaderFieldTable, _ variables: RequestVariables,
        backend: SocketAddress?, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        let (head, source) = (headers.head, headers.source)
        var output = HeadWriter(buffer)
        output.write("GET ")
        output.write(path)
        output.write(" HTTP/1.1\r\nHost: ")
        let authority = host.isEmpty ? variables.authority : host
        if authority.isEmpty { output.write(hostOf: backend) } else { output.write(authority) }
        output.write("\r\n")
        HeaderFieldCopier.write(source, fields, count: head.fieldCount, headEnd: head.byteCount, to: &output) { field in
            field.known == .unknown && !isContentOrConditionalField(field.name, source)
                && !withheldFields.contains(field.name, of: source) && headers.forwards(field, fields)
        }
        let scheme: ForwardingContext.Scheme = variables.isSecure ? .https : .http
        let context = ForwardingContext(client: variables.client, scheme: scheme, backend: backend)
        ForwardingFieldsWriter.write(head, of: source, fields, context, to: &output)
        // The trace context names the span of the request to the backend.
        var trace = headers.trace
        trace.context = .none
        RequestHeadWriter.writeTraceAndSubject(trace, headers.context, to: &output)
        output.write("X-Forwarded-Method: ")
        output.write(head.methodName, of: source)
        output.write("\r\nX-Original-Method: ")
        output.write(head.methodName, of: source)
        output.write("\r\nX-Original-URI: ")
        writeTarget(variables, &output)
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

    /// Decides what the client gets, and writes the server's header lines that belong to that response.
    func verdict(
        of head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        for client: Client, writingClientLinesTo output: inout HeadWriter
    ) -> ForwardAuthVerdict {
        let status = head.traits.status
        guard 200..<400 ~= status || status == 401 || status == 403 || status == 429 else { return .unverifiable }
        let wantsSignIn = 300..<400 ~= status || status == 401
        let usesSignInURL = signInURL != nil && client == .page
        let mayRedirect = wantsSignIn && !usesSignInURL && client != .program
        var (hasLocation, hasChallenge) = (false, false)
        for index in 0..<head.fieldCount {
            let (name, value) = (fields[index].name, source.bytes(in: fields[index].value))
            // A folded value would start a new field line.
            guard clientFields.contains(name, of: source), !value.isEmpty,
                value.allSatisfy({ $0 >= 0x20 && $0 != 0x7f }),
                status >= 300 || source.equalsIgnoringCase(name, "set-cookie")
            else { continue }
            if source.equalsIgnoringCase(name, "location") {
                guard mayRedirect, !hasLocation else { continue }
                hasLocation = true
            }
            if source.equalsIgnoringCase(name, "www-authenticate") { hasChallenge = true }
            output.write(name, of: source)
            output.write(": ")
            output.write(value)
            output.write("\r\n")
        }
        guard wantsSignIn else {
            return status < 300 ? .unknown : .decided(status == 403 ? .consumerRefused : .rateLimited)
        }
        // Browsers would repeat a form's submission at the sign-in page after any other status.
        if hasLocation { return .decided(.redirected(client == .form ? 303 : 302)) }
        return hasChallenge && !usesSignInURL ? .decided(.unauthenticated) : .unauthenticated
    }

    private func groups(in head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable)
        -> [String]
    {
        if groupsHeader.isEmpty { return [] }
        let separators = String(decoding: groupSeparators, as: UTF8.self)
        var groups: [String] = []
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, groupsHeader) {
            // Spaces around a separator are not trimmed, because " admin" may be a group that anybody can create.
            groups +=
                String(validating: source.bytes(in: fields[index].value), as: UTF8.self)?
                .split(atAnyOf: separators) ?? []
        }
        return AuthenticatedIdentity.usableGroups(among: groups)
    }

    /// Returns the identity that the authentication server's response asserts. Returns nil if the user name cannot be
    /// forwarded verbatim, because two different clients could then look alike.
    func identity(
        in head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> AuthenticatedIdentity? {
        var identity = placeholderIdentity
        identity.groups = groups(in: head, source, fields)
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
