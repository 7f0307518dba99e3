import Model
import Posix
import Proxy
import VirtualIP

/// The addresses on which this node listens for clients. With the `loopback` virtual address provider, this excludes
/// the virtual addresses, whose listeners are open only while the node holds them.
package struct ListenAddressSet {
    package struct Endpoint: Hashable {
        package var address: SocketAddress
        /// Whether this is a virtual address or one that the listener names, which may not be assigned to this machine at the moment.
        package var isVirtual: Bool
    }

    package let endpoints: Set<Endpoint>

    package init(node: NodeConfiguration, gateway: GatewayConfiguration) {
        let virtual = Set(gateway.virtualAddresses)
        var needsFreeBind: [SocketAddress: Bool] = [:]
        for listener in gateway.listeners where !node.isWitness {
            let own = node.ownEndpoints(of: listener)
            for endpoint in own { needsFreeBind[endpoint] = virtual.contains(endpoint.ip) }
            var addresses = listener.addresses.filter { node.virtualAddress != .loopback || !virtual.contains($0) }
            if listener.addresses.isEmpty, let first = own.first {
                // Virtual addresses need listeners of their own only with netlink and routed, and only if no wildcard
                // listener already receives their traffic.
                let isCovered = first.ip.isUnspecified && first.port == listener.port
                if node.virtualAddress.guardTarget != nil, !isCovered {
                    addresses = gateway.virtualAddresses.filter(listener.isServed)
                }
            } else if listener.addresses.isEmpty {
                let wildcard: IPAddress = listener.servesIPv6 ? Self.wildcardAddress : IPAddress(v4: 0)
                for endpoint in listener.endpoints(on: wildcard) { needsFreeBind[endpoint] = false }
            }
            for endpoint in addresses.flatMap(listener.endpoints) { needsFreeBind[endpoint] = true }
        }
        endpoints = Set(needsFreeBind.map { Endpoint(address: $0.key, isVirtual: $0.value) })
    }

    package var warnings: [String] {
        guard endpoints.count > ListenerID.maximum else { return [] }
        return [
            "listeners: they need \(endpoints.count) sockets, one for each address and port, but a node opens at most "
                + "\(ListenerID.maximum), and the others stay closed; use fewer ports or addresses"
        ]
    }

    /// The ports from which the kernel chooses those of outgoing connections.
    static var ephemeralPorts: ClosedRange<UInt16> {
        let bytes = (try? readFile("/proc/sys/net/ipv4/ip_local_port_range", limit: 64)) ?? []
        let bounds = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace).compactMap {
            UInt16($0)
        }
        return (bounds.min() ?? 32768)...(bounds.max() ?? 60999)
    }

    /// The wildcard address: `[::]`, or `0.0.0.0` if the kernel has no IPv6.
    package static let wildcardAddress: IPAddress = {
        let ipv6Wildcard = IPAddress(high: 0, low: 0)
        let hasIPv6 = (try? Socket.listen(on: SocketAddress(ip: ipv6Wildcard, port: 0))) != nil
        return hasIPv6 ? ipv6Wildcard : IPAddress(v4: 0)
    }()
}

extension ServedPorts {
    init(node: NodeConfiguration, gateway: GatewayConfiguration) {
        self = []
        for listener in gateway.listeners {
            insert(listener.ports, on: listener.addresses)
            let own = node.ownEndpoints(of: listener)
            if let first = own.first, first.ip.isUnspecified { otherPorts.append(first.port...own[own.count - 1].port) }
        }
        if gateway.upstreams.contains(where: { $0.sourceAddress == .virtual }) {
            // Tunnels that migrate here have the ports of other machines, which may still use the default.
            otherPorts.append(min(ListenAddressSet.ephemeralPorts.lowerBound, 32768)...UInt16.max)
        }
    }
}
