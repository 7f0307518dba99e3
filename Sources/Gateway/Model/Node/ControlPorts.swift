import Posix

/// The ports that may trust whoever can reach them: admin APIs without a token, and Raft ports. As a backend, such a
/// port would be open to the clients of a route.
package struct ControlPorts: Sendable {
    private let addresses: [SocketAddress]

    package init(_ addresses: [SocketAddress]) { self.addresses = addresses }

    package static let none = ControlPorts([])

    /// Whether requests or health checks for a backend would arrive at one of the ports. A connect to an unspecified
    /// address goes to loopback.
    package func areReached(by backend: BackendAddress, healthPort: UInt16? = nil) -> Bool {
        guard let backend = backend.socketAddress else { return false }
        return addresses.contains {
            ($0.port == backend.port || $0.port == healthPort) && ($0.ip == backend.ip || backend.ip.isUnspecified)
        }
    }
}
