/// A request method (RFC 9110 section 9). Methods without a case of their own are classified as `other` and forwarded.
public enum HTTPMethod: UInt8, Sendable, CaseIterable {
    case get, head, post, put, delete, options, patch, connect, trace, other

    /// The method as it appears in a request line, such as `GET`.
    public var token: String { "\(self)".uppercased() }

    /// True if the request may be repeated safely after a failed attempt (RFC 9110 section 9.2.2).
    public var isIdempotent: Bool {
        switch self {
        case .get, .head, .put, .delete, .options, .trace: true
        case .post, .patch, .connect, .other: false
        }
    }
}

/// The HTTP version of a message. HTTP/1 minor versions above 1 are treated as 1.1 (RFC 9110 section 2.5).
public enum HTTPVersion: UInt8, Sendable {
    case http10, http11, http2
}
