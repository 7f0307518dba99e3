/// A set of ASCII characters with a membership test of a few instructions. Non-ASCII bytes are never members.
///
/// The predefined sets are computed properties, so that they compile to immediate operands.
public struct ASCIICharacterSet {
    /// Bit n of `low` represents character n, and bit n of `high` represents character n + 64.
    private let low: UInt64
    private let high: UInt64

    private init(_ low: UInt64, _ high: UInt64) {
        self.low = low
        self.high = high
    }

    @inline(__always)
    public func contains(_ byte: UInt8) -> Bool {
        let half = byte < 64 ? low : high
        return byte < 128 && half >> UInt64(byte & 63) & 1 != 0
    }

    /// The token characters of RFC 9110 section 5.6.2: letters, digits, the grave accent and `!#$%&'*+-.^_|~`.
    public static var token: ASCIICharacterSet { ASCIICharacterSet(0x03ff_6cfa_0000_0000, 0x57ff_ffff_c7ff_fffe) }

    /// The characters that appear unencoded in a normalized path: those of RFC 3986 section 3.3, without the percent
    /// sign.
    public static var normalizedPath: ASCIICharacterSet {
        ASCIICharacterSet(0x2fff_7fd2_0000_0000, 0x47ff_fffe_87ff_ffff)
    }

    /// The characters accepted in a request path, apart from the percent sign. These are all visible characters that
    /// are not delimiters, because browsers and command-line tools do not encode them all. The backslash is excluded,
    /// because some servers treat it as a slash.
    static var path: ASCIICharacterSet { ASCIICharacterSet(0x7fff_ffd6_0000_0000, 0x7fff_ffff_efff_ffff) }

    /// The characters accepted in a query: all visible characters except `#`.
    static var query: ASCIICharacterSet { ASCIICharacterSet(0xffff_fff6_0000_0000, 0x7fff_ffff_ffff_ffff) }

    /// The characters that need no escaping in a URL after its host. Quotes, angle brackets and anything else that
    /// could end the URL are excluded.
    public static var urlSafe: ASCIICharacterSet { ASCIICharacterSet(0xafff_fff2_0000_0000, 0x47ff_fffe_afff_ffff) }

    /// The unreserved characters, which never need percent-encoding (RFC 3986 section 2.3).
    public static var unreserved: ASCIICharacterSet { ASCIICharacterSet(0x03ff_6000_0000_0000, 0x47ff_fffe_87ff_fffe) }

    /// The visible characters and the space, except for those that are special in HTML or in a JSON string.
    public static var markupSafe: ASCIICharacterSet { ASCIICharacterSet(0xafff_ff3b_0000_0000, 0x7fff_ffff_efff_ffff) }

    /// The characters of a registered name (RFC 3986 section 3.2.2), without percent-encoding. The comma is excluded,
    /// because backends read X-Forwarded-Host as a list.
    static var registeredName: ASCIICharacterSet { ASCIICharacterSet(0x2bff_6fd2_0000_0000, 0x47ff_fffe_87ff_fffe) }

    /// The characters allowed between the brackets of an IPv6 literal.
    static var ipv6: ASCIICharacterSet { ASCIICharacterSet(0x07ff_4000_0000_0000, 0x0000_007e_0000_007e) }
}
