import CLinux
import Glibc

/// The rights that a connection to this machine carries.
///
/// A server that trusts the user of the connecting process would otherwise trust every client of a gateway that runs as
/// that user. The difference is kept in the socket, so it holds for any process and outlasts an upgrade.
public enum ConnectionAuthority: Sendable {
    /// The process acts for its user, as a command does.
    case user
    /// Somebody else chooses the destination or the bytes, so the connection must not get the user's rights.
    case relayed

    /// DSCP 35, from the pool for local use (RFC 2474, section 6). The type of service is the one setting that needs no
    /// privilege, and that every kernel shows to other processes through sock_diag(7).
    private static let relayedTypeOfService: UInt8 = 35 << 2
    private static let congestionBits: UInt8 = 3

    public init(typeOfService: UInt8) {
        self = typeOfService & ~Self.congestionBits == Self.relayedTypeOfService ? .relayed : .user
    }

    /// Records the authority in a socket that is about to connect. Packets for the network keep their type of service.
    func mark(_ descriptor: Int32, connectingTo destination: IPAddress) throws(SystemError) {
        guard self == .relayed, destination.isLoopback || destination.isUnspecified else { return }
        try Socket.set(descriptor, Int32(IPPROTO_IP), IP_TOS, Int32(Self.relayedTypeOfService))
    }
}
