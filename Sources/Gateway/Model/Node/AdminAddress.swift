import HTTP
import Posix

/// The address of an admin API: `127.0.0.1:8091`, `gw1.example.org:8091` or `unix:/run/gwnode/admin.sock`.
package enum AdminAddress: Hashable, Sendable, CustomStringConvertible {
    case tcp(HostPort)
    /// A Unix domain socket on the node's machine.
    case unix(path: String)

    package static let unixPrefix = "unix:"

    package init?(parsing text: String) {
        guard text.hasPrefix(Self.unixPrefix) else {
            guard let address = HostPort(parsing: text) else { return nil }
            self = .tcp(address)
            return
        }
        let path = String(text.dropFirst(Self.unixPrefix.count))
        guard 1...UnixSocket.maxPathLength ~= path.utf8.count, !path.utf8.contains(0) else { return nil }
        self = .unix(path: path)
    }

    package var description: String {
        switch self {
        case .tcp(let address): address.description
        case .unix(let path): Self.unixPrefix + path
        }
    }

    /// The host name or IP address that a client may send in the `Host` header, or nil for a Unix socket.
    package var host: String? {
        switch self {
        case .tcp(let address): address.host
        case .unix: nil
        }
    }

    /// The IP address and port, or nil for a Unix socket or a host name that must be resolved.
    package var numericAddress: SocketAddress? {
        switch self {
        case .tcp(let address): address.numericAddress
        case .unix: nil
        }
    }

    /// Whether only this machine can reach the address: it is a loopback address or a Unix socket.
    package var isLocal: Bool {
        switch self {
        case .tcp(let address): address.numericAddress?.ip.isLoopback == true
        case .unix: true
        }
    }

}

/// The file mode and ownership of the admin API's Unix socket.
package struct AdminSocketPermissions: Equatable, Sendable {
    package var mode: UInt32
    /// The name of the user who owns the socket file. A nil owner or group means that of the process.
    package var owner: String?
    package var group: String?

    package init(mode: UInt32 = 0o600, owner: String? = nil, group: String? = nil) {
        self.mode = mode
        self.owner = owner
        self.group = group
    }

    package static let standard = AdminSocketPermissions()
}
