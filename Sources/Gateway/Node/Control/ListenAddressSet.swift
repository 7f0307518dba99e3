import Model
import Posix

/// The addresses on which this node listens for clients. With the `loopback` virtual address provider, this excludes
/// the virtual addresses, whose listeners are open only while the node holds them.
package struct ListenAddressSet {
    package struct Endpoint: Hashable {
        package var address: SocketAddress
        /// Whether this is a virtual address, which may not be assigned to this machine at the moment.
        package var isVirtual: Bool
    }

    package let endpoints: Set<Endpoint>

    package init(node: NodeConfiguration, gateway: GatewayConfiguration) {
        var endpoints: Set<Endpoint> = []
        for listener in gateway.listeners where !node.isWitness {
            guard let localAddress = node.listen[listener.name] else {
                let wildcard = SocketAddress(ip: ListenAddressSet.wildcardAddress, port: listener.port)
                endpoints.insert(Endpoint(address: wildcard, isVirtual: false))
                continue
            }
            endpoints.insert(Endpoint(address: localAddress, isVirtual: false))
            // Virtual addresses need listeners of their own only with netlink and routed, and only if no wildcard
            // listener already receives their traffic.
            guard node.virtualAddress.guardTarget != nil,
                !(localAddress.ip.isUnspecified && localAddress.port == listener.port)
            else {
                continue
            }
            for address in gateway.virtualAddresses {
                let virtual = SocketAddress(ip: address, port: listener.port)
                endpoints.insert(Endpoint(address: virtual, isVirtual: true))
            }
        }
        self.endpoints = endpoints
    }

    /// The wildcard address: `[::]`, or `0.0.0.0` if the kernel has no IPv6.
    package static let wildcardAddress: IPAddress = {
        let ipv6Wildcard = IPAddress(high: 0, low: 0)
        let hasIPv6 = (try? Socket.listen(on: SocketAddress(ip: ipv6Wildcard, port: 0))) != nil
        return hasIPv6 ? ipv6Wildcard : IPAddress(v4: 0)
    }()
}
