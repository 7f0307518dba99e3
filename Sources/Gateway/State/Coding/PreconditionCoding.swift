import Model
import Posix
import Raft

extension CommandPrecondition: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .revision(try reader.read())
        case 2:
            self = .stored(
                secrets: try reader.readStoredNames(limit: ReplicatedSecrets.Limit.secrets),
                certificates: try reader.readStoredNames(limit: ReplicatedSecrets.Limit.certificates))
        case 3:
            let limit: Int = ClusterState.Limit.members + ClusterState.Limit.removedMembers
            self = .members(
                drained: try reader.readList("nodes", limit: limit),
                withoutVote: try reader.readList("nodes", limit: limit))
        case 4: self = .notLastBackend(try reader.read())
        case 5:
            self = .expiredToken(try reader.readString("token", limit: GatewayLimits.nameBytes), at: try reader.read())
        case _: throw .invalid(label: "precondition", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .revision(let revision):
            writer.write(UInt8(1))
            writer.write(revision)
        case .stored(let secrets, let certificates):
            writer.write(UInt8(2))
            writer.write(list: secrets) { writer, name in writer.write(name) }
            writer.write(list: certificates) { writer, name in writer.write(name) }
        case .members(let drained, let withoutVote):
            writer.write(UInt8(3))
            writer.write(list: drained)
            writer.write(list: withoutVote)
        case .notLastBackend(let key):
            writer.write(UInt8(4))
            writer.write(key)
        case .expiredToken(let name, let time):
            writer.write(UInt8(5))
            writer.write(name)
            writer.write(time)
        }
    }
}

extension BinaryReader {
    fileprivate mutating func readStoredNames(limit: Int) throws(BinaryDecodingError) -> [String] {
        try readList("names", limit: limit) { reader throws(BinaryDecodingError) in
            try reader.readString("name", limit: GatewayLimits.nameBytes)
        }
    }
}
