/// A field of a head as HTTP/2 has it. Name and value stay where they were decoded, until the next field is.
package struct StreamField {
    /// What a name means to the rules of RFC 9113 section 8.
    package enum Role: UInt8 {
        case ordinary
        case authority, method, path, scheme, `protocol`, status, unknownPseudo
        case host, length, trailers, priority
        /// Says something of a connection of HTTP/1.1.
        case connection

        init(_ name: UnsafeRawBufferPointer) {
            self = name.first == .colon ? Self.pseudo(name) : Self.other(name)
        }

        private static func pseudo(_ name: UnsafeRawBufferPointer) -> Role {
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

        private static func other(_ name: UnsafeRawBufferPointer) -> Role {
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
            rawValue &- Role.authority.rawValue <= Role.unknownPseudo.rawValue - Role.authority.rawValue
        }
    }

    package var name: UnsafeRawBufferPointer
    package var value: UnsafeRawBufferPointer
    package var role: Role
    /// Name and value have only characters that they may have (RFC 9113 section 8.2.1).
    package var isSound: Bool

    /// Servers of gRPC send the message of a status as it is, also with spaces at its ends.
    mutating func trim() {
        var (start, end) = (0, value.count)
        while start < end, value[start].isWhitespace { start += 1 }
        while end > start, value[end - 1].isWhitespace { end -= 1 }
        value = UnsafeRawBufferPointer(rebasing: value[start..<end])
        isSound = Self.isName(name) && Self.isValue(value)
    }

    /// A token in lower case, behind the colon of a pseudo field.
    static func isName(_ name: UnsafeRawBufferPointer) -> Bool {
        let start = name.first == .colon ? 1 : 0
        return name.count > start && Scan.tokenEnd(name.bytes, from: start) == name.count
            && TextHash.isSame(name, name)
    }

    /// Without control characters, and without white space at its ends.
    static func isValue(_ value: UnsafeRawBufferPointer) -> Bool {
        guard let first = value.first, let last = value.last else { return true }
        return !first.isWhitespace && !last.isWhitespace && Scan.valueEnd(value.bytes, from: 0) == value.count
    }
}
