import Posix

extension IPNetwork {
    package func encloses(_ other: IPNetwork) -> Bool { prefixLength <= other.prefixLength && contains(other.address) }

    /// The first address in the network, and the first one after it.
    fileprivate var boundaries: [IPAddress] {
        let hostBits: Int = (address.isIPv4 ? 32 : 128) - prefixLength
        let next: UInt128 = (UInt128(address.high) << 64 | UInt128(address.low)) &+ (1 << hostBits)
        return [address, IPAddress(high: UInt64(next >> 64), low: UInt64(truncatingIfNeeded: next))]
    }
}

extension IPAddress {
    /// A client on the internet, from the range that RFC 5737 reserves for examples.
    package static let stranger: IPAddress = IPAddress(v4: 0xcb00_7101)

    /// Returns at least one address for each way in which an address can lie inside and outside of the networks.
    package static func representatives(of networks: some Sequence<IPNetwork>) -> [IPAddress] {
        [stranger] + networks.flatMap(\.boundaries) + [IPAddress(v4: 0), IPAddress(high: 0, low: 0)]
    }
}
