import Posix

/// Where an admin API is: `127.0.0.1:8091`, `gw1.example.org:8091` or `unix:/run/gwnode/admin.sock`.
package enum AdminPlace: Hashable, Sendable, CustomStringConvertible {
    case tcp(HostPort)
    /// A socket on the node's own machine.
    case unix(path: String)

    package static let unixPrefix = "unix:"

    package init?(parsing text: String) {
        guard text.hasPrefix(Self.unixPrefix) else {
            guard let address = HostPort(parsing: text) else { return nil }
            self = .tcp(address)
            return
        }
        let path = String(text.dropFirst(Self.unixPrefix.count))
        guard 1...UnixSocket.longestPath ~= path.utf8.count, !path.utf8.contains(0) else { return nil }
        self = .unix(path: path)
    }

    package var description: String {
        switch self {
        case .tcp(let address): address.description
        case .unix(let path): Self.unixPrefix + path
        }
    }

    /// The name or address that a client may put into the Host field; nil for a socket.
    package var host: String? {
        switch self {
        case .tcp(let address): address.host
        case .unix: nil
        }
    }

    /// Nil for a socket, and for a name that has to be resolved.
    package var numericAddress: SocketAddress? {
        switch self {
        case .tcp(let address): address.numericAddress
        case .unix: nil
        }
    }

    /// Whether only this machine reaches it.
    package var isLocal: Bool {
        switch self {
        case .tcp(let address): address.numericAddress?.ip.isLoopback == true
        case .unix: true
        }
    }

}

/// Who may use an admin API on a socket.
package struct AdminSocketRights: Equatable, Sendable {
    /// The permission bits of the socket's file.
    package var mode: UInt32
    /// Names of a user and a group of the system; nil: those of the process.
    package var owner: String?
    package var group: String?

    package init(mode: UInt32 = 0o600, owner: String? = nil, group: String? = nil) {
        self.mode = mode
        self.owner = owner
        self.group = group
    }

    package static let standard = AdminSocketRights()
}
