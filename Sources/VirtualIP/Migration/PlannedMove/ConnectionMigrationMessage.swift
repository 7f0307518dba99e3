import Posix

/// A message between two nodes that migrates open client connections from one to the other.
package enum ConnectionMigrationMessage: Equatable, Sendable {
    case offer(ConnectionMigrationOffer)
    /// Confirms that all batches of the connection migration `move` have arrived. The sender will resume `count`
    /// connections once it holds their virtual addresses.
    case acknowledgement(move: UInt64, count: Int)
    /// Cancels the connection migration `move`, whose client connections stay with the sender.
    case withdrawn(move: UInt64)
    /// An encoded `ConnectionRebuildRecordBatch` for rebuilding the sender's connections if its machine dies. It stays encoded
    /// so that the receiving thread can leave the decoding to another.
    case shared([UInt8])
    /// An encoded `ConnectionRebuildRecordBatch` of the connections that the sender drops because another node holds their
    /// addresses. That holder either continues them or resets their clients.
    case abandoned([UInt8])
    case tunnels(TunnelOfferChunk)
    /// Confirms that the first `bytes` of the tunnels in the connection migration `move` have arrived.
    case tunnelsReceived(move: UInt64, bytes: Int)
    /// Replaces `tunnels` in a move with TLS sessions. It must not be sent on a connection without TLS.
    case tunnelsWithKeys(TunnelOfferChunk)
    /// Confirms that the sender has not continued any connection of the withdrawn `move`, and never will.
    case discarded(move: UInt64)
    /// Replaces `discarded` if no part of `move` has reached the sender's process.
    case neverReceived(move: UInt64)
    case forwarding(ForwardingMessage)
    /// Carries an offer, its chunks or their receipts for a background migration, whose copies wait for a commit.
    indirect case batch(ConnectionMigrationMessage)

    static let maxRecordBytes = 512 << 10
    private static let version: UInt8 = 5

    package var containsKeys: Bool {
        switch self {
        case .tunnelsWithKeys: true
        case .batch(let message): message.containsKeys
        case .offer, .acknowledgement, .withdrawn, .shared, .abandoned, .tunnels, .tunnelsReceived, .discarded,
            .neverReceived, .forwarding:
            false
        }
    }

    /// The move of which this is a part. The recipient takes the last part for the end of a complete offer, so it must
    /// not arrive after another one was lost.
    package var series: UInt64? {
        switch self {
        case .offer(let offer): offer.move
        case .tunnels(let chunk), .tunnelsWithKeys(let chunk): chunk.move
        case .batch(let message): message.series
        case .acknowledgement, .withdrawn, .shared, .abandoned, .tunnelsReceived, .discarded, .neverReceived,
            .forwarding:
            nil
        }
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.version)
        write(to: &writer)
        return writer.bytes
    }

    private func write(to writer: inout BinaryWriter) {
        switch self {
        case .offer(let offer):
            writer.write(UInt8(1))
            writer.write(offer)
        case .acknowledgement(let move, let count):
            writer.write(UInt8(2))
            writer.write(move)
            writer.write(UInt32(clamping: count))
        case .shared(let records):
            writer.write(UInt8(3))
            writer.write(bytes: records)
        case .withdrawn(let move):
            writer.write(UInt8(4))
            writer.write(move)
        case .abandoned(let records):
            writer.write(UInt8(5))
            writer.write(bytes: records)
        case .tunnels(let chunk):
            writer.write(UInt8(135))
            writer.write(chunk)
        case .tunnelsReceived(let move, let bytes):
            writer.write(UInt8(136))
            writer.write(move)
            writer.write(UInt32(clamping: bytes))
        case .tunnelsWithKeys(let chunk):
            writer.write(UInt8(140))
            writer.write(chunk)
        case .discarded(let move):
            writer.write(UInt8(141))
            writer.write(move)
        case .neverReceived(let move):
            writer.write(UInt8(142))
            writer.write(move)
        case .forwarding(let message):
            writer.write(UInt8(150))
            writer.write(message)
        case .batch(let message):
            writer.write(UInt8(151))
            message.write(to: &writer)
        }
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        try self.init(from: &reader, allowsBatch: true)
        try reader.finish()
    }

    private init(from reader: inout BinaryReader, allowsBatch: Bool) throws(BinaryDecodingError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .offer(try reader.read())
        case 2: self = .acknowledgement(move: try reader.read(), count: Int(try reader.read(UInt32.self)))
        case 3: self = .shared(try reader.readBytes("records", limit: Self.maxRecordBytes))
        case 4: self = .withdrawn(move: try reader.read())
        case 5: self = .abandoned(try reader.readBytes("records", limit: Self.maxRecordBytes))
        case 135: self = .tunnels(try reader.read())
        case 136: self = .tunnelsReceived(move: try reader.read(), bytes: Int(try reader.read(UInt32.self)))
        case 140: self = .tunnelsWithKeys(try reader.read())
        case 141: self = .discarded(move: try reader.read())
        case 142: self = .neverReceived(move: try reader.read())
        case 150: self = .forwarding(try reader.read())
        case 151 where allowsBatch: self = .batch(try Self(from: &reader, allowsBatch: false))
        case _: throw .invalid(label: "message kind", offset: reader.offset - 1)
        }
    }
}
