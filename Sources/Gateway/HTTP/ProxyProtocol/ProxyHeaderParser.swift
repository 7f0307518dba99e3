import Glibc
import Posix

/// Parses the PROXY header at the start of a connection. The parser is stateless, so call it again with all bytes when
/// more have arrived.
public enum ProxyHeaderParser {
    /// The maximum length of a version 1 header (section 2.1 of the PROXY protocol specification).
    private static let maxV1Bytes = 107
    /// The length of the fixed part of a version 2 header: signature, version and command, family and protocol, and
    /// length (section 2.2 of the PROXY protocol specification).
    private static let v2FixedBytes = 16

    public static func parse(_ bytes: RawSpan) -> ProxyHeaderParseResult {
        switch bytes.isEmpty ? 0 : ByteScanner.byte(bytes, 0) {
        case 0 where bytes.isEmpty: .incomplete
        case UInt8(ascii: "P"): matchSignature(bytes, with: "PROXY ") { parseV1(bytes) }
        default: matchSignature(bytes, with: "\r\n\r\n\0\r\nQUIT\n") { parseV2(bytes) }
        }
    }

    private static func matchSignature(
        _ bytes: RawSpan, with signature: StaticString, _ parse: () -> ProxyHeaderParseResult
    ) -> ProxyHeaderParseResult {
        let count = min(bytes.byteCount, signature.utf8CodeUnitCount)
        for index in 0..<count where ByteScanner.byte(bytes, index) != signature.utf8Start[index] {
            return .invalid(.missing)
        }
        return count < signature.utf8CodeUnitCount ? .incomplete : parse()
    }

    // A version 1 header is one line, such as `PROXY TCP4 192.0.2.7 203.0.113.1 49152 443` followed by CRLF.

    private static func parseV1(_ bytes: RawSpan) -> ProxyHeaderParseResult {
        var end = 6
        let limit = min(bytes.byteCount, maxV1Bytes - 1)
        while end < limit, ByteScanner.byte(bytes, end) != .carriageReturn {
            if ByteScanner.byte(bytes, end) == .lineFeed { return .invalid(.malformed) }
            end += 1
        }
        if end + 1 >= bytes.byteCount, end < maxV1Bytes - 1 { return .incomplete }
        guard end < maxV1Bytes - 1 else { return .invalid(.tooLong) }
        guard ByteScanner.byte(bytes, end + 1) == .lineFeed else { return .invalid(.malformed) }
        var tokens = SpaceSeparatedTokenizer(position: 6, end: end)
        guard let family = tokens.next(bytes) else { return .invalid(.malformed) }
        // The PROXY protocol specification requires the rest of the line after `UNKNOWN` to be ignored.
        if isEqual(bytes, family, "UNKNOWN") { return .complete(ProxyHeader(byteCount: end + 2, client: nil)) }
        let addressFamily: Int32
        if isEqual(bytes, family, "TCP4") {
            addressFamily = AF_INET
        } else if isEqual(bytes, family, "TCP6") {
            addressFamily = AF_INET6
        } else {
            return .invalid(.malformed)
        }
        guard let source = tokens.next(bytes), let client = IPAddressParser.parse(bytes, source, addressFamily),
            let destination = tokens.next(bytes), IPAddressParser.parse(bytes, destination, addressFamily) != nil,
            let port = tokens.next(bytes).flatMap({ parsePort(bytes, $0) }),
            tokens.next(bytes).flatMap({ parsePort(bytes, $0) }) != nil, tokens.isAtEnd
        else { return .invalid(.malformed) }
        return .complete(ProxyHeader(byteCount: end + 2, client: SocketAddress(ip: client, port: port)))
    }

    private static func isEqual(_ bytes: RawSpan, _ slice: HeadByteRange, _ text: StaticString) -> Bool {
        guard slice.range.count == text.utf8CodeUnitCount else { return false }
        return slice.range.allSatisfy { ByteScanner.byte(bytes, $0) == text.utf8Start[$0 - slice.start] }
    }

