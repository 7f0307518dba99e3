import Posix

/// Writes the fields that tell a backend about the client: X-Real-IP, X-Forwarded-For, X-Forwarded-Proto,
/// X-Forwarded-Host, X-Forwarded-Port and Forwarded (RFC 7239).
///
/// Values from an untrusted peer are dropped. For a trusted peer, the configured field is preserved and extended, and
/// the other one is still dropped because a client may have written it. X-Real-IP and X-Forwarded-* are always written,
/// and Forwarded is written if the request had it, so that a backend never sees a forged value.
public enum ForwardingFieldsWriter {
    /// This field stays a `ProxyAssertedField`, because any route may edit it.
    public static let portField: StaticString = "x-forwarded-port"

    @inline(__always)
    public static func write(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ context: ForwardingContext, except replaced: ReplacedForwardingFields = ReplacedForwardingFields(rawValue: 0),
        to output: inout HeadWriter
    ) {
        if context.isFromCachePeer { return copyAll(head, source, fields, context, except: replaced, &output) }
        output.write("X-Real-IP: ")
        output.write(context.client)
        output.write("\r\n")
        if context.trustedField == .xForwardedFor {
            return appendToXForwardedFor(head, source, fields, context, except: replaced, &output)
        }
        output.write("X-Forwarded-For: ")
        output.write(context.client)
        output.write("\r\n")
        let isHTTPSAtProxy =
            context.trustedField == .forwarded
            && ClientAddressResolver.isHTTPS(
                source, fields, count: head.fieldCount, in: .forwarded, trusted: context.trustedProxies)
        if !replaced.contains(.proto) { writeProto(isHTTPSAtProxy ? .https : context.scheme, &output) }
        if !replaced.contains(.host) { writeHost(head, source, &output) }
        writePort(head, source, isHTTPS: isHTTPSAtProxy || context.scheme == .https, except: replaced, &output)
        if head.hasForwardedField, !replaced.contains(.forwarded) {
            writeForwarded(head, source, fields, context, &output)
        }
    }

    @inline(never)
    private static func copyAll(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ context: ForwardingContext, except replaced: ReplacedForwardingFields, _ output: inout HeadWriter
    ) {
        _ = copyLines(of: .realIP, head, source, fields, &output)
        _ = copyLines(of: .forwardedFor, head, source, fields, &output)
        if !replaced.contains(.proto) { _ = copyLines(of: .forwardedProto, head, source, fields, &output) }
        if !replaced.contains(.host) { _ = copyLines(of: .forwardedHost, head, source, fields, &output) }
        writePortBehindProxy(head, source, fields, context, except: replaced, &output)
        if !replaced.contains(.forwarded) { _ = copyLines(of: .forwarded, head, source, fields, &output) }
    }

    /// Writes X-Forwarded-For for a request from a trusted proxy, with that proxy's address appended. The scheme and
    /// host that the proxy reported are preserved.
    private static func appendToXForwardedFor(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ context: ForwardingContext, except replaced: ReplacedForwardingFields, _ output: inout HeadWriter
    ) {
        output.write("X-Forwarded-For: ")
        copyValues(of: .forwardedFor, head, source, fields, &output)
        output.write(context.peer)
        output.write("\r\n")
        if !replaced.contains(.proto), !copyLines(of: .forwardedProto, head, source, fields, &output) {
            writeProto(context.scheme, &output)
        }
        if !replaced.contains(.host), !copyLines(of: .forwardedHost, head, source, fields, &output) {
            writeHost(head, source, &output)
        }
        writePortBehindProxy(head, source, fields, context, except: replaced, &output)
        if head.hasForwardedField, !replaced.contains(.forwarded) {
            writeForwarded(head, source, fields, context, &output)
        }
    }

    private static func writeProto(_ scheme: ForwardingContext.Scheme, _ output: inout HeadWriter) {
        switch scheme {
        case .http: output.write("X-Forwarded-Proto: http\r\n")
        case .https: output.write("X-Forwarded-Proto: https\r\n")
        }
    }

    private static func writeHost(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ output: inout HeadWriter
    ) {
        guard !head.authority.isEmpty else { return }
        output.write("X-Forwarded-Host: ")
        output.write(head.authority, of: source)
        output.write("\r\n")
    }

