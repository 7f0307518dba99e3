import Posix

/// A name that stands for backends, with what is asked about it.
package enum DNSName: Hashable, Sendable, Comparable, CustomStringConvertible {
    /// All addresses of a host.
    case host(String)
    /// The servers of a service, such as `_http._tcp.app.internal`, with their ports and weights.
    case service(String)

    package var text: String {
        switch self {
        case .host(let text), .service(let text): text
        }
    }

    package var description: String { text }

    package static func < (left: Self, right: Self) -> Bool { left.text < right.text }
}

/// One of the places that a name stands for.
package struct DNSEndpoint: Sendable, Comparable {
    /// Of a host's address the port is 0: the name server does not know it.
    package var address: SocketAddress
    /// As of a configured backend.
    package var weight: Int
    /// There are others that come first.
    package var isBackup: Bool

    package init(_ address: SocketAddress, weight: Int = 1, isBackup: Bool = false) {
        self.address = address
        self.weight = weight
        self.isBackup = isBackup
    }

    package enum Limit {
        /// Of one name; those behind in the order of their addresses are left out.
        package static let endpoints = GatewayConfiguration.Limit.backendsPerUpstream
    }

    package static func < (left: Self, right: Self) -> Bool {
        let (one, two) = (left.address, right.address)
        return (one.ip.high, one.ip.low, one.port) < (two.ip.high, two.ip.low, two.port)
    }
}
