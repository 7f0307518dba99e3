import Configuration
import Model
import Posix
import State

/// The options of `init` and `join` that describe this machine.
package struct MachineOptions: Sendable {
    static let defaultRaftPort: UInt16 = 8101
    static let defaultAdminPort: UInt16 = 8091

    static func syntax(defaultRaft: String) -> [OptionSyntax] {
        [
            .value("--name", "NAME", "Name of this node. Default: the host name."),
            .value(
                "--raft", "IP[:PORT]",
                "Address at which the other nodes reach this one. Default: \(defaultRaft), port 8101."),
            .value(
                "--remote-admin", "IP[:PORT]",
                "Address of the admin API for other machines. Default: the same IP, port 8091."),
            .value("--interface", "NAME", "Interface for the virtual address. Default: the one in its network."),
            .value("--directory", "DIR", "Keep all files in DIR, leave systemd alone, and start nothing."),
        ]
    }

    var name: String?
    let raft: SocketAddress?
    let remoteAdmin: SocketAddress?
    let interface: String?
    let directory: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        name = try arguments.name("--name")
        raft = try arguments.address("--raft", defaultPort: Self.defaultRaftPort)
        remoteAdmin = try arguments.address("--remote-admin", defaultPort: Self.defaultAdminPort)
        (interface, directory) = (arguments.value("--interface"), arguments.value("--directory"))
    }
}

extension ParsedArguments {
    func name(_ option: String) throws(UsageError) -> String? {
        try value(option, as: "a name of 1 to 64 letters, digits, `-`, `_` and `.`", where: Schema<String>.isName)
    }

    func address(_ option: String, defaultPort: UInt16) throws(UsageError) -> SocketAddress? {
        try value(option, as: "IP or IP:PORT, such as 192.0.2.10") { (text: String) -> SocketAddress? in
            let address = IPAddress(text).map { SocketAddress(ip: $0, port: defaultPort) } ?? SocketAddress(text)
            return address.flatMap { $0.port == 0 || $0.ip.isUnspecified || $0.ip.isMulticast ? nil : $0 }
        }
    }

    func seconds(_ option: String) throws(UsageError) -> Int? {
        try value(option, as: "a duration from 1s to a year, such as 10m or 2h") { (text: String) -> Int? in
            let seconds = parseDuration(text).flatMap { Int(exactly: $0.seconds) }
            return seconds.flatMap { JoinTokenRecord.Limit.lifetimeSeconds.contains($0) ? $0 : nil }
        }
    }
}
