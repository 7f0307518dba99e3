import Posix

/// One batch of the connections that a node hands to the next holder of their addresses in a planned move.
package struct MigrationOffer: Equatable, Sendable {
    /// The maximum encoded size of the connections in one offer. An offer with a single connection may exceed it.
    package static let bytes = 128 << 10
    private static let limit = 4096

    package var move: UInt64
    /// All virtual addresses that are part of the move.
    package var addresses: [IPAddress]
    package var images: [TCPConnectionImage]
    /// The connections that do not move and whose clients the next holder must reset: they are still busy, or were
    /// closed and the RST may have been lost. Only the last offer of a move lists them.
    package var left: [ConnectionRecord] = []
    package var isLast: Bool

    /// Splits `images` into one or more offers. At most `ConnectionRecordBatch.maxRecords` clients are reset actively;
    /// the rest notice only when they send something. A client that has reconnected from the same port is not reset.
    package static func all(
        move: UInt64, of addresses: [IPAddress], _ images: [TCPConnectionImage], left: [ConnectionRecord.Flow] = []
    ) -> [MigrationOffer] {
        var offers: [MigrationOffer] = []
        var some: [TCPConnectionImage] = []
        var bytes = 0
        for image in images {
            let size = image.encodedSize
            if !some.isEmpty, bytes + size > Self.bytes || some.count == limit {
                offers.append(MigrationOffer(move: move, addresses: addresses, images: some, isLast: false))
                (some, bytes) = ([], 0)
            }
            some.append(image)
            bytes += size
        }
        let carried = Set(images.map(\.flow))
        let few = ConnectionRecord.all(of: left.lazy.filter { !carried.contains($0) }.prefix(ConnectionRecordBatch.limit))
        return offers + [MigrationOffer(move: move, addresses: addresses, images: some, left: few, isLast: true)]
    }
}

extension MigrationOffer: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(move)
        writer.write(list: addresses) { $0.write($1) }
        writer.write(UInt8(isLast ? 1 : 0))
        writer.write(list: images)
        writer.write(list: left)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        move = try reader.read()
        let addresses = try reader.readAddresses("addresses of a move")
        self.addresses = addresses
        isLast = try reader.read(UInt8.self) == 1
        images = try reader.readList("connections", limit: Self.limit)
        left = try reader.readList("connections to reset", limit: ConnectionRecordBatch.limit)
        guard (images.map(\.local.ip) + left.map(\.local.ip)).allSatisfy(addresses.contains) else {
            throw .invalid(what: "address of a connection", offset: reader.offset)
        }
    }
}
