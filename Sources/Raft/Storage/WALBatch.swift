import Glibc
import Posix

/// The on-disk unit of the write-ahead log: the records of one sync, written in a single write at an offset that is a
/// multiple of 8. With sizes in bytes, a batch consists of:
///
/// - A header: magic (4), payload length (4), sequence number (8), record count (4), blank sector count (4), header
///   checksum (4).
/// - The records, each with length (4), checksum (4) and body.
/// - Zero padding to a multiple of 8, and a trailer (4).
///
/// A batch is written only after the previous one is durable, so a crash can tear at most the last one. A torn write
/// leaves whole sectors of zeros, so the header records how many such sectors the intact batch has. Checksums are
/// seeded with a secret of the data directory, so a command cannot contain bytes that pass for a batch.
enum WALBatch {
    static let alignment = 8
    static let headerSize = 28
    static let recordOverhead = 8
    /// The maximum payload of one batch. More records are split into several batches, each with its own sync.
    static let maxPayloadBytes = 16 << 20
    private static let trailerSize = 4
    private static let magic: UInt32 = 0x4854_4221  // The magic's bytes spell "!BTH".
    /// The end marker of a batch. Every byte has several bits set, so a torn write, which leaves zeros, can be
    /// distinguished from a flipped bit.
    private static let trailer: UInt32 = 0x5A3C_A5C3
    /// The unit that a disk writes atomically.
    private static let sectorSize = 512

    /// Derives the secret seed of the write-ahead log's checksums from the random ID (incarnation) of the data
    /// directory.
    static func key(of incarnation: UInt64) -> UInt32 {
        UInt32(truncatingIfNeeded: incarnation ^ incarnation >> 32)
    }

