/// A parsed request head: where its parts lie in the message, and what they mean. It owns no bytes.
package struct RequestHead: Sendable {
    /// What the exchange has to know; the rest is for routing and writing.
    package var traits = RequestTraits()
    /// The method as sent.
    package var methodName = ByteSlice.empty
    /// The path as it goes to backends, never empty; of asterisk-form it is `/`. What it leads to is decided by `normalPath`.
    package var path = ByteSlice.empty
    /// Of the normal form in the field table; 0 where it is `path` itself.
    var normalPathBytes = 0
    /// The query without its question mark, as sent.
    package var query = ByteSlice.empty
    package var hasQuery = false
    /// `OPTIONS *`, or OPTIONS of an absolute target without path and query, RFC 9112 section 3.2.4.
    package var isAsterisk = false
    /// `authority` goes on in place of the Host field that came: the target named one itself (RFC 9112 section 3.2.2), or it
    /// was brought into its normal form.
    package var replacesHost = false
    /// Host and port, see `Authority`; empty only for HTTP/1.0 requests without Host.
    package var authority = ByteSlice.empty
    /// The part of `authority` in front of the port, brackets of an IPv6 address included.
    package var host = ByteSlice.empty
    /// Connection names fields other than the ones that are always removed.
    package var connectionNamesFields = false
    /// TE names trailers, RFC 9110 section 10.1.4.
    package var takesTrailers = false
    /// There is a Forwarded field.
    package var hasForwarded = false
    /// There is a traceparent or tracestate field.
    package var hasTraceFields = false
    /// How many hops an OPTIONS request may still go, RFC 9110 section 7.6.2; 0: this one answers it. Nil for other
    /// methods, which go on with the field as it is.
    package var maxForwards: UInt32?
    /// Filled entries of the field table.
    package var fieldCount = 0
    /// Bytes from the first of the message to the end of the empty line.
    package var byteCount = 0

    /// The form of the path by which is decided: routes, who may ask, and whatever else depends on it. See `PathNormalizer`.
    ///
    /// Valid until `fields` take another head. `source` is the message that was parsed into both.
    @inline(__always)
    package func normalPath(
        of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> UnsafeRawBufferPointer {
        normalPathBytes == 0
            ? UnsafeRawBufferPointer(rebasing: source[path.range])
            : UnsafeRawBufferPointer(rebasing: fields.normalPath[..<normalPathBytes])
    }
}

extension RequestHead {
    /// The first field of that name, in any case of letters; nil where there is none.
    func value(
        of name: UnsafeRawBufferPointer, in source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> UnsafeRawBufferPointer? {
        for index in 0..<fieldCount where fields[index].name.count == name.count {
            guard source.equals(fields[index].name, name) else { continue }
            return UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
        }
        return nil
    }
}

/// What framing, persistence and retry decisions need of a request.
package struct RequestTraits: Equatable, Sendable {
    package var method = HTTPMethod.get
    package var version = HTTPVersion.http11
    package var framing = BodyFraming.none
    /// The client can use the connection for another request.
    package var isPersistent = true
    /// `Expect: 100-continue` on an HTTP/1.1 request with a body, RFC 9110 section 10.1.1.
    package var expectsContinue = false
    /// An upgrade that may be forwarded: HTTP/1.1, and not to cleartext HTTP/2. It begins behind the body, if there is one.
    package var wantsUpgrade = false

    package init() {}
}
