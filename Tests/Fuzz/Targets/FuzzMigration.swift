import Posix
import Proxy
import TLS
import VirtualIP

/// Fuzzes the connections in a move, in rebuild records and in a guard's list.
func fuzzMigration(_ input: [UInt8]) {
    checkRecords(input)
    switch checkRoundTrip(input, decode: ConnectionMigrationMessage.init(decoding:), encode: { $0.encoded() }) {
    case .tunnels(let chunk), .tunnelsWithKeys(let chunk): checkMove(chunk)
    case .shared(let records), .abandoned(let records): checkRecords(records)
    default: break
    }
    if let list = checkRoundTrip(input, decode: OrphanConnectionList.init(decoding:), encode: { $0.encoded() }) {
        _ = ConnectionRebuildRecord.all(of: list.images, list.tunnels)
    }
}

/// Fuzzes tunnels and their TLS sessions in the formats for another node, the next process and the guard.
func fuzzTunnelHandover(_ input: [UInt8]) {
    var writer = BinaryWriter()
    for moveOrOffset: UInt64 in [1, 0] { writer.write(moveOrOffset) }
    writer.write(bytes: input)
    if let chunk = try? TunnelOfferChunk(prefixOf: writer.bytes) { checkMove(chunk) }
    for count in 1...2 { checkUpgrade(input, tunnelCount: count) }
    checkRoundTrip(input, decode: GuardedTunnel.init(prefixOf:), encode: \.encoding)
    if input.count <= Admission.maxBytes { checkRoundTrip(input, decode: Admission.init(decoding:)) { $0.encoded() } }
    checkKeys(of: MigratedTLSSession(.init(input), plaintext: [1], unsent: [2]))
}

private func checkRecords(_ bytes: [UInt8]) {
    checkRoundTrip(bytes, decode: ConnectionRebuildRecordBatch.init(decoding:)) { $0.encoded() }
}

private func checkMove(_ chunk: TunnelOfferChunk) {
    guard let tunnels = try? chunk.contents().tunnels, let first = TunnelOfferChunk.split(move: 1, tunnels).first
    else { return }
    let moved = try? first.contents()
    check(moved?.tunnels == tunnels, "a move changes the tunnels")
    checkRecords(ConnectionRebuildRecordBatch(ConnectionRebuildRecord.all(of: [], tunnels)).encoded())
}

private func checkUpgrade(_ input: [UInt8], tunnelCount: Int) {
    let descriptors = [Int32](repeating: -1, count: 2 * tunnelCount)
    guard let tunnels = try? MigratedTunnel.read(input, descriptors) else { return }
    let encoded = MigratedTunnel.encode(tunnels)
    // The list of sessions is omitted if no tunnel has one.
    check(input == encoded || input == encoded + tunnels.map { _ in 0 }, "an upgrade changes the tunnels")
    check((try? MigratedTunnel.read(encoded, descriptors))?.count == tunnelCount, "an upgrade loses tunnels")

    let sockets = tunnels.flatMap { [$0.client.socket, $0.backend.socket] }
    let passed = DetachedSocket.decode(file: DetachedSocket.encodeToFile(sockets)!, descriptors)
    check(
        passed.elementsEqual(sockets) { $0.unread == $1.unread && $0.tls?.encoding == $1.tls?.encoding },
        "an upgrade changes the sockets")
    for session in passed.compactMap(\.tls) { checkKeys(of: session) }
}

private func checkKeys(of session: MigratedTLSSession) {
    let encoding = session.encoding
    guard var connection = ExportedTLSConnection(taking: session) else { return }
    check(ExportedTLSConnection(taking: session) == nil, "two workers can continue one session")
    check(connection.takeSession(unsent: session.unsent).encoding == encoding, "a worker changes the session")
    check(!connection.records.hasKeys, "a worker keeps the keys of an exported session")
}

extension BinaryCodable {
    fileprivate init(prefixOf bytes: [UInt8]) throws {
        var reader = BinaryReader(bytes)
        self = try reader.read()
    }

    fileprivate var encoding: [UInt8] {
        var writer = BinaryWriter()
        writer.write(self)
        return writer.bytes
    }
}
