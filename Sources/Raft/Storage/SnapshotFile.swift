import Posix

/// The on-disk format of a snapshot. With sizes in bytes, the fields are: magic (8), version (4), data directory
/// incarnation (8), index (8), term (8), membership, state length (8), state checksum (4), checksum of all preceding
/// fields (4) and the state.
enum SnapshotFile {
    private static let magic: UInt64 = 0x3150_414E_5357_4721  // The magic's bytes spell "!GWSNAP1".
    private static let version: UInt32 = 1

    static func encode(_ snapshot: RaftSnapshot, incarnation: UInt64) -> [UInt8] {
        var writer = BinaryWriter(reserving: snapshot.state.count + 256)
        writer.write(magic)
        writer.write(version)
        writer.write(incarnation)
        writer.write(snapshot.index)
        writer.write(snapshot.term)
        writer.write(snapshot.membership)
        writer.write(UInt64(snapshot.state.count))
        writer.write(Checksum.of(snapshot.state))
        writer.write(Checksum.of(writer.bytes))
        writer.write(raw: snapshot.state)
        return writer.bytes
    }

    static func decode(_ bytes: [UInt8], incarnation: UInt64) throws(BinaryDecodingError) -> RaftSnapshot {
        var reader = BinaryReader(bytes)
        guard try reader.read(UInt64.self) == magic else {
            throw .unexpected(at: 0, expected: "the magic number of a gwnode snapshot")
        }
        let version = try reader.read(UInt32.self)
        let owner = try reader.read(UInt64.self)
        var snapshot = RaftSnapshot(
            index: try reader.readLogIndex(), term: try reader.readTerm(), membership: try reader.readMembership(),
            state: [])
        let count = try reader.read(UInt64.self)
        let checksum = try reader.read(UInt32.self)
        let covered = reader.offset
        guard try reader.read(UInt32.self) == Checksum.of(bytes, in: 0..<covered) else {
            throw .unexpected(at: covered, expected: "the checksum of the snapshot header")
        }
        guard version == Self.version else {
            throw .unexpected(at: 8, expected: "snapshot format \(Self.version), not \(version)")
        }
        guard owner == incarnation else {
            throw .unexpected(at: 12, expected: "a snapshot of this data directory")
        }
        guard count == UInt64(reader.remaining) else {
            throw .unexpected(at: covered - 12, expected: "\(count) bytes of state, not \(reader.remaining)")
        }
        let start = reader.offset
        guard checksum == Checksum.of(bytes, in: start..<bytes.count) else {
            throw .unexpected(at: start, expected: "a state that matches its checksum")
        }
        snapshot.state = try reader.readRaw(reader.remaining)
        return snapshot
    }

    /// Returns a snapshot's file name, such as `00000000000000000042.snapshot` for index 42.
    static func name(_ index: LogIndex) -> String { String(index.number, digits: 20) + ".snapshot" }

    static func index(ofFile name: String) -> LogIndex? {
        guard name.hasSuffix(".snapshot"), let number = UInt64(name.dropLast(9)) else { return nil }
        let index = LogIndex(number)
        return self.name(index) == name ? index : nil
    }
}
