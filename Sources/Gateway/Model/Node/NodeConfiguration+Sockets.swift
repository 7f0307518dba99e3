import HTTP
import Posix

extension NodeConfiguration {
    /// The admin addresses of this node and of its peers, which may run on the same machine.
    package var adminAddresses: Set<AdminAddress> { Set([admin] + peers.map(\.admin)) }

    /// The admin ports on this machine that give all rights to the node's user, and so to routes with `auth`.
    package var trustingAdminPorts: ControlPorts {
        ControlPorts(adminPortsWithoutCredentials.filter(\.ip.isLoopback))
    }

    package var controlPorts: ControlPorts {
        ControlPorts(adminPortsWithoutCredentials + peers.compactMap(\.raft.numericAddress))
    }

    private var adminPortsWithoutCredentials: [SocketAddress] {
        adminToken == nil && !adminTLS ? adminAddresses.compactMap(\.numericAddress) : []
    }

    /// The Unix sockets that this node may use as backends. Only admin sockets need to be forbidden: the sockets of
    /// the guard and of upgrades have no file, so no path leads to them.
    package var socketPolicy: UnixSocketPolicy {
        let adminSockets = adminAddresses.compactMap { address in
            switch address {
            case .tcp: String?.none
            case .unix(let path): path
            }
        }
        return UnixSocketPolicy(roots: socketRoots, forbidden: adminSockets.sorted())
    }
}