    /// Encodes `records` as a batch that will be written at `offset` in a segment.
    static func encode(
        _ records: ArraySlice<WALRecord>, sequence: UInt64, key: UInt32, at offset: Int
    ) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(magic)
        writer.write(UInt32(0))
        writer.write(sequence)
        writer.write(UInt32(records.count))
        writer.write(UInt32(0))
        writer.write(UInt32(0))
        for record in records {
            let start = writer.count
            writer.write(UInt32(0))
            writer.write(UInt32(0))
            writer.write(record)
            let body = start + recordOverhead..<writer.count
            writer.patch(UInt32(body.count), at: start)
            writer.patch(Checksum.of(writer.bytes, in: body, seed: key), at: start + 4)
        }
        let payload = writer.count - headerSize
        writer.patch(UInt32(payload), at: 4)
        writer.write(raw: repeatElement(0, count: totalSize(payload: payload) - trailerSize - writer.count))
        writer.write(trailer)
        let blank = blankSectors(writer.bytes, in: 0..<writer.count, shiftedBy: offset)
        writer.patch(UInt32(blank), at: headerSize - 8)
        writer.patch(Checksum.of(writer.bytes, in: 0..<headerSize - 4, seed: key), at: headerSize - 4)
        return writer.bytes
    }

    enum ReadResult {
        case batch([WALRecord], end: Int)
        /// Nothing has been written at or after this offset.
        case blank
        /// A crash interrupted the write of this batch of log records, so some of its bytes are still zero.
        case torn
        case damaged(BinaryDecodingError)
    }

    /// Reads the batch of log records at offset `start` of a segment. `sequence` is its expected sequence number, and
    /// `key` is the checksum seed.
    static func read(_ bytes: [UInt8], at start: Int, sequence: UInt64, key: UInt32) -> ReadResult {
        let header: Header
        do throws(BinaryDecodingError) {
            header = try Header.read(bytes, at: start, key: key)
        } catch {
            guard let last = lastWritten(bytes, from: start) else { return .blank }
            if isTornHeader(bytes, at: start, lastWritten: last) {
                return hasLaterBatch(bytes, from: start + alignment, after: sequence, key: key)
                    ? .damaged(error) : .torn
            }
            return .damaged(error)
        }
        guard header.sequence == sequence else {
            return .damaged(.unexpected(at: start + 8, expected: "batch \(sequence), not \(header.sequence)"))
        }
        let end = start + totalSize(payload: header.payload)
        do throws(BinaryDecodingError) {
            return .batch(try records(bytes, header, at: start, end: end, key: key), end: end)
        } catch {
            let isEndMissing = bytes[end - 1] == 0
            let areSectorsMissing = blankSectors(bytes, in: start..<end) > header.blankSectors
            let isTorn =
                (isEndMissing || areSectorsMissing) && !hasLaterBatch(bytes, from: end, after: sequence, key: key)
            return isTorn ? .torn : .damaged(error)
        }
    }

    private struct Header {
        var payload: Int
        var sequence: UInt64
        var count: Int
        var blankSectors: Int

        static func read(_ bytes: [UInt8], at start: Int, key: UInt32) throws(BinaryDecodingError) -> Header {
            var reader = BinaryReader(bytes, in: start..<bytes.count)
            guard try reader.read(UInt32.self) == magic else {
                throw .unexpected(at: start, expected: "the start of a batch")
            }
            let payload = Int(try reader.read(UInt32.self))
            let sequence = try reader.read(UInt64.self)
            let count = Int(try reader.read(UInt32.self))
            let blankSectors = Int(try reader.read(UInt32.self))
            let covered = start..<reader.offset
            guard try reader.read(UInt32.self) == Checksum.of(bytes, in: covered, seed: key) else {
                throw .unexpected(at: covered.upperBound, expected: "the checksum of the batch header")
            }
            guard totalSize(payload: payload) <= bytes.count - start else {
                throw .unexpected(at: start + 4, expected: "a batch that ends within the segment")
            }
            return Header(payload: payload, sequence: sequence, count: count, blankSectors: blankSectors)
        }
    }

    private static func totalSize(payload: Int) -> Int {
        (headerSize + payload + trailerSize + alignment - 1) / alignment * alignment
    }

    private static func records(
        _ bytes: [UInt8], _ header: Header, at start: Int, end: Int, key: UInt32
    ) throws(BinaryDecodingError) -> [WALRecord] {
        var reader = BinaryReader(bytes, in: start + headerSize..<start + headerSize + header.payload)
        var records: [WALRecord] = []
        for _ in 0..<header.count {
            let length = Int(try reader.read(UInt32.self))
            let checksum = try reader.read(UInt32.self)
            let body = reader.offset
            guard length <= reader.remaining else {
                throw .unexpected(at: body - recordOverhead, expected: "a record that ends within its batch")
            }
            guard checksum == Checksum.of(bytes, in: body..<body + length, seed: key) else {
                throw .unexpected(at: body, expected: "a record that matches its checksum")
            }
            var bodyReader = BinaryReader(bytes, in: body..<body + length)
            records.append(try bodyReader.readLogRecord())
            try bodyReader.finish()
            _ = try reader.readRaw(length)
        }
        try reader.finish()
        var trailerReader = BinaryReader(bytes, in: end - trailerSize..<end)
        guard try trailerReader.read(UInt32.self) == trailer else {
            throw .unexpected(at: end - trailerSize, expected: "the trailer of the batch")
        }
        return records
    }

    /// Returns the offset of the last nonzero byte at or after `start`, or nil if there is none.
    private static func lastWritten(_ bytes: [UInt8], from start: Int) -> Int? {
        var end = bytes.count
        while end > start {
            let sector = max(start, (end - 1) / sectorSize * sectorSize)
            if !isBlank(bytes, in: sector..<end) { return bytes[sector..<end].lastIndex { $0 != 0 } }
            end = sector
        }
        return nil
    }

    private static func isBlank(_ bytes: [UInt8], in range: Range<Int>) -> Bool {
        bytes.withUnsafeBytes { buffer in
            let part = buffer.baseAddress! + range.lowerBound
            // The range is all zeros if its first byte is zero and every byte equals its predecessor.
            return buffer[range.lowerBound] == 0 && memcmp(part, part + 1, range.count - 1) == 0
        }
    }

    /// Returns whether an invalid batch header looks like a torn write: only a prefix of it was written, or one of the
    /// two sectors that it spans is missing.
    private static func isTornHeader(_ bytes: [UInt8], at start: Int, lastWritten: Int) -> Bool {
        let end = min(start + headerSize, bytes.count)
        return lastWritten < end || blankSectors(bytes, in: start..<end) > 0
    }

    /// Counts the sectors whose overlap with `range` is all zeros. `offset` is the file position of the first element
    /// of `bytes`.
    private static func blankSectors(_ bytes: [UInt8], in range: Range<Int>, shiftedBy offset: Int = 0) -> Int {
        var count = 0
        var start = range.lowerBound
        while start < range.upperBound {
            let end = min(((start + offset) / sectorSize + 1) * sectorSize - offset, range.upperBound)
            if isBlank(bytes, in: start..<end) { count += 1 }
            start = end
        }
        return count
    }

    /// Returns whether a batch with a higher sequence number follows. If so, batch `sequence` was durable, and any
    /// defect in it is corruption rather than a torn write.
    private static func hasLaterBatch(_ bytes: [UInt8], from start: Int, after sequence: UInt64, key: UInt32) -> Bool {
        var offset = start
        while let next = nextMagic(bytes, from: offset) {
            if let header = try? Header.read(bytes, at: next, key: key), header.sequence > sequence { return true }
            offset = next + alignment
        }
        return false
    }

    /// Returns the next aligned offset at or after `start` that holds a batch's magic number.
    private static func nextMagic(_ bytes: [UInt8], from start: Int) -> Int? {
        bytes.withUnsafeBytes { buffer in
            var offset = start
            while offset + headerSize <= buffer.count {
                if buffer.loadUnaligned(fromByteOffset: offset, as: UInt32.self) == magic.littleEndian { return offset }
                offset += alignment
            }
            return nil
        }
    }
}
