/// An IP network in CIDR notation, such as `10.0.0.0/8` or `2001:db8::/32`.
public struct IPNetwork: Hashable, Sendable, CustomStringConvertible {
    public let address: IPAddress
    /// The number of network bits: at most 32 for IPv4 and 128 for IPv6.
    public let prefixLength: Int
    private let highMask: UInt64
    private let lowMask: UInt64

    /// Returns nil if the prefix length is out of range or `address` has host bits set.
    public init?(_ address: IPAddress, prefixLength: Int) {
        guard 0...(address.isIPv4 ? 32 : 128) ~= prefixLength else { return nil }
        let bits = address.isIPv4 ? prefixLength + 96 : prefixLength
        // The network masks need no special case for a shift by the full bit width, because in Swift that yields zero.
        highMask = bits >= 64 ? .max : ~(UInt64.max >> UInt64(bits))
        lowMask = bits <= 64 ? 0 : ~(UInt64.max >> UInt64(bits - 64))
        guard address.high & ~highMask == 0, address.low & ~lowMask == 0 else { return nil }
        self.address = address
        self.prefixLength = prefixLength
    }

    /// Parses CIDR notation, or one address.
    public init?(parsing text: some StringProtocol) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let address = IPAddress(String(parts[0])),
            let length = parts.count == 2 ? Int(parts[1]) : address.isIPv4 ? 32 : 128
        else { return nil }
        self.init(address, prefixLength: length)
    }

    /// Returns whether `other` is in this network. An IPv6 network never contains an IPv4 address.
    public func contains(_ other: IPAddress) -> Bool {
        other.high & highMask == address.high && other.low & lowMask == address.low && other.isIPv4 == address.isIPv4
    }

    public var description: String { "\(address)/\(prefixLength)" }
}
