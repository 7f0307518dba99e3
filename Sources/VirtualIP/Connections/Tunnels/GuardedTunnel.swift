import Posix

/// The state that the guard process needs to keep a tunnel alive after the gateway was killed. The gateway writes it
/// into the `DescriptorStoreTable` once.
package struct GuardedTunnel: Equatable, Sendable {
    /// The entry of the socket that leads to the backend.
    package var backendSlot: UInt32
    package var origin: TunnelOrigin
    /// The tunnel can continue only if its sockets still have these offsets. Otherwise bytes were inside the process.
    package var offsets: TunnelSequenceOffsets

    package init(backendSlot: UInt32, origin: TunnelOrigin, offsets: TunnelSequenceOffsets) {
        self.backendSlot = backendSlot
        self.origin = origin
        self.offsets = offsets
    }
}

extension GuardedTunnel: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(backendSlot)
        writer.write(origin)
        writer.write(offsets)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        (backendSlot, origin, offsets) = (try reader.read(), try reader.read(), try reader.read())
    }
}
