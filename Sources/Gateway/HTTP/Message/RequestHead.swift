/// A parsed request head. It holds offsets into the message and the facts derived from it, but owns no bytes.
public struct RequestHead: Sendable {
    /// The properties of the request that determine framing, connection reuse and retries. The rest of the head is for
    /// routing and forwarding.
    public var traits = RequestTraits()
    /// The method token exactly as the client sent it.
    public var methodName = HeadByteRange.empty
    /// The path that is forwarded to backends. It is never empty, and is `/` for the asterisk-form. Routing uses
    /// `normalizedPath` instead.
    public var path = HeadByteRange.empty
    /// The length of the normalized path in the `HeaderFieldTable` that the head was parsed into, or 0 if `path` is
    /// already normalized.
    public var normalizedPathLength = 0
    /// The query as the client sent it, without the question mark.
    public var query = HeadByteRange.empty
    public var hasQuery = false
    /// True if decoding the path's slashes or backslashes would reveal a `.` segment, as in `/files/.%2Freport.pdf`.
    public var hasEncodedDotSegment: Bool = false
    /// True for `OPTIONS *`, and for OPTIONS with an absolute-form target that has no path or query (RFC 9112 section
    /// 3.2.4).
    public var isAsterisk = false
    /// True if `authority` is forwarded instead of the client's Host field, because the target is in absolute-form (RFC
    /// 9112 section 3.2.2) or the host had to be normalized.
    public var replacesHost = false
    /// The requested host and optional port. It is empty only for an HTTP/1.0 request without a Host field.
    public var authority = HeadByteRange.empty
    /// The authority without its port. An IPv6 address keeps its brackets.
    public var host = HeadByteRange.empty
    /// True if the Connection field names fields other than the hop-by-hop fields that are always removed.
    public var connectionNamesFields = false
    /// True if the TE field lists `trailers` (RFC 9110 section 10.1.4).
    public var acceptsTrailers = false
    public var hasForwardedField = false
    /// True if the request has a `traceparent` or `tracestate` field.
    public var hasTraceFields = false
    /// The Max-Forwards value of an OPTIONS request (RFC 9110 section 7.6.2). At 0 the gateway responds itself. It is
    /// nil for other methods, whose field is forwarded unchanged.
    public var maxForwards: UInt32?
    /// The number of header fields of this request, which are the first entries of the `HeaderFieldTable` that it was
    /// parsed into.
    public var fieldCount = 0
    /// The length of the head, including the final empty line.
    public var byteCount = 0

    public init() {}

    /// Returns the normalized path, on which routing, access control and all other decisions are based. See
    /// `PathNormalizer`.
    ///
    /// The result is valid until another head is parsed into `fields`. `source` is the message that was parsed.
    @inline(__always)
    public func normalizedPath(
        of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> UnsafeRawBufferPointer {
        normalizedPathLength == 0
            ? UnsafeRawBufferPointer(rebasing: source[path.range])
            : UnsafeRawBufferPointer(rebasing: fields.normalizedPath[..<normalizedPathLength])
    }
}

extension RequestHead {
    /// Returns the value of the first field with the given case-insensitive name, or nil if there is none.
    public func value(
        of name: UnsafeRawBufferPointer, in source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> UnsafeRawBufferPointer? {
        for index in 0..<fieldCount where fields[index].name.count == name.count {
            guard source.equalsIgnoringCase(fields[index].name, name) else { continue }
            return UnsafeRawBufferPointer(rebasing: source[fields[index].value.range])
        }
        return nil
    }
}

/// The properties of a request that determine framing, connection reuse and retries.
public struct RequestTraits: Equatable, Sendable {
    public var method = HTTPMethod.get
    public var version = HTTPVersion.http11
    public var framing = BodyFraming.none
    /// True if the client is willing to reuse the connection for another request.
    public var isPersistent = true
    /// True for an HTTP/1.1 request with `Expect: 100-continue` (RFC 9110 section 10.1.1).
    public var expectsContinue = false
    /// True if the request asks for an upgrade that may be forwarded: it uses HTTP/1.1 and does not upgrade to HTTP/2.
    /// The new protocol starts after the request body.
    public var wantsUpgrade = false
    public var connectionAuth = ConnectionAuth.none

    public init() {}
}
