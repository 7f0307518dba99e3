import HTTP
import Model
import Posix
import VirtualIPModel

extension NodeConfiguration {
    /// Returns the listeners that look private in this node file, but that anybody can use on a virtual address.
    /// `listen` resembles the `bind` of other proxies, but adds an address instead of replacing the virtual ones.
    package func exposedListeners(in gateway: GatewayConfiguration) -> [UnsafeSetting.Finding] {
        guard virtualAddress.guardTarget != nil, !isWitness else { return [] }
        return gateway.listeners.enumerated().compactMap { index, listener -> UnsafeSetting.Finding? in
            guard let own = listen[listener.name], listener.addresses.isEmpty, listener.redirectTo == nil,
                let virtual = gateway.virtualAddresses.filter(listener.isServed).first(where: own.ip.isMorePrivate)
            else { return nil }
            let message: String =
                "\(listener.name) is open to everybody on a virtual address, although this node has it listen on \(own)"
            let choice: String =
                "give the listener addresses: [\(quoted("\(own.ip)"))] to keep it private, or "
                + "[\(quoted("\(virtual)"))] to publish it; or add allow to"
            if let forwarding = listener.forwarding {
                guard forwarding.allow.isEmpty else { return nil }
                return UnsafeSetting.Finding(in: "listeners", at: index, message, hint: "\(choice) it")
            }
            return gateway.routes.firstIndex { route in route.admitsAnyAddress(on: listener) }.map { route in
                UnsafeSetting.Finding(in: "routes", at: route, "the listener \(message)", hint: "\(choice) its routes")
            }
        }
    }

    /// Returns the routes that would give the admin API to every consumer, through an `auth` that is meant for other routes.
    package func exposedAdminRoutes(in gateway: GatewayConfiguration) -> [UnsafeSetting.Finding] {
        let ports: ControlPorts = trustingAdminPorts
        let upstreams: Set<String> = Set(
            gateway.upstreams.filter { upstream in
                upstream.backends.contains { backend in ports.areReached(by: backend.address) }
                    || upstream.names.contains { name in
                        name.serverName == "localhost"
                            && ports.areReached(
                                by: .tcp(SocketAddress(ip: IPAddress(v4: 0x7f00_0001), port: name.port)))
                    }
            }.map(\.name))
        if upstreams.isEmpty { return [] }
        return gateway.routes.enumerated().compactMap { index, route -> UnsafeSetting.Finding? in
            guard !route.behavior.auth.isEmpty, route.behavior.accessLists.allSatisfy(\.consumers.isEmpty),
                route.upstreams.contains(where: upstreams.contains)
            else { return nil }
            return UnsafeSetting.Finding(
                in: "routes", at: index,
                "route \(route.label) inherits its auth, and so gives every consumer all rights on the admin API",
                hint: "list the administrators in consumers, or write auth on the route itself", unlessSet: "auth")
        }
    }
}

extension Route {
    fileprivate func admitsAnyAddress(on listener: Listener) -> Bool {
        (listeners.isEmpty || listeners.contains(listener.name)) && match.clients.isEmpty
            && behavior.accessLists.allSatisfy { lists in lists.allow.isEmpty && lists.clientSubjects.isEmpty }
    }
}

extension IPAddress {
    private static let privateNetworks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]
        .compactMap { IPNetwork(parsing: $0) }

    /// Whether this is a loopback address, or a private one while `other` is public or in another private range.
    fileprivate func isMorePrivate(than other: IPAddress) -> Bool {
        guard let own = Self.privateNetworks.first(where: { $0.contains(self) }) else { return isLoopback }
        return isIPv4 == other.isIPv4 ? !own.contains(other) : !Self.privateNetworks.contains { $0.contains(other) }
    }
}
