import Posix

/// One batch of the connections that a node hands to the next holder of their addresses in a planned move.
package struct ConnectionMigrationOffer: Equatable, Sendable {
    /// The maximum encoded size of the connections in one migration message to another node. A message with a single
    /// connection may exceed it.
    package static let maxBytes = 128 << 10
    private static let maxConnections = 4096

    package var move: UInt64
    /// All virtual addresses that are moving to the receiving node together with their client connections.
    package var addresses: [IPAddress]
    package var images: [TCPConnectionImage]
    /// The connections that do not migrate and whose clients the receiving node must reset: they are still busy, or
    /// were closed and the RST may have been lost. Only the last batch of a migration lists them.
    package var toReset: [ConnectionRebuildRecord] = []
    package var isLast: Bool

    /// Splits the connections in `images` into messages for the node that takes over `addresses`. That node actively
    /// resets at most `ConnectionRebuildRecordBatch.maxRecords` of the clients in `toReset`; the rest notice only when
    /// they send something. A client that has reconnected from the same port is not reset.
    package static func split(
        move: UInt64, of addresses: [IPAddress], _ images: [TCPConnectionImage],
        toReset: [ConnectionRebuildRecord.Flow] = []
    ) -> [ConnectionMigrationOffer] {
        var offers: [ConnectionMigrationOffer] = []
        var batch: [TCPConnectionImage] = []
        var bytes = 0
        for image in images {
            let size = image.encodedSize
            if !batch.isEmpty, bytes + size > Self.maxBytes || batch.count == maxConnections {
                offers.append(ConnectionMigrationOffer(move: move, addresses: addresses, images: batch, isLast: false))
                (batch, bytes) = ([], 0)
            }
            batch.append(image)
            bytes += size
        }
        let movedFlows = Set(images.map(\.flow))
        let records = ConnectionRebuildRecord.all(
            of: toReset.lazy.filter { !movedFlows.contains($0) }.prefix(ConnectionRebuildRecordBatch.maxRecords))
        return offers + [
            ConnectionMigrationOffer(move: move, addresses: addresses, images: batch, toReset: records, isLast: true)
        ]
    }
}

extension ConnectionMigrationOffer: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(move)
        writer.write(list: addresses) { $0.write($1) }
        writer.write(UInt8(isLast ? 1 : 0))
        writer.write(list: images)
        writer.write(list: toReset)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        move = try reader.read()
        let addresses = try reader.readAddresses("addresses of a move")
        self.addresses = addresses
        isLast = try reader.read(UInt8.self) == 1
        images = try reader.readList("connections", limit: Self.maxConnections)
        toReset = try reader.readList("connections to reset", limit: ConnectionRebuildRecordBatch.maxRecords)
        guard (images.map(\.local.ip) + toReset.map(\.local.ip)).allSatisfy(addresses.contains) else {
            throw .invalid(label: "address of a connection", offset: reader.offset)
        }
    }
}
