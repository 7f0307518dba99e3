import Posix

package struct ConnectionRebuildRecordBatch: Equatable, Sendable {
    /// The maximum number of connection records in one message to another node. A record takes about 60 bytes.
    package static let maxRecords = 4096
    private static let version: UInt8 = 2

    package var records: [ConnectionRebuildRecord]

    package init(_ records: [ConnectionRebuildRecord]) { self.records = records }

    /// Splits connections of which only the 4-tuple is known into batches that each fit in one message to another node.
    /// Those beyond `ConnectionRebuildRecordTable.capacity` are left out.
    package static func batches(of flows: [ConnectionRebuildRecord.Flow]) -> [ConnectionRebuildRecordBatch] {
        let records = ConnectionRebuildRecord.all(of: flows.prefix(ConnectionRebuildRecordTable.capacity))
        return records.chunks(of: maxRecords).map { ConnectionRebuildRecordBatch(Array($0)) }
    }

    /// Encodes the records in as many messages as they need, since those of tunnels vary in size.
    package static func messages(sharing records: [ConnectionRebuildRecord]) -> [ConnectionMigrationMessage] {
        let bytes: [UInt8] = ConnectionRebuildRecordBatch(records).encoded()
        if bytes.count <= ConnectionMigrationMessage.maxRecordBytes { return [.shared(bytes)] }
        return records.chunks(of: (records.count + 1) / 2).flatMap { half in messages(sharing: Array(half)) }
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter(reserving: 8 + 60 * records.count)
        writer.write(Self.version)
        writer.write(list: records)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        records = try reader.readList("connections", limit: Self.maxRecords)
        try reader.finish()
    }
}
