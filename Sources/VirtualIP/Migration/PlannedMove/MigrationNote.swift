import Posix

/// What two nodes tell each other so that open connections of clients can move from one to the other.
package enum MigrationNote: Equatable, Sendable {
    case offer(MigrationOffer)
    /// Answers the last offer: so many connections go on here once this node holds their addresses.
    case taken(move: UInt64, count: Int)
    /// The connections of the move go on at the sender.
    case withdrawn(move: UInt64)
    /// What the sender's death would leave behind: `ConnectionRecords` in their binary form, which is for another thread to
    /// read than that which gets the note.
    case shared([UInt8])
    /// The same of connections that the sender drops, as another node has their addresses. Whoever has them goes on with
    /// these, or tells their clients that they have ended.
    case abandoned([UInt8])

    private static let recordsLimit = 512 << 10
    private static let version: UInt8 = 5

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.version)
        switch self {
        case .offer(let offer):
            writer.write(UInt8(1))
            writer.write(offer)
        case .taken(let move, let count):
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
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFault) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(Self.version)
        switch try reader.read(UInt8.self) {
        case 1: self = .offer(try reader.read())
        case 2: self = .taken(move: try reader.read(), count: Int(try reader.read(UInt32.self)))
        case 3: self = .shared(try reader.readBytes("records", limit: Self.recordsLimit))
        case 4: self = .withdrawn(move: try reader.read())
        case 5: self = .abandoned(try reader.readBytes("records", limit: Self.recordsLimit))
        case _: throw .invalid(what: "kind of note", offset: reader.offset - 1)
        }
        try reader.finish()
    }
}
