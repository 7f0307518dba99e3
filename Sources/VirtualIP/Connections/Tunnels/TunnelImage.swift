import Posix

/// The state of both connections of a tunnel, from which another kernel continues it.
package struct TunnelImage: Equatable, Sendable {
    package var origin: TunnelOrigin
    package var client: TCPConnectionImage
    package var backend: TCPConnectionImage

    package init(_ origin: TunnelOrigin, client: TCPConnectionImage, backend: TCPConnectionImage) {
        self.origin = origin
        self.client = client
        self.backend = backend
    }

    /// The virtual address of both connections.
    package var address: IPAddress { client.local.ip }
    package var flows: [ConnectionRebuildRecord.Flow] { [client.flow, backend.flow] }
    package var encodedSize: Int { origin.admission.count + client.encodedSize + backend.encodedSize }

    /// The tunnel's offsets, provided that every byte read from one connection was written to the other.
    package var offsets: TunnelSequenceOffsets {
        TunnelSequenceOffsets(
            toBackend: backend.writePosition &- client.readPosition,
            toClient: client.writePosition &- backend.readPosition)
    }
}

extension TunnelImage: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(origin)
        for end in [client, backend] {
            writer.write(end)
            writer.write(end.hasReceivedFIN)
            writer.write(end.hasSentFIN)
        }
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        origin = try reader.read()
        (client, backend) = (try Self.readEnd(&reader), try Self.readEnd(&reader))
        guard client.local.ip == backend.local.ip else {
            throw .invalid(label: "source address of a tunnel", offset: reader.offset)
        }
    }

    private static func readEnd(_ reader: inout BinaryReader) throws(BinaryDecodingError) -> TCPConnectionImage {
        var end = try TCPConnectionImage(
            from: &reader, queueLimit: TCPConnectionImage.maxBusyQueueBytes + MigratedTunnel.maxUnreadBytes)
        end.hasReceivedFIN = try reader.readBool("received FIN")
        end.hasSentFIN = try reader.readBool("sent FIN")
        guard !end.hasSentFIN || end.unsentCount == 0 else { throw .invalid(label: "sent FIN", offset: reader.offset) }
        return end
    }
}
