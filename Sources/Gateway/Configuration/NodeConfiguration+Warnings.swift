import HTTP
import Model
import Posix
import VirtualIPModel

extension NodeConfiguration {
    /// Warnings about settings that are valid but probably unintended, each formatted as `path: problem; hint`.
    package var warnings: [String] {
        guard !join, !peers.isEmpty, peers.count.isMultiple(of: 2) else { return [] }
        if peers.count == 2 {
            return [
                "peers: a cluster of 2 voters needs both for every change, and fails over only with "
                    + "withoutQuorum: \"hold\" in the gateway file; a third voter can be a witness"
            ]
        }
        return ["peers: \(peers.count) voters tolerate no more failures than \(peers.count - 1); use 1, 3, 5 or 7"]
    }

    /// Returns warnings about settings of this node that do not suit a gateway configuration, formatted like
    /// `warnings`.
    package func warnings(about gateway: GatewayConfiguration) -> [String] {
        backendWarnings(for: gateway) + bufferingWarnings(for: gateway) + dnsHookWarnings(for: gateway)
            + pauseToleranceWarnings(for: gateway) + interfaceWarnings(for: gateway)
    }

    private func interfaceWarnings(for gateway: GatewayConfiguration) -> [String] {
        guard gateway.addressNetworks.values.contains(where: { $0.interface != nil }) else { return [] }
        switch virtualAddress {
        case .netlink, .none: return []
        case .loopback, .routed, .exec:
            return [
                "virtualAddresses: interface has no effect on \(node.name), whose provider is not \"netlink\"; remove it"
            ]
        }
    }

    private func dnsHookWarnings(for gateway: GatewayConfiguration) -> [String] {
        guard dnsHook == nil, !isWitness, gateway.listeners.contains(where: { $0.tls?.acme?.dns?.provider == .hook })
        else { return [] }
        return [
            "acme.dns: \(node.name) has no dnsHook, so no certificate is ordered while it leads; set it in every node file"
        ]
    }

    private func bufferingWarnings(for gateway: GatewayConfiguration) -> [String] {
        let limits = gateway.routes.lazy.filter(\.behavior.buffering.requests).map {
            (route: $0, bytes: $0.behavior.bufferedBodyBytes(gatewayLimit: gateway.clients.limits.bodyBytes))
        }
        guard let largest = limits.max(by: { $0.bytes < $1.bytes }), largest.bytes > buffering.diskBytes else {
            return []
        }
        return [
            "buffering.diskBytes: route \(largest.route.label) buffers requests of up to \(largest.bytes) bytes, "
                + "which do not fit and get 503; raise it, or lower the route's limits.bodyBytes"
        ]
    }

    /// Returns the conflicts between this node's settings and a gateway configuration, each formatted as `path:
    /// problem; hint`.
    package func conflicts(with gateway: GatewayConfiguration) -> [String] {
        unknownListeners(of: gateway) + unusableVirtualAddresses(of: gateway)
            + gateway.listeners.flatMap { conflicts(of: $0, with: gateway.virtualAddresses) }
            + refusedFileRoots(of: gateway) + withoutQuorumConflicts(with: gateway) + anycastConflicts(with: gateway)
    }

    private func unknownListeners(of gateway: GatewayConfiguration) -> [String] {
        let known = gateway.listeners.map(\.name)
        return listen.keys.sorted().filter { !known.contains($0) }.map { name in
            let hint = SchemaReadingContext.suggestion(for: name, among: known, else: "remove it")
            return "listen.\(name): the gateway file has no such listener; \(hint)"
        }
    }

    private func unusableVirtualAddresses(of gateway: GatewayConfiguration) -> [String] {
        switch virtualAddress {
        case .loopback:
            gateway.virtualAddresses.filter { !($0.isIPv4 && $0.isLoopback) }.map { address in
                "virtualAddresses: the loopback provider cannot hold \(address); "
                    + "use an address of 127.0.0.0/8, or the netlink provider in the node files"
            }
        case .netlink, .routed, .exec:
            gateway.virtualAddresses.filter(\.isLoopback).map { address in
                "virtualAddresses: \(address) is a loopback address, which clients cannot reach; use an address of the network"
            }
        case .none: []
        }
    }

    /// A wildcard on the listener's port also accepts the clients of the virtual addresses, which then get no sockets.
    /// The loopback provider needs those sockets, because it holds an address by listening on it.
    private func sharesWildcardWithVirtualAddresses(_ listener: Listener) -> Bool {
        guard let own = listen[listener.name], virtualAddress != .loopback else { return false }
        return own.ip.isUnspecified && own.port == listener.port && listener.addresses.isEmpty
    }

    /// Returns a problem for each other socket of this process that would bind the same address and port as the
    /// listener.
    private func conflicts(of listener: Listener, with virtualAddresses: [IPAddress]) -> [String] {
        let own = ownEndpoints(of: listener)
        let addresses = listener.addresses.isEmpty && own.isEmpty ? [IPAddress(high: 0, low: 0)] : listener.addresses
        let endpoints = own + addresses.flatMap(listener.endpoints)
        let others: [(owner: String, address: SocketAddress?)] = [
            ("admin address", admin.numericAddress), ("remoteAdmin address", remoteAdmin?.address),
            ("raft address", localPeer?.raft.numericAddress),
        ]
        let shared = virtualAddresses.filter(listener.isServed).compactMap { virtual -> String? in
            guard let endpoint = own.first(where: { listener.ports.contains($0.port) && $0.overlaps(on: virtual) })
            else {
                return nil
            }
            if sharesWildcardWithVirtualAddresses(listener) {
                guard endpoint.ip.isIPv4, !virtual.isIPv4 else { return nil }
                return
                    "listen.\(listener.name): \(endpoint) does not serve the virtual address \(virtual); use [::]:\(endpoint.port)"
            }
            let hint =
                endpoint.ip == virtual ? "remove it, and set addresses on the listener" : "use another address or port"
            return "listen.\(listener.name): \(endpoint) is already used by the virtual address \(virtual); \(hint)"
        }
        return shared
            + others.compactMap { owner, address -> String? in
                guard let address,
                    let endpoint = endpoints.first(where: { $0.port == address.port && $0.overlaps(on: address.ip) })
                else { return nil }
                return
                    "listen.\(listener.name): \(endpoint) is already used by the \(owner); use another address or port"
            }
    }
}

extension SocketAddress {
    /// Returns true if no other socket can listen on this port of `address` at the same time.
    fileprivate func overlaps(on address: IPAddress) -> Bool {
        ip == address || ip.isUnspecified || address.isUnspecified
    }
}