    /// Writes the port of the URL that X-Forwarded-Proto and X-Forwarded-Host describe. The listener's port would be wrong
    /// behind NAT or a proxy. A route that replaces one of those fields describes a URL whose port is unknown.
    private static func writePort(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, isHTTPS: Bool, except replaced: ReplacedForwardingFields,
        _ output: inout HeadWriter
    ) {
        guard !head.authority.isEmpty, replaced.isDisjoint(with: [.proto, .host, .port]) else { return }
        guard head.host.end + 1 < head.authority.end else {
            return isHTTPS ? output.write("X-Forwarded-Port: 443\r\n") : output.write("X-Forwarded-Port: 80\r\n")
        }
        output.write("X-Forwarded-Port: ")
        output.write(head.host.end + 1..<head.authority.end, of: source)
        output.write("\r\n")
    }

    /// Writes the port, unless a trusted proxy has sent it, or has replaced the Host that would tell it.
    private static func writePortBehindProxy(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ context: ForwardingContext, except replaced: ReplacedForwardingFields, _ output: inout HeadWriter
    ) {
        var isHTTPS: Bool?
        for index in 0..<head.fieldCount {
            let field: HeaderField = fields[index]
            let value: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            if shouldCopy(field, .forwardedProto, head, source, fields) {
                isHTTPS = isHTTPS ?? value.startsIgnoringCase(with: "https")
            } else if shouldCopy(field, .forwardedHost, head, source, fields) {
                if !value.equalsExactly(UnsafeRawBufferPointer(rebasing: source[head.authority.range])) { return }
            } else if field.known == .proxyAsserted, source.equalsIgnoringCase(field.name, portField) {
                if RequestHeadWriter.forwards(field, of: head, source, fields, context, .none, isKept: { false }) {
                    return
                }
            }
        }
        writePort(head, source, isHTTPS: isHTTPS ?? (context.scheme == .https), except: replaced, &output)
    }

    /// Writes a Forwarded field with an element for this hop. Earlier elements are preserved if the request came from a
    /// proxy that is trusted for this field.
    private static func writeForwarded(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ context: ForwardingContext, _ output: inout HeadWriter
    ) {
        let isTrusted = context.trustedField == .forwarded
        output.write("Forwarded: ")
        if isTrusted { copyValues(of: .forwarded, head, source, fields, &output) }
        let address = isTrusted ? context.peer : context.client
        output.write(address.isIPv4 ? "for=" : "for=\"[")
        output.write(address)
        if !address.isIPv4 { output.write("]\"") }
        if !head.authority.isEmpty {
            // An authority cannot contain quotes or backslashes, so it needs no escaping.
            output.write(";host=\"")
            output.write(head.authority, of: source)
            output.write("\"")
        }
        switch context.scheme {
        case .http: output.write(";proto=http\r\n")
        case .https: output.write(";proto=https\r\n")
        }
    }

    /// Writes the values of all lines of a field as one list, with a comma after each value.
    private static func copyValues(
        of known: KnownField, _ head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable,
        _ output: inout HeadWriter
    ) {
        for index in 0..<head.fieldCount where shouldCopy(fields[index], known, head, source, fields) {
            output.write(fields[index].value, of: source)
            output.write(", ")
        }
    }

    /// Copies all lines of a field. Returns false if there are none.
    private static func copyLines(
        of known: KnownField, _ head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable,
        _ output: inout HeadWriter
    ) -> Bool {
        var isPresent = false
        for index in 0..<head.fieldCount where shouldCopy(fields[index], known, head, source, fields) {
            isPresent = true
            output.write(fields[index].name, of: source)
            output.write(": ")
            output.write(fields[index].value, of: source)
            output.write("\r\n")
        }
        return isPresent
    }

    /// Returns whether `field` is of the kind `known`, has a value, and is not named in Connection.
    private static func shouldCopy(
        _ field: HeaderField, _ known: KnownField, _ head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        guard field.known == known, !field.value.isEmpty else { return false }
        return !head.connectionNamesFields
            || !HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount)
    }
}
