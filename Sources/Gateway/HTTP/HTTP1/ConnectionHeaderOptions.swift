/// The options in the Connection fields of one head (RFC 9110 section 7.6.1).
struct ConnectionHeaderOptions {
    /// The size limit for all Connection header values of a message together. It bounds the cost of searching them for
    /// each field of the head.
    private static let maximumBytes = 1024

    private var byteCount = 0
    private(set) var close = false
    private(set) var keepAlive = false
    private(set) var upgrade = false
    /// True if the Connection header names a field that would otherwise be forwarded, and which must therefore be
    /// removed as hop-by-hop.
    private(set) var namesFields = false

    mutating func add(_ bytes: RawSpan, _ value: HeadByteRange) throws(HeadParseError) {
        byteCount += Int(value.count)
        guard byteCount <= Self.maximumBytes else { throw .invalid(.invalidConnection) }
        var position = value.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: value.end) {
            guard !element.isEmpty else { continue }
            guard CommaSeparatedList.isToken(bytes, element) else { throw .invalid(.invalidConnection) }
            if ByteScanner.matches(bytes, element, "close") {
                close = true
            } else {
                add(.classifyToken(bytes, element))
            }
        }
    }

    private mutating func add(_ field: KnownField) {
        switch field {
        case .keepAlive: keepAlive = true
        case .upgrade: upgrade = true
        case .host, .connection, .contentLength, .transferEncoding, .te, .trailer, .http2Settings, .proxyConnection:
            break
        case .unknown, .expect, .date, .forwardedFor, .forwardedProto, .forwardedHost, .forwarded, .maxForwards,
            .traceparent, .tracestate, .clientCertificateSubject, .realIP, .proxyAsserted, .lookalike, .dropped:
            namesFields = true
        }
    }

    /// Returns whether the sender keeps the connection open after this message (RFC 9112 section 9.3).
    func isPersistent(version: HTTPVersion) -> Bool {
        switch version {
        case .http10: keepAlive && !close
        case .http11, .http2: !close
        }
    }
}
