import HTTP

/// Reads the request fields of the CORS protocol (Fetch Standard).
enum CORSRequestFields {
    /// Returns the value of the `Origin` field, or an empty slice if the request has none or more than one.
    static func origin(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> HeadByteRange {
        singleValue("origin", head, source, fields) ?? .empty
    }

    /// Returns the `Access-Control-Request-Method` of a preflight request, or nil for any other request, including
    /// OPTIONS with a body.
    static func preflightMethod(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> HeadByteRange? {
        guard head.traits.method == .options, head.traits.framing.isEmpty, !origin(head, of: source, fields).isEmpty
        else { return nil }
        return singleValue("access-control-request-method", head, source, fields)
    }

    static func preflightHeaders(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> HeadByteRange? {
        singleValue("access-control-request-headers", head, source, fields)
    }

    private static func singleValue(
        _ name: StaticString, _ head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> HeadByteRange? {
        var found: HeadByteRange?
        for index in 0..<head.fieldCount where ByteScanner.matches(source.bytes, fields[index].name, name) {
            guard found == nil else { return nil }
            found = fields[index].value
        }
        return found
    }
}
