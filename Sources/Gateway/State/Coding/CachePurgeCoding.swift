import Posix

extension CachePurge: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        switch try reader.read(UInt8.self) {
        case 1: self = .all
        case 2:
            let path = try reader.readText("path", limit: Limit.pathBytes)
            let host = try reader.readText("host", limit: Limit.pathBytes)
            self = .path(path, host: host.isEmpty ? nil : host)
        case 3: self = .tag(try reader.readText("tag", limit: Limit.tagBytes))
        case _: throw .invalid(what: "purge", offset: offset)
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
        }
    }
}

extension CachePurgeChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        purge = try reader.read()
        author = try reader.readText("author", limit: ClusterCommand.Limit.nameBytes)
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
        count = try reader.read()
        latest = try reader.readList("purges", limit: Limit.kept)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(count)
        writer.write(list: latest)
    }
}
