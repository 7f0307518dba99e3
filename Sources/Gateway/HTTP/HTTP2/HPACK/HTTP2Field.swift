/// A decoded HTTP/2 field. Its name and value point into the decoder's buffers and stay valid only until the next field
/// is decoded.
public struct HTTP2Field {
    /// Classifies a field name for the message validation rules of RFC 9113 section 8.
    public enum FieldRole: UInt8 {
        case regular
        case authority, method, path, scheme, `protocol`, status, unknownPseudo
        case host, contentLength, te, priority
        /// A connection-specific field of HTTP/1.1, which HTTP/2 forbids (RFC 9113 section 8.2.2).
        case connectionSpecific

        init(_ name: UnsafeRawBufferPointer) {
            self = name.first == .colon ? Self.classifyPseudo(name) : Self.classifyRegular(name)
        }

        private static func classifyPseudo(_ name: UnsafeRawBufferPointer) -> FieldRole {
            switch name.count {
            case 5 where name.equalsExactly(":path"): .path
            case 7 where name.equalsExactly(":method"): .method
            case 7 where name.equalsExactly(":scheme"): .scheme
            case 7 where name.equalsExactly(":status"): .status
            case 9 where name.equalsExactly(":protocol"): .protocol
            case 10 where name.equalsExactly(":authority"): .authority
            default: .unknownPseudo
            }
        }

        private static func classifyRegular(_ name: UnsafeRawBufferPointer) -> FieldRole {
            switch name.count {
            case 2 where name.equalsExactly("te"): .te
            case 4 where name.equalsExactly("host"): .host
            case 7 where name.equalsExactly("upgrade"): .connectionSpecific
            case 8 where name.equalsExactly("priority"): .priority
            case 10 where name.equalsExactly("connection") || name.equalsExactly("keep-alive"): .connectionSpecific
            case 14 where name.equalsExactly("content-length"): .contentLength
            case 16 where name.equalsExactly("proxy-connection"): .connectionSpecific
            case 17 where name.equalsExactly("transfer-encoding"): .connectionSpecific
            default: .regular
            }
        }

        @inline(__always)
        var isPseudo: Bool {
            rawValue &- FieldRole.authority.rawValue <= FieldRole.unknownPseudo.rawValue - FieldRole.authority.rawValue
        }
    }

    public var name: UnsafeRawBufferPointer
    public var value: UnsafeRawBufferPointer
    public var role: FieldRole
    /// True if the name and the value contain only permitted characters (RFC 9113 section 8.2.1).
    public var isValid: Bool

    /// Strips whitespace around the value and validates the field again. Many clients and servers send such
    /// whitespace, which HTTP/1.1 allows.
    public mutating func trimValue() {
        if role.isPseudo { return }
        var (start, end) = (0, value.count)
        while start < end, value[start].isWhitespace { start += 1 }
        while end > start, value[end - 1].isWhitespace { end -= 1 }
        value = UnsafeRawBufferPointer(rebasing: value[start..<end])
        isValid = Self.isValidName(name) && Self.isValidValue(value)
    }

    /// Returns whether `name` is a lowercase token, optionally preceded by the colon of a pseudo-header field.
    static func isValidName(_ name: UnsafeRawBufferPointer) -> Bool {
        let start = name.first == .colon ? 1 : 0
        return name.count > start && ByteScanner.tokenEnd(name.bytes, from: start) == name.count
            && HPACKFieldHash.equalsLowercased(name, name)
    }

    /// Returns whether `value` has no control characters and no leading or trailing whitespace.
    static func isValidValue(_ value: UnsafeRawBufferPointer) -> Bool {
        guard let first = value.first, let last = value.last else { return true }
        return !first.isWhitespace && !last.isWhitespace && ByteScanner.valueEnd(value.bytes, from: 0) == value.count
    }
}
