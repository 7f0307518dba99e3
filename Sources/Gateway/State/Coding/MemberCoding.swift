import Model
import Posix
import Raft

extension MemberChangeCommand: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        request = try reader.read()
        author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(request)
        writer.write(author)
        writer.write(at)
    }
}

extension MemberChangeCommand.Request: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .add(try reader.read(), votes: true)
        case 2: self = .add(try reader.read(), votes: false)
        case 3: self = .promote(try reader.read())
        case 4: self = .remove(try reader.read())
        case 5: self = .drain(try reader.read())
        case 6: self = .undrain(try reader.read())
        case 7 where reader.level >= .fourth: self = .drainWithoutTimeout(try reader.read())
        case 8 where reader.level >= .fourth: self = .demote(try reader.read())
        case _: throw .invalid(label: "member change kind", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .add(let record, let votes):
            writer.write(UInt8(votes ? 1 : 2))
            writer.write(record)
        case .promote(let node):
            writer.write(UInt8(3))
            writer.write(node)
        case .remove(let node):
            writer.write(UInt8(4))
            writer.write(node)
        case .drain(let node):
            writer.write(UInt8(5))
            writer.write(node)
        case .undrain(let node):
            writer.write(UInt8(6))
            writer.write(node)
        case .drainWithoutTimeout(let node):
            writer.write(UInt8(7))
            writer.write(node)
        case .demote(let node):
            writer.write(UInt8(8))
            writer.write(node)
        }
    }
}

extension LeadershipTransferRequest: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        target = try reader.readOptional("target")
        author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(optional: target)
        writer.write(author)
        writer.write(at)
    }
}

struct DesiredRoleSnapshotEntry: BinaryCodable {
    let node: NodeID
    let role: DesiredMemberRole

    init(key: NodeID, value: DesiredMemberRole) {
        node = key
        role = value
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        node = try reader.read()
        role = try reader.readEnum("desired role")
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(node)
        writer.write(role.rawValue)
    }
}

extension NodeCrash: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        node = try reader.read()
        summary = try reader.readString("crash", limit: GatewayLimits.nameBytes)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(node)
        writer.write(summary)
        writer.write(at)
    }
}
