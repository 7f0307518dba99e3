import Posix

/// A piece of the encoded tunnels of a planned move. The pieces precede the move's `ConnectionMigrationOffer`s, because
/// a single busy tunnel can exceed the size of a message. The TLS sessions of tunnels and of other connections follow
/// the tunnels, if there are any. Their keys come last, as `SealedSessionKeys`.
package struct TunnelOfferChunk: Equatable, Sendable {
    package static let maxBytes = 256 << 10
    /// The limit on all tunnels of a move, during whose transfer no client is served.
    package static let maxTotalBytes = 128 << 20
    private static let maxTunnels = 200_000
    /// More sessions cannot fit into `maxTotalBytes`, because the keys of each take more than this divisor.
    private static let maxSessions = maxTotalBytes / 200

    package var move: UInt64
    package var offset: Int
    package var bytes: [UInt8]

    package typealias Sessions = [ConnectionRebuildRecord.Flow: MigratedTLSSession]

    /// - Parameter publicKey: That of the recipient's `SessionKeyring`. Without a valid one, the sessions go without keys,
    ///   and the recipient cannot continue them.
    package static func split(
        move: UInt64, _ tunnels: [TunnelImage], sessions: Sessions = [:], sealedFor publicKey: [UInt8]? = nil
    ) -> [TunnelOfferChunk] {
        var writer = BinaryWriter(reserving: tunnels.reduce(0) { $0 + $1.encodedSize })
        writer.write(list: tunnels)
        if !sessions.isEmpty {
            let sealed = publicKey.flatMap { SealedSessionKeys(sessions.values.map(\.keys), for: $0) }
            if sealed == nil { Log.warning("vip: the keys of this move's TLS connections cannot be encrypted") }
            writer.write(list: sessions) { writer, entry in
                var session = entry.value
                session.keys = MigratedTLSSession.Keys([])
                writer.write(entry.key)
                writer.write(session)
            }
            if let sealed { writer.write(sealed) }
        }
        return writer.bytes.chunks(of: maxBytes).enumerated().map {
            TunnelOfferChunk(move: move, offset: $0 * maxBytes, bytes: Array($1))
        }
    }

    /// Appends the next piece of the same move. Returns false if `next` is not that piece.
    package mutating func append(_ next: TunnelOfferChunk) -> Bool {
        guard next.move == move, next.offset == offset + bytes.count else { return false }
        bytes += next.bytes
        return true
    }

    /// Decodes the tunnels and sessions, once all pieces have been appended to the first.
    package func contents(openingWith keyring: SessionKeyring = SessionKeyring()) throws(BinaryDecodingError) -> (
        tunnels: [TunnelImage], sessions: Sessions
    ) {
        var reader = BinaryReader(bytes)
        let tunnels: [TunnelImage] = try reader.readList("tunnels", limit: Self.maxTunnels)
        if reader.offset == bytes.count { return (tunnels, [:]) }
        var sessions = try reader.readList("TLS sessions", limit: Self.maxSessions) {
            reader throws(BinaryDecodingError) in
            (try reader.read(ConnectionRebuildRecord.Flow.self), try reader.read(MigratedTLSSession.self))
        }
        let offset: Int = reader.offset
        guard let keys = try reader.read(SealedSessionKeys.self).open(sessions.count, with: keyring) else {
            throw .invalid(label: "sealed TLS keys", offset: offset)
        }
        for index in sessions.indices { sessions[index].1.keys = keys[index] }
        try reader.finish()
        return (tunnels, Dictionary(sessions) { first, _ in first })
    }
}

extension TunnelOfferChunk: BinaryCodable {
    package func write(to writer: inout BinaryWriter) {
        writer.write(move)
        writer.write(UInt64(offset))
        writer.write(bytes: bytes)
    }

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        move = try reader.read()
        offset = Int(try reader.read(upTo: UInt64(Self.maxTotalBytes), "offset in the tunnels"))
        bytes = try reader.readBytes("tunnels", limit: Self.maxBytes)
    }
}
