import Glibc
import Posix
import VirtualIPConnections

/// The kind of client of the admin API, as far as its connection tells.
package enum AdminClientKind: Sendable {
    /// Root, the node's own user, or a user whom the permissions of the Unix socket admit.
    case owner
    case otherUser
    /// A gateway on this machine, on behalf of its clients or its configuration.
    case gateway
    case unidentified

    init(_ client: LocalTCPClient?) {
        guard let client else {
            self = .unidentified
            return
        }
        switch client.authority {
        case .relayed: self = .gateway
        case .user: self = client.user == 0 || client.user == geteuid() ? .owner : .otherUser
        }
    }
}
