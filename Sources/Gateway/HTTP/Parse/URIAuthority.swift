/// A host with an optional port (RFC 3986 section 3.2). Userinfo is rejected (RFC 9110 section 4.2.4).
///
/// Routing and forwarding use the normalized form, in which a name has no unnecessary percent-encoding and no trailing
/// dot.
struct URIAuthority {
    private static let maximumPortDigits = 5
    /// The length limit for a host name that RFC 3986 section 3.2.2 recommends.
    private static let maxHostBytes = 255

    private(set) var text: HeadByteRange
    /// The host without the port. An IPv6 address keeps its brackets.
    private(set) var host: HeadByteRange
    private(set) var isNormalized: Bool

    /// Parses an authority, which must span all of `slice`.
    static func parse(_ bytes: RawSpan, _ slice: HeadByteRange) throws(HeadParseError) -> URIAuthority {
        guard !slice.isEmpty else { throw .invalid(.invalidHost) }
        var isNormalized = true
        let hostEnd =
            ByteScanner.byte(bytes, slice.start) == 0x5b
            ? try ipv6LiteralEnd(bytes, slice) : nameEnd(bytes, slice, &isNormalized)
        guard hostEnd > slice.start, hostEnd &- slice.start <= maxHostBytes else { throw .invalid(.invalidHost) }
        if hostEnd < slice.end, !isPort(bytes, from: hostEnd, to: slice.end) {
            return try firstAddress(bytes, of: slice)
        }
        return URIAuthority(
            text: slice, host: HeadByteRange(from: slice.start, to: hostEnd),
            isNormalized: isNormalized && ByteScanner.byte(bytes, hostEnd &- 1) != .period)
    }

    /// Parses an authority that is a comma-separated list of IPv4 addresses and returns the first, so that no backend
    /// sees the list. A gRPC client with the target `ipv4:A,B` sends such an authority.
    @inline(never)
    private static func firstAddress(_ bytes: RawSpan, of list: HeadByteRange) throws(HeadParseError) -> URIAuthority {
        var firstComma: Int?
        for index in list.range {
            let byte = ByteScanner.byte(bytes, index)
            if byte == .comma {
                firstComma = firstComma ?? index
            } else if byte &- 0x30 >= 10, byte != .period, byte != .colon {
                throw .invalid(.invalidHost)
            }
        }
        guard let firstComma else { throw .invalid(.invalidHost) }
        var first = try parse(bytes, HeadByteRange(from: list.start, to: firstComma))
        first.isNormalized = false
        return first
    }

    private static func nameEnd(_ bytes: RawSpan, _ slice: HeadByteRange, _ isNormalized: inout Bool) -> Int {
        var index = ByteScanner.plainTokenEnd(bytes, from: slice.start)
        while index < slice.end {
            let byte = ByteScanner.byte(bytes, index)
            if byte == .percent {
                isNormalized = false
            } else if !ASCIICharacterSet.registeredName.contains(byte) {
                break
            }
            index = ByteScanner.plainTokenEnd(bytes, from: index + 1)
        }
        return min(index, slice.end)
    }

    /// Returns the index after the closing bracket of an IPv6 literal. The address is not validated fully, because it
    /// is only ever compared as text.
    private static func ipv6LiteralEnd(_ bytes: RawSpan, _ slice: HeadByteRange) throws(HeadParseError) -> Int {
        var index = slice.start + 1
        while index < slice.end, ASCIICharacterSet.ipv6.contains(ByteScanner.byte(bytes, index)) { index += 1 }
        guard index < slice.end, ByteScanner.byte(bytes, index) == 0x5d, index > slice.start + 2 else {
            throw .invalid(.invalidHost)
        }
        return index + 1
    }

    /// Returns whether the range is a colon followed by a number up to 65535. RFC 3986 allows the number to be empty.
    private static func isPort(_ bytes: RawSpan, from start: Int, to end: Int) -> Bool {
        guard ByteScanner.byte(bytes, start) == .colon, end - start - 1 <= maximumPortDigits else { return false }
        var port: UInt32 = 0
        for index in start + 1..<end {
            let digit = ByteScanner.byte(bytes, index) &- 0x30
            guard digit < 10 else { return false }
            port = port * 10 + UInt32(digit)
        }
        return port <= UInt16.max
    }

    /// Normalizes the host name in place and moves the port to follow it. Percent-encoded ASCII characters that are
    /// invalid in a name are rejected. Non-ASCII bytes stay encoded.
    func normalized(in buffer: UnsafeMutableRawBufferPointer) throws(HeadParseError) -> URIAuthority {
        var end = host.start
        var read = host.start
        while read < host.end {
            var byte = buffer[read]
            read += 1
            if byte == .percent {
                guard read + 2 <= host.end, let high = buffer[read].hexadecimalValue,
                    let low = buffer[read + 1].hexadecimalValue
                else { throw .invalid(.invalidHost) }
                let value = high << 4 | low
                if value < 0x80 {
                    guard ASCIICharacterSet.registeredName.contains(value) else { throw .invalid(.invalidHost) }
                    byte = value
                    read += 2
                }
            }
            buffer[end] = byte
            end += 1
        }
        // Strip a single trailing dot, which denotes the DNS root. Several trailing dots do not, so they are left
        // alone.
        if end > host.start + 1, buffer[end - 1] == .period, buffer[end - 2] != .period { end -= 1 }
        let name = HeadByteRange(from: host.start, to: end)
        for index in host.end..<text.end {
            buffer[end] = buffer[index]
            end += 1
        }
        return URIAuthority(text: HeadByteRange(from: text.start, to: end), host: name, isNormalized: true)
    }
}
