import Model
import Posix
import Raft
import TLS

/// The request that a joining machine sends over a connection that its join token has authenticated.
package struct JoinRequest: Equatable, Sendable {
    package struct Machine: Equatable, Sendable {
        package var name: String
        package var raft: SocketAddress
        package var admin: SocketAddress
        /// The name of the member that this machine replaces.
        package var replaces: String?

        package init(name: String, raft: SocketAddress, admin: SocketAddress, replaces: String?) {
            self.name = name
            self.raft = raft
            self.admin = admin
            self.replaces = replaces
        }
    }

    fileprivate static let version: UInt8 = 1

    package var key: PublicKey
    /// Nil asks only for the `ClusterOutline`, so that a machine that does not fit spends no use of the token.
    package var machine: Machine?

    package init(key: PublicKey, machine: Machine?) {
        self.key = key
        self.machine = machine
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.version)
        writer.write(key)
        writer.write(machine != nil)
        guard let machine else { return writer.bytes }
        writer.write(machine.name)
        writer.write(machine.raft)
        writer.write(machine.admin)
        writer.write(machine.replaces ?? "")
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        key = try reader.read()
        if try reader.readBool("machine") {
            let (name, raft, admin): (String, SocketAddress, SocketAddress) = (
                try reader.readName(), try reader.read(), try reader.read()
            )
            let replaced = try reader.readName()
            machine = Machine(name: name, raft: raft, admin: admin, replaces: replaced.isEmpty ? nil : replaced)
        }
        try reader.finish()
    }
}

/// The cluster's settings that a machine needs to choose its addresses and write its node file.
package struct ClusterOutline: Equatable, Sendable {
    package var name: String
    package var timing: FailoverTimingProfile
    package var virtualAddresses: [IPAddress]
    /// Whether the nodes hold the virtual addresses through an operator's program.
    package var usesAddressHook: Bool
    /// The port of each listener, by name.
    package var listeners: [String: UInt16]
    /// The other members.
    package var members: [MemberRecord]

    package init(
        name: String, timing: FailoverTimingProfile, virtualAddresses: [IPAddress], usesAddressHook: Bool = false,
        listeners: [String: UInt16], members: [MemberRecord] = []
    ) {
        self.name = name
        self.timing = timing
        self.virtualAddresses = virtualAddresses
        self.usesAddressHook = usesAddressHook
        self.listeners = listeners
        self.members = members
    }
}

/// The data that a new member needs to reach the others. It contains no secret: the node fetches the encryption key
/// itself.
package struct JoinGrant: Equatable, Sendable {
    package struct Peer: Equatable, Sendable {
        package var id: NodeID
        package var raft: String
        package var key: PublicKeyHash
    }

    package var id: NodeID
    package var certificate: [UInt8]
    package var authority: [UInt8]
    package var peers: [Peer]

    package init(id: NodeID, certificate: [UInt8], authority: [UInt8], in state: ClusterState) {
        self.id = id
        self.certificate = certificate
        self.authority = authority
        peers = state.trust.credentials.sorted { $0.key < $1.key }.compactMap { node, credential in
            guard node != id, state.desiredRoles[node] != .removed else { return nil }
            return state.members[node].map { Peer(id: node, raft: $0.raft, key: credential.key) }
        }
    }

    fileprivate init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        id = try reader.read()
        certificate = try reader.readCertificate()
        authority = try reader.readCertificate()
        peers = try reader.readList("peers", limit: ClusterState.Limit.members) { reader throws(BinaryDecodingError) in
            Peer(
                id: try reader.read(),
                raft: try reader.readString("address", limit: ClusterStateCommand.Limit.addressBytes),
                key: try reader.read())
        }
    }
}

package enum JoinResponse: Equatable, Sendable {
    case outline(ClusterOutline)
    case admitted(JoinGrant)
    case refused(String, isRetryable: Bool)

    private static let maxReasonBytes = 1024

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(JoinRequest.version)
        switch self {
        case .outline(let outline):
            writer.write(UInt8(1))
            writer.write(outline.name)
            writer.write(outline.timing.rawValue)
            writer.write(list: outline.virtualAddresses)
            writer.write(outline.usesAddressHook)
            writer.write(list: outline.listeners.sorted { $0.key < $1.key }) { writer, listener in
                writer.write(listener.key)
                writer.write(listener.value)
            }
            writer.write(list: outline.members)
        case .admitted(let grant):
            writer.write(UInt8(2))
            writer.write(grant.id)
            writer.write(bytes: grant.certificate)
            writer.write(bytes: grant.authority)
            writer.write(list: grant.peers) { writer, peer in
                writer.write(peer.id)
                writer.write(peer.raft)
                writer.write(peer.key)
            }
        case .refused(let reason, let isRetryable):
            writer.write(UInt8(3))
            writer.write(reason.truncated(toBytes: Self.maxReasonBytes))
            writer.write(isRetryable)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(JoinRequest.version)
        switch try reader.read(UInt8.self) {
        case 1:
            let limits = GatewayConfiguration.Limit.self
            self = .outline(
                ClusterOutline(
                    name: try reader.readName(), timing: try reader.readEnum("timing"),
                    virtualAddresses: try reader.readList("virtual addresses", limit: limits.virtualAddresses),
                    usesAddressHook: try reader.readBool("hook"),
                    listeners: Dictionary(
                        try reader.readList("listeners", limit: limits.listeners) {
                            reader throws(BinaryDecodingError) in
                            (try reader.readName(), try reader.read(UInt16.self))
                        }
                    ) { first, _ in first }, members: try reader.readList("members", limit: ClusterState.Limit.members))
            )
        case 2: self = .admitted(try JoinGrant(from: &reader))
        case 3:
            self = .refused(
                try reader.readString("reason", limit: Self.maxReasonBytes), isRetryable: try reader.readBool("retry"))
        case _: throw .invalid(label: "kind of response", offset: 1)
        }
        try reader.finish()
    }
}

extension BinaryReader {
    fileprivate mutating func readName() throws(BinaryDecodingError) -> String {
        try readString("name", limit: GatewayLimits.nameBytes)
    }
}
