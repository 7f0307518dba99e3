import Model
import Posix
import Raft

extension NodeID: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { self.init(try reader.read()) }
    package func write(to writer: inout BinaryWriter) { writer.write(number) }
}

extension Term: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { self.init(try reader.read()) }
    package func write(to writer: inout BinaryWriter) { writer.write(number) }
}

extension ConfigurationRevision: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) { self.init(try reader.read()) }
    package func write(to writer: inout BinaryWriter) { writer.write(number) }
}

extension BackendKey: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
        self.init(upstream: upstream, address: try BackendAddress(from: &reader))
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(address)
    }
}

/// From feature level 3, a flag tells Unix sockets from IP addresses. Earlier levels have only the latter.
extension BackendAddress: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        guard reader.level >= .third, try reader.readBool("kind of backend address") else {
            self = .tcp(try reader.read())
            return
        }
        let offset = reader.offset
        let text = try reader.readString("Unix socket", limit: ClusterStateCommand.Limit.addressBytes)
        guard let socket = try? UnixSocketPath(address: text), socket.description == text else {
            throw .invalid(label: "Unix socket", offset: offset)
        }
        self = .unix(socket)
    }

    package func write(to writer: inout BinaryWriter) {
        assertInvariant(writer.level >= requiredLevel, "a Unix socket is written only at a level that knows it")
        if writer.level >= .third { writer.write(isUnix) }
        switch self {
        case .tcp(let address): writer.write(address)
        case .unix(let socket): writer.write(socket.description)
        }
    }
}

extension HealthVerdict: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let status: HealthStatus = try reader.readEnum("health status")
        let reason = try reader.readString("reason", limit: GatewayLimits.reasonBytes)
        self.init(status, reason: reason)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(status.rawValue)
        writer.write(reason)
    }
}

extension LeaderRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(node: try reader.read(), term: try reader.read(), at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(node)
        writer.write(term)
        writer.write(at)
    }
}

extension VirtualAddressHolderRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(holder: try reader.readOptional("holder"), term: try reader.read(), at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(optional: holder)
        writer.write(term)
        writer.write(at)
    }
}

extension MemberRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        id = try reader.read()
        name = try reader.readString("node name", limit: GatewayLimits.nameBytes)
        raft = try reader.readString("raft address", limit: ClusterStateCommand.Limit.addressBytes)
        admin = try reader.readString("admin address", limit: ClusterStateCommand.Limit.addressBytes)
        version = try reader.readString("version", limit: GatewayLimits.nameBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(id)
        writer.write(name)
        writer.write(raft)
        writer.write(admin)
        writer.write(version)
    }
}
