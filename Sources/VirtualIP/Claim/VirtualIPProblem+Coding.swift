import Posix

extension VirtualIPProblem: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        address = IPAddress(high: try reader.read(), low: try reader.read())
        let offset = reader.offset
        guard let kind = Kind(rawValue: try reader.read()) else {
            throw .invalid(label: "address problem", offset: offset)
        }
        self.kind = kind
        detail = try reader.readString("detail", limit: Limit.maxDetailBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(address.high)
        writer.write(address.low)
        writer.write(kind.rawValue)
        writer.write(detail.truncated(toBytes: Limit.maxDetailBytes))
    }
}