    /// Parses a decimal port number. Leading zeros are invalid.
    private static func parsePort(_ bytes: RawSpan, _ slice: HeadByteRange) -> UInt16? {
        guard slice.count <= 5, slice.count == 1 || ByteScanner.byte(bytes, slice.start) != UInt8(ascii: "0") else {
            return nil
        }
        var value = 0
        for index in slice.range {
            let digit = ByteScanner.byte(bytes, index) &- UInt8(ascii: "0")
            guard digit <= 9 else { return nil }
            value = value * 10 + Int(digit)
        }
        return UInt16(exactly: value)
    }

    private static func parseV2(_ bytes: RawSpan) -> ProxyHeaderParseResult {
        guard bytes.byteCount >= v2FixedBytes else { return .incomplete }
        let (version, command) = (ByteScanner.byte(bytes, 12) >> 4, ByteScanner.byte(bytes, 12) & 15)
        let (family, transport) = (ByteScanner.byte(bytes, 13) >> 4, ByteScanner.byte(bytes, 13) & 15)
        let length = Int(ByteScanner.byte(bytes, 14)) << 8 | Int(ByteScanner.byte(bytes, 15))
        guard version == 2, command <= 1 else { return .invalid(.malformed) }
        let isLocalCommand = command == 0
        guard isLocalCommand || (family <= 3 && transport <= 2 && length >= addressBytes(family)) else {
            return .invalid(.malformed)
        }
        let total = v2FixedBytes + length
        guard total <= ProxyHeader.maximumBytes else { return .invalid(.tooLong) }
        guard bytes.byteCount >= total else { return .incomplete }
        // The TLV extensions after the addresses are skipped, because the gateway needs none of them.
        return .complete(ProxyHeader(byteCount: total, client: isLocalCommand ? nil : sourceAddress(bytes, family)))
    }

    /// Returns the size of the version 2 address block for an address family: 0 is unspecified, 1 is IPv4, 2 is IPv6
    /// and 3 is Unix.
    private static func addressBytes(_ family: UInt8) -> Int {
        switch family {
        case 1: 12
        case 2: 36
        case 3: 216
        default: 0
        }
    }

    private static func sourceAddress(_ bytes: RawSpan, _ family: UInt8) -> SocketAddress? {
        switch family {
        case 1:
            return SocketAddress(
                ip: IPAddress(v4: UInt32(truncatingIfNeeded: bigEndian(bytes, 16, count: 4))),
                port: UInt16(truncatingIfNeeded: bigEndian(bytes, 24, count: 2)))
        case 2:
            return SocketAddress(
                ip: IPAddress(high: bigEndian(bytes, 16, count: 8), low: bigEndian(bytes, 24, count: 8)),
                port: UInt16(truncatingIfNeeded: bigEndian(bytes, 48, count: 2)))
        default: return nil
        }
    }

    private static func bigEndian(_ bytes: RawSpan, _ start: Int, count: Int) -> UInt64 {
        (start..<start + count).reduce(0) { $0 << 8 | UInt64(ByteScanner.byte(bytes, $1)) }
    }
}

/// Splits a line into tokens that are separated by exactly one space.
private struct SpaceSeparatedTokenizer {
    var position: Int
    let end: Int

    /// Returns the next token, or nil if that token is empty or none is left.
    mutating func next(_ bytes: RawSpan) -> HeadByteRange? {
        let start = position
        while position < end, ByteScanner.byte(bytes, position) != .space { position += 1 }
        let token = HeadByteRange(from: min(start, end), to: min(position, end))
        // Advance even past the last token, so that `isAtEnd` is false if the line has a trailing space.
        position += 1
        return token.isEmpty ? nil : token
    }

    var isAtEnd: Bool { position == end + 1 }
}
