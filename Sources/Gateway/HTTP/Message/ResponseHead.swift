/// A parsed response head. It holds offsets into the message and owns no bytes.
package struct ResponseHead: Sendable {
    /// The properties that `Exchange` needs. The rest of the head is for forwarding.
    package var traits = ResponseTraits()
    /// The reason phrase as the backend sent it, which may be empty.
    package var reason = ByteSlice.empty
    /// The declared Content-Length, even if the response has no body (HEAD, 304).
    package var contentLength: UInt64?
    package var connectionNamesFields = false
    package var hasDate = false
    /// True if the head was malformed and parsed leniently, so that its field lines must be rewritten instead of
    /// copied.
    package var isRepaired = false
    /// The number of entries in the field table that belong to this head.
    package var fieldCount = 0
    /// The length of the head, including the final empty line.
    package var byteCount = 0

    package init() {}
}

/// The properties of a response that determine framing and connection reuse.
package struct ResponseTraits: Sendable {
    /// The status code, from 100 to 999. Codes above 599 count as server errors.
    package var status: UInt16 = 200
    package var version = HTTPVersion.http11
    /// The framing of the body on the backend connection.
    package var framing = BodyFraming.none
    /// True if the backend accepts another request on this connection.
    package var isPersistent = true

    package init() {}

    /// True for a 1xx response. A final response follows, except after 101.
    package var isInterim: Bool { status < 200 }
}
