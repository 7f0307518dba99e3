import Posix

/// The address from which tunnels connect to an upstream's backends. The raw value is the keyword in the gateway file.
package enum TunnelSourceAddress: String, Hashable, Sendable, CaseIterable {
    case node
    /// The virtual address that the client has connected to, so that both connections can follow it to another node.
    case virtual
}

extension IPAddress {
    /// Whether a socket that is bound to this address can connect to `backend`.
    package func canBeSource(for backend: IPAddress) -> Bool {
        isIPv4 == backend.isIPv4 && isLoopback == backend.isLoopback
    }
}

extension GatewayConfiguration {
    /// Whether each backend of the upstreams with a virtual source address can be reached from some virtual address.
    package var hasVirtualSourceForItsBackends: Bool {
        upstreams.lazy.filter { $0.sourceAddress == .virtual }.allSatisfy { upstream in
            !virtualAddresses.isEmpty
                && upstream.backends.allSatisfy { backend in
                    guard case .tcp(let address) = backend.address else { return false }
                    return virtualAddresses.contains { $0.canBeSource(for: address.ip) }
                }
        }
    }
}
