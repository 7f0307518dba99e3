import Model
import Posix

extension CachePurgeSelector: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .all
        case 2:
            let path = try reader.readString("path", limit: Limit.pathBytes)
            let host = try reader.readString("host", limit: Limit.pathBytes)
            self = .path(path, host: host.isEmpty ? nil : host)
        case 3: self = .tag(try reader.readString("tag", limit: Limit.tagBytes))
        case 4 where reader.level >= .third:
            let target = try reader.readString("target", limit: Limit.pathBytes)
            let host = try reader.readString("host", limit: Limit.pathBytes)
            self = .url(target, host: host.isEmpty ? nil : host)
        case _: throw .invalid(label: "purge", offset: offset)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .all: writer.write(UInt8(1))
        case .path(let path, let host):
            writer.write(UInt8(2))
            writer.write(path)
            writer.write(host ?? "")
        case .tag(let tag):
            writer.write(UInt8(3))
            writer.write(tag)
        case .url(let target, let host):
            writer.write(UInt8(4))
            writer.write(target)
            writer.write(host ?? "")
        }
    }
}

extension CachePurgeChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        purge = try reader.read()
        author = try reader.readString("author", limit: GatewayLimits.nameBytes)
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(purge)
        writer.write(author)
        writer.write(at)
    }
}

extension CachePurgeHistory: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init()
        totalCount = try reader.read()
        latest = try reader.readList("purges", limit: Limit.retained)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(totalCount)
        writer.write(list: latest)
    }
}
