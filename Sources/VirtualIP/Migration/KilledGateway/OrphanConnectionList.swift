import Posix

/// The connections that a killed gateway leaves to the next holder of its addresses.
package struct OrphanConnectionList: Equatable, Sendable {
    private static let version: UInt8 = 2

    /// The TCP_REPAIR images of the idle connections, which can be resumed.
    package var images: [TCPConnectionImage]
    package var tunnels: [TunnelImage]
    /// The killed gateway's connections that cannot be resumed, and whose clients must be reset. The kernel closes some
    /// of its sockets only after the virtual addresses are removed, so their FIN or RST never arrives.
    package var ended: [ConnectionRebuildRecord.Flow]

    /// Lists a killed gateway's connections: the idle ones in `images` can be resumed, and the rest of `open` must be
    /// reset. At most `ConnectionRebuildRecordTable.capacity` clients are reset actively; the others notice only when
    /// they send something.
    package init(_ images: [TCPConnectionImage], _ tunnels: [TunnelImage] = [], open: Set<ConnectionRebuildRecord.Flow>)
    {
        self.images = images
        self.tunnels = tunnels
        ended = Array(
            open.subtracting(images.map(\.flow) + tunnels.flatMap(\.flows)).prefix(
                ConnectionRebuildRecordTable.capacity))
    }

    package var isEmpty: Bool { images.isEmpty && tunnels.isEmpty && ended.isEmpty }

    package func flowsToReset(resumed flows: Set<ConnectionRebuildRecord.Flow>) -> [ConnectionRebuildRecord.Flow] {
        ended + (images.map(\.flow) + tunnels.flatMap(\.flows)).filter { !flows.contains($0) }
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.version)
        writer.write(list: images)
        writer.write(list: ended)
        if !tunnels.isEmpty { writer.write(list: tunnels) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        images = try reader.readList("connections", limit: DescriptorStore.capacity)
        ended = try reader.readList("ended connections", limit: ConnectionRebuildRecordTable.capacity)
        tunnels = reader.isAtEnd ? [] : try reader.readList("tunnels", limit: DescriptorStore.capacity)
        try reader.finish()
    }
}
