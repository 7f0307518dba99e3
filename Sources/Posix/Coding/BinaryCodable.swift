/// A value with a binary encoding, as used on disk, in the Raft log and between nodes.
public protocol BinaryCodable {
    init(from reader: inout BinaryReader) throws(BinaryDecodingError)
    func write(to writer: inout BinaryWriter)
}

extension WallTime: BinaryCodable {
    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(millisecondsSince1970: try reader.read())
    }

    public func write(to writer: inout BinaryWriter) { writer.write(millisecondsSince1970) }
}

extension IPAddress: BinaryCodable {
    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(high: try reader.read(), low: try reader.read())
    }

    public func write(to writer: inout BinaryWriter) {
        writer.write(high)
        writer.write(low)
    }
}

extension SocketAddress: BinaryCodable {
    public init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        self.init(ip: try reader.read(), port: try reader.read())
    }

    public func write(to writer: inout BinaryWriter) {
        writer.write(ip)
        writer.write(port)
    }
}
