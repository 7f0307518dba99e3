import Posix

/// The connections that a killed gateway leaves to the next holder of its addresses.
package struct OrphanConnectionList: Equatable, Sendable {
    private static let version: UInt8 = 2

    /// The TCP_REPAIR images of the idle connections, which can be resumed.
    package var images: [TCPConnectionImage]
    /// The killed gateway's connections that cannot be resumed, and whose clients must be reset. The kernel closes some
    /// of its sockets only after the virtual addresses are removed, so their FIN or RST never arrives.
    package var ended: [ConnectionRebuildRecord.Flow]

    /// Lists a killed gateway's connections: the idle ones in `images` can be resumed, and the rest of `open` must be
    /// reset. At most `ConnectionRebuildRecordTable.capacity` clients are reset actively; the others notice only when
    /// they send something.
    package init(_ images: [TCPConnectionImage], open: Set<ConnectionRebuildRecord.Flow>) {
        self.images = images
        ended = Array(open.subtracting(images.lazy.map(\.flow)).prefix(ConnectionRebuildRecordTable.capacity))
    }

    package var isEmpty: Bool { images.isEmpty && ended.isEmpty }

    package func flowsToReset(resumed flows: Set<ConnectionRebuildRecord.Flow>) -> [ConnectionRebuildRecord.Flow] {
        ended + images.lazy.map(\.flow).filter { !flows.contains($0) }
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.version)
        writer.write(list: images)
        writer.write(list: ended)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        images = try reader.readList("connections", limit: DescriptorStore.capacity)
        ended = try reader.readList("ended connections", limit: ConnectionRebuildRecordTable.capacity)
        try reader.finish()
    }
}
