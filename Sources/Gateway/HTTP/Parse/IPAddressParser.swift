import Glibc
import Posix

/// Parses a textual IP address within a message without allocating.
enum IPAddressParser {
    /// The length of the longest textual IPv6 address (RFC 4291 section 2.2).
    private static let maxLength = 45

    /// Returns nil if the slice is not a valid address of the given family.
    static func parse(_ bytes: RawSpan, _ slice: HeadByteRange, _ family: Int32) -> IPAddress? {
        guard 1...maxLength ~= Int(slice.count) else { return nil }
        var text = InlineArray<46, CChar>(repeating: 0)
        for index in slice.range {
            // Reject NUL, because `inet_pton` would ignore everything after it.
            guard ByteScanner.byte(bytes, index) != 0 else { return nil }
            text[index - slice.start] = CChar(bitPattern: ByteScanner.byte(bytes, index))
        }
        return withUnsafeBytes(of: &text) { text in
            let text = text.assumingMemoryBound(to: CChar.self).baseAddress!
            if family == AF_INET {
                var ipv4 = in_addr()
                return inet_pton(AF_INET, text, &ipv4) == 1 ? IPAddress(v4: UInt32(bigEndian: ipv4.s_addr)) : nil
            }
            var words = (UInt64(0), UInt64(0))
            guard inet_pton(AF_INET6, text, &words) == 1 else { return nil }
            return IPAddress(high: UInt64(bigEndian: words.0), low: UInt64(bigEndian: words.1))
        }
    }
}
