import Model
import Posix
import Raft
import TLS

/// The committed members at one log index. Nodes pass it to each other outside the log, because a node that has missed
/// a join accepts no log from the new member.
package struct MemberRoster: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        package var raft: String
        /// Nil in a cluster that does not manage its own certificates.
        package var key: PublicKeyHash?
    }

    private static let version: UInt8 = 1

    package let index: LogIndex
    package private(set) var members: [NodeID: Member] = [:]
    package let removed: Set<NodeID>

    package init(of state: ClusterState, removed: Set<NodeID>, at index: LogIndex) {
        self.index = index
        self.removed = removed
        for (id, record) in state.members where !removed.contains(id) {
            members[id] = Member(raft: record.raft, key: state.trust.credentials[id]?.key)
        }
    }

    /// Adds the keys of new members, and drops those of removed ones. A known member keeps its keys, because only a
    /// rotation changes them, and none proceeds without this node.
    package func update(_ policy: inout PeerPolicy) {
        for id in removed { policy.keys?[id] = nil }
        for (id, member) in members where policy.keys?[id] == nil { policy.keys?[id] = member.key.map { [$0] } }
    }

    /// Adds the addresses of new members, and drops those of removed ones.
    package func update(_ addressBook: inout [PeerAddress], of localID: NodeID) {
        addressBook.removeAll { removed.contains($0.id) }
        let known = Set(addressBook.map(\.id) + [localID])
        addressBook += members.filter { !known.contains($0.key) }.map {
            PeerAddress(id: $0.key, address: $0.value.raft)
        }
        addressBook = addressBook.sorted { $0.id < $1.id }
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.memberRoster.rawValue)
        writer.write(Self.version)
        writer.write(index)
        writer.write(list: removed.sorted())
        writer.write(list: members.sorted { $0.key < $1.key }) { writer, member in
            writer.write(member.key)
            writer.write(member.value.raft)
            writer.write(optional: member.value.key)
        }
        writer.write(Checksum.of(writer.bytes))
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.memberRoster.rawValue)
        try reader.expectVersion(Self.version)
        index = try reader.readLogIndex()
        removed = Set(try reader.readList(of: NodeID.self, "removed members", limit: ClusterState.Limit.removedMembers))
        let list = try reader.readList("members", limit: ClusterState.Limit.members) {
            reader throws(BinaryDecodingError) -> (NodeID, Member) in
            let id = try reader.readNodeID()
            let raft = try reader.readString("address", limit: ClusterStateCommand.Limit.addressBytes)
            return (id, Member(raft: raft, key: try reader.readOptional("key")))
        }
        for (id, member) in list where !removed.contains(id) { members[id] = member }
        let end = reader.offset
        guard try reader.read(UInt32.self) == Checksum.of(Array(bytes[..<end])) else {
            throw .invalid(label: "checksum", offset: end)
        }
        try reader.finish()
    }
}
