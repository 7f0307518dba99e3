/// The state for translating a backend's HTTP/2 response heads to HTTP/1.1 while their fields arrive.
public struct HTTP2ToHTTP1Response {
    public private(set) var status: UInt16 = 0
    private var contentLength: UInt64?
    private var expectsTrailers = false
    /// True once the final response head is complete. Any later fields are trailers.
    public private(set) var hasFinalHead = false

    public init() {}

    /// Inspects a response field and returns whether to copy it unchanged. `:status` and Content-Length are not copied,
    /// because the status becomes the status line and the framing is chosen when the head ends.
    @inline(__always)
    public mutating func handleField(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        switch name.count {
        case 7 where name.first == .colon:
            status = value.reduce(0) { $0 &* 10 &+ UInt16($1 &- 0x30) }
            return false
        case 7 where name.equalsExactly("trailer"): expectsTrailers = true
        case 12 where name.equalsExactly("content-type"):
            let isGRPC = GRPCRequestInfo.isGRPCContentType(HeadByteRange(offset: 0, count: value.count), of: value)
            expectsTrailers = expectsTrailers || isGRPC
        case 14 where name.equalsExactly("content-length"):
            contentLength = value.reduce(0) { $0 &* 10 &+ UInt64($1 &- 0x30) }
            return false
        default: break
        }
        return true
    }

    /// Ends a response head and returns its HTTP/1.1 body framing (RFC 9112 section 6.3). A gRPC response, or another
    /// that announces trailers, is chunked, because a fixed-length body cannot have trailers.
    ///
    /// - Parameter endsStream: True if the HEADERS frame had END_STREAM set.
    public mutating func endHead(endsStream: Bool, forHeadRequest isHead: Bool) -> BodyFraming {
        guard status >= 200 else {
            self = HTTP2ToHTTP1Response()
            return .none
        }
        hasFinalHead = true
        let hasBody = !isHead && status != 204 && status != 304
        if let contentLength, endsStream || !expectsTrailers || !hasBody { return .length(contentLength) }
        if !hasBody { return .none }
        return endsStream ? .length(0) : .chunked
    }
}
