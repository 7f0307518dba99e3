/// A decoded HTTP/2 field. Its name and value point into the decoder's buffers and stay valid only until the next field
/// is decoded.
package struct HTTP2Field {
    /// Classifies a field name for the message validation rules of RFC 9113 section 8.
    package enum FieldRole: UInt8 {
        case ordinary
        case authority, method, path, scheme, `protocol`, status, unknownPseudo
        case host, length, trailers, priority
        /// A connection-specific field of HTTP/1.1, which HTTP/2 forbids (RFC 9113 section 8.2.2).
        case connection

        init(_ name: UnsafeRawBufferPointer) {
            self = name.first == .colon ? Self.pseudo(name) : Self.other(name)
        }

        private static func pseudo(_ name: UnsafeRawBufferPointer) -> FieldRole {
            switch name.count {
            case 5 where name.isExactly(":path"): .path
            case 7 where name.isExactly(":method"): .method
            case 7 where name.isExactly(":scheme"): .scheme
            case 7 where name.isExactly(":status"): .status
            case 9 where name.isExactly(":protocol"): .protocol
            case 10 where name.isExactly(":authority"): .authority
            default: .unknownPseudo
            }
        }

        private static func other(_ name: UnsafeRawBufferPointer) -> FieldRole {
            switch name.count {
            case 2 where name.isExactly("te"): .trailers
            case 4 where name.isExactly("host"): .host
            case 7 where name.isExactly("upgrade"): .connection
            case 8 where name.isExactly("priority"): .priority
            case 10 where name.isExactly("connection") || name.isExactly("keep-alive"): .connection
            case 14 where name.isExactly("content-length"): .length
            case 16 where name.isExactly("proxy-connection"): .connection
            case 17 where name.isExactly("transfer-encoding"): .connection
            default: .ordinary
            }
        }

        @inline(__always)
        var isPseudo: Bool {
            rawValue &- FieldRole.authority.rawValue <= FieldRole.unknownPseudo.rawValue - FieldRole.authority.rawValue
        }
    }

    package var name: UnsafeRawBufferPointer
    package var value: UnsafeRawBufferPointer
    package var role: FieldRole
    /// True if the name and the value contain only permitted characters (RFC 9113 section 8.2.1).
    package var isSound: Bool

    /// Strips whitespace around the value and validates the field again. gRPC servers send their status messages
    /// verbatim, including such whitespace.
    mutating func trim() {
        var (start, end) = (0, value.count)
        while start < end, value[start].isWhitespace { start += 1 }
        while end > start, value[end - 1].isWhitespace { end -= 1 }
        value = UnsafeRawBufferPointer(rebasing: value[start..<end])
        isSound = Self.isName(name) && Self.isValue(value)
    }

    /// Returns whether `name` is a lowercase token, optionally preceded by the colon of a pseudo-header field.
    static func isName(_ name: UnsafeRawBufferPointer) -> Bool {
        let start = name.first == .colon ? 1 : 0
        return name.count > start && ByteScanner.tokenEnd(name.bytes, from: start) == name.count
            && HPACKFieldHash.isSame(name, name)
    }

    /// Returns whether `value` has no control characters and no leading or trailing whitespace.
    static func isValue(_ value: UnsafeRawBufferPointer) -> Bool {
        guard let first = value.first, let last = value.last else { return true }
        return !first.isWhitespace && !last.isWhitespace && ByteScanner.valueEnd(value.bytes, from: 0) == value.count
    }
}
