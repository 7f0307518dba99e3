/// A parsed response head. It holds offsets into the message and owns no bytes.
public struct ResponseHead: Sendable {
    /// The properties of the response that determine framing and connection reuse. The rest of the head is for
    /// forwarding.
    public var traits = ResponseTraits()
    /// The reason phrase as the backend sent it, which may be empty.
    public var reason = HeadByteRange.empty
    /// The declared Content-Length, even if the response has no body (HEAD, 304).
    public var contentLength: UInt64?
    public var connectionNamesFields = false
    public var hasDate = false
    /// True if the head was malformed and parsed leniently, so that its field lines must be rewritten instead of
    /// copied.
    public var isRepaired = false
    /// The number of header fields of this response, which are the first entries of the `HeaderFieldTable` that it was
    /// parsed into.
    public var fieldCount = 0
    /// The length of the head, including the final empty line.
    public var byteCount = 0

    public init() {}
}

/// The properties of a response that determine framing and connection reuse.
public struct ResponseTraits: Sendable {
    /// The status code, from 100 to 999. Codes above 599 count as server errors.
    public var status: UInt16 = 200
    public var version = HTTPVersion.http11
    /// The framing of the body on the backend connection.
    public var framing = BodyFraming.none
    /// True if the backend accepts another request on this connection.
    public var isPersistent = true

    public init() {}

    /// True for a 1xx response. A final response follows, except after 101.
    public var isInterim: Bool { status < 200 }
}
