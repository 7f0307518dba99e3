import Model
import Posix

extension BackendDNSNameKey: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        upstream = try reader.readString("upstream name", limit: GatewayLimits.nameBytes)
        name = try reader.readString("backend DNS name", limit: ClusterStateCommand.Limit.addressBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(upstream)
        writer.write(name)
    }
}

extension DNSEndpoint: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let address: SocketAddress = try reader.read()
        let offset = reader.offset
        let weight = Int(try reader.read(UInt16.self))
        guard GatewayLimits.backendWeights.contains(weight) else { throw .invalid(label: "weight", offset: offset) }
        let isBackup = try reader.readBool("backup")
        self.init(address, weight: weight, isBackup: isBackup)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address)
        writer.write(UInt16(clamping: weight))
        writer.write(UInt8(isBackup ? 1 : 0))
    }
}

extension ResolvedBackendsChange.Entry: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        endpoints = try reader.readList("endpoints", limit: DNSEndpoint.Limit.endpoints)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(list: endpoints)
    }
}

extension ResolvedBackendsChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        names = try reader.readList("names", limit: 2 * GatewayLimits.dnsNames)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: names)
        writer.write(at)
    }
}

extension ResolvedBackends: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let names = try reader.readList(
            of: ResolvedBackendsChange.Entry.self, "names", limit: 2 * GatewayLimits.dnsNames)
        for entry in names { entries[entry.key] = entry.endpoints }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: entries.sorted { $0.key < $1.key }.map { ResolvedBackendsChange.Entry($0.key, $0.value) })
    }
}
