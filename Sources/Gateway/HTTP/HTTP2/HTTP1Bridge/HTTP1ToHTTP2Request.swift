import Glibc

/// Translates the HTTP/1.1 request head that a worker wrote into HTTP/2 fields (RFC 9113 section 8.3.1).
/// Connection-specific fields are dropped, except for `TE: trailers`, without which some gRPC servers do not respond.
public struct HTTP1ToHTTP2Request {
    public private(set) var body = HTTP2StreamWritePhase.complete
    public private(set) var byteCount = 0
    public private(set) var isHead = false

    /// Translates the HTTP/1.1 request head in `bytes` into `fields`. Returns nil if `bytes` does not start with a
    /// request line.
    public init?(_ bytes: UnsafeRawBufferPointer, isSecure: Bool, into fields: inout HTTP2FieldList) {
        guard let base = bytes.baseAddress, let lineFeed = memchr(base, 0x0a, bytes.count) else { return nil }
        let end = UnsafeRawPointer(lineFeed) - base
        guard let methodEnd = bytes[..<end].firstIndex(of: .space),
            let targetEnd = bytes[..<end].lastIndex(of: .space), targetEnd > methodEnd
        else { return nil }
        let method = UnsafeRawBufferPointer(rebasing: bytes[..<methodEnd])
        isHead = method.equalsExactly("HEAD")
        fields.clear()
        fields.add(":method", method)
        fields.add(":scheme", isSecure ? "https" : "http")
        fields.add(":path", UnsafeRawBufferPointer(rebasing: bytes[methodEnd + 1..<targetEnd]))
        // Add `:authority` as a placeholder. Its value is filled in from the Host field, which can be anywhere in the
        // head.
        let authorityIndex = fields.count
        fields.add(":authority", UnsafeRawBufferPointer.empty)
        var lines = FieldLineIterator(bytes, from: end + 1)
        while let (name, value) = lines.next() {
            if name.count == 4, name.matchesName("host") {
                fields.setValue(value, at: authorityIndex)
            } else if handleField(name, value) {
                fields.add(name, value)
            }
        }
        byteCount = lines.position
    }

    @inline(__always)
    private mutating func handleField(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        switch name.count {
        case 7: return !name.matchesName("upgrade")
        case 10: return !name.matchesName("connection") && !name.matchesName("keep-alive")
        case 14 where name.matchesName("content-length"):
            let length = value.reduce(0) { $0 &* 10 &+ UInt64($1 &- 0x30) }
            if length > 0 { body = .fixedLength(length) }
        case 16: return !name.matchesName("proxy-connection")
        case 17 where name.matchesName("transfer-encoding"):
            body = .chunked
            return false
        default: break
        }
        return true
    }
}
