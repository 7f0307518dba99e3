import HTTP
import Posix

/// Where a backend listens: `10.0.0.1:8080`, `[fd00::1]:8080` or `unix:/run/app.sock`.
package enum BackendAddress: Hashable, Comparable, Sendable, CustomStringConvertible {
    case tcp(SocketAddress)
    /// A Unix socket, which is a different server on each node.
    case unix(UnixSocketPath)

    package init?(_ text: String) {
        if let address = SocketAddress(text) {
            self = .tcp(address)
        } else if let path = try? UnixSocketPath(address: text) {
            self = .unix(path)
        } else {
            return nil
        }
    }

    /// The IP address and port, or nil for a Unix socket.
    package var socketAddress: SocketAddress? {
        switch self {
        case .tcp(let address): address
        case .unix: nil
        }
    }

    package var isUnix: Bool { socketAddress == nil }

    /// The lowest feature level whose formats can represent the address.
    package var requiredLevel: FeatureLevel { isUnix ? .third : .released }

    /// A hash that is the same on every node.
    package var stableHash: UInt64 {
        switch self {
        case .tcp(let address): StableHash.hash(address)
        case .unix(let socket): StableHash.hash(socket.path)
        }
    }

    package var description: String {
        switch self {
        case .tcp(let address): address.description
        case .unix(let socket): socket.description
        }
    }

    /// Orders IP addresses by their numeric value, and Unix sockets after them.
    package static func < (left: BackendAddress, right: BackendAddress) -> Bool {
        switch (left, right) {
        case (.tcp(let left), .tcp(let right)):
            (left.ip.high, left.ip.low, left.port) < (right.ip.high, right.ip.low, right.port)
        case (.tcp, .unix): true
        case (.unix, .tcp): false
        case (.unix(let left), .unix(let right)): left.path < right.path
        }
    }
}
