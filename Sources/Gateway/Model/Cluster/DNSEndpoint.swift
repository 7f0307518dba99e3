import Posix

/// One of the addresses that a DNS name resolves to.
package struct DNSEndpoint: Sendable, Comparable {
    /// The resolved address. For a host name the port is 0, because address records have no port.
    package var address: SocketAddress
    /// The load-balancing weight, on the same scale as the weight of a configured backend.
    package var weight: Int
    /// Whether other SRV records of the service have a lower priority value and are therefore preferred.
    package var isBackup: Bool

    package init(_ address: SocketAddress, weight: Int = 1, isBackup: Bool = false) {
        self.address = address
        self.weight = weight
        self.isBackup = isBackup
    }

    package enum Limit {
        /// The maximum number of resolved addresses that are kept for one DNS name. They are sorted by address, and the
        /// excess is dropped.
        package static let endpoints = GatewayConfiguration.Limit.backendsPerUpstream
    }

    package static func < (left: Self, right: Self) -> Bool {
        let (one, two) = (left.address, right.address)
        return (one.ip.high, one.ip.low, one.port) < (two.ip.high, two.ip.low, two.port)
    }
}
