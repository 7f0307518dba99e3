import HTTP
import Model

/// A request header that a condition or a placeholder names. Both are evaluated before authentication and before the
/// route's own edits, and see what the backend would get at that point.
struct CompiledHeaderLookup {
    enum Source: Hashable {
        case backendHead
        /// Unlike the backend's Host, the authority never falls back to the backend's address.
        case authority
        /// Connection describes the client's own connection, about which the backend's field says nothing.
        case clientHead
        /// The header has no value yet.
        case authentication
        /// A trusted proxy's header that passes only because the route keeps it.
        case keptField

        init(of name: String, on behavior: RouteBehavior, _ providers: [AuthProvider]) {
            switch name.lowercased() {
            case "host": self = .authority
            case "connection": self = .clientHead
            case _ where behavior.reservesForAuthentication(name, of: providers): self = .authentication
            case _ where ProxyAssertedField.needsKeep(name) && behavior.requestHeaders.keeps(name): self = .keptField
            default: self = .backendHead
            }
        }
    }

    let name: UnsafeRawBufferPointer
    let source: Source

    func value(in headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable) -> UnsafeRawBufferPointer?
    {
        var first: UnsafeRawBufferPointer?
        forEachValue(in: &headers, fields) { first = first ?? $0 }
        return first
    }

    @inline(__always)
    func forEachValue(
        in headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable,
        _ body: (UnsafeRawBufferPointer) -> Void
    ) {
        let message: UnsafeRawBufferPointer = headers.source
        switch source {
        case .backendHead: _ = headers.forEachValue(of: name, fields) { value, bytes in body(bytes.bytes(in: value)) }
        case .authority: body(message.bytes(in: headers.head.authority))
        case .clientHead: if let value = headers.head.value(of: name, in: message, fields) { body(value) }
        case .authentication: break
        case .keptField:
            for index in 0..<headers.head.fieldCount where message.equalsIgnoringCase(fields[index].name, name) {
                if headers.forwardsIfKept(fields[index], fields) { body(message.bytes(in: fields[index].value)) }
            }
        }
    }
}
