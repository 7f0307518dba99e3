import Posix

/// Reads and validates the segments of a write-ahead log at startup, and finds the position at which writing resumes.
struct WALRecovery {
    struct Segment: Sendable {
        var number: UInt64
        var highestIndex: LogIndex
    }

    private let directory: String
    private let incarnation: UInt64
    private(set) var replay = WALReplay()
    private(set) var segments: [Segment] = []
    /// The offset in the last segment at which the next batch would be written.
    private(set) var end = 0
    /// The file size of the last segment.
    private(set) var capacity = 0
    private(set) var nextSequence: UInt64 = 0
    /// The offset and bytes of the newest batch in the write-ahead log. It is the only one that may not be durable,
    /// because earlier batches were synced before it was written.
    private(set) var lastBatch: (start: Int, bytes: ArraySlice<UInt8>) = (0, [])
    /// Whether a torn write follows `end`, in which case writing must resume in a new segment.
    private(set) var isTorn = false

    init(directory: String, incarnation: UInt64) {
        self.directory = directory
        self.incarnation = incarnation
    }

    /// Reads one segment. Segments must be read in ascending order.
    mutating func read<D: RaftFileSystem>(segment number: UInt64, from disk: D) throws(StorageError) {
        let file = path(number)
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try disk.contents(of: file) } catch { throw .system(error) }
        do throws(BinaryDecodingError) {
            try addSegment(try WALSegmentHeader.decode(bytes), number: number)
            try readBatches(bytes)
        } catch {
            throw .damaged(file: file, offset: error.offset, problem: error.problem)
        }
    }

    /// Adds a segment after checking that it directly follows the previous one, and that the previous one is complete.
    private mutating func addSegment(_ header: WALSegmentHeader, number: UInt64) throws(BinaryDecodingError) {
        guard header.incarnation == incarnation, header.number == number else {
            throw .unexpected(at: 12, expected: "segment \(number) of this data directory")
        }
        guard let previous = segments.last else {
            nextSequence = header.firstSequence
            segments.append(Segment(number: number, highestIndex: .zero))
            return
        }
        guard number == previous.number + 1 else {
            throw .unexpected(
                at: 12, expected: "\(path(previous.number + 1)) before it, which is missing")
        }
        guard header.previousEnd == UInt64(end), header.firstSequence == nextSequence else {
            throw .unexpected(
                at: 28,
                expected: "\(path(previous.number)), which is readable up to byte \(end), to extend to byte "
                    + "\(header.previousEnd)")
        }
        segments.append(Segment(number: number, highestIndex: .zero))
    }

    private mutating func readBatches(_ bytes: [UInt8]) throws(BinaryDecodingError) {
        capacity = bytes.count
        end = WALSegmentHeader.size
        isTorn = false
        while true {
            switch WALBatch.read(bytes, at: end, sequence: nextSequence, key: WALBatch.key(of: incarnation)) {
            case .blank:
                return
            case .torn:
                isTorn = true
                return
            case .damaged(let error):
                throw error
            case .batch(let records, let next):
                for record in records {
                    do throws(WALReplayError) { try replay.add(record) } catch {
                        throw .unexpected(at: end, expected: error.expected)
                    }
                    segments[segments.count - 1].highestIndex = max(
                        segments[segments.count - 1].highestIndex, record.highestIndex)
                }
                lastBatch = (end, bytes[end..<next])
                end = next
                nextSequence += 1
            }
        }
    }

    private func path(_ number: UInt64) -> String { "\(directory)/\(WALSegmentHeader.fileName(number))" }
}
