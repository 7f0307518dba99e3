/// A ring buffer of encoded records in which a new one overwrites the oldest. Each has a tag whose meaning is up to the
/// owner.
package struct RecordRing: ~Copyable, @unchecked Sendable {
    /// An entry is its tag, the length of its bytes, and the bytes padded to whole words.
    private static let headerWords = 2

    private let words: UnsafeMutableBufferPointer<UInt64>
    /// The positions of the oldest entry and of the next one, in words since the ring was created.
    private var start = 0
    private var end = 0

    /// - Parameter byteCount: The capacity, which must be a power of two.
    package init(byteCount: Int) {
        precondition(byteCount >= 64 && byteCount & (byteCount - 1) == 0)
        words = .allocate(capacity: byteCount / 8)
    }

    deinit { words.deallocate() }

    /// Appends an entry, and reports the tag of each that is lost for it. One that can never fit is itself lost.
    package mutating func append(_ bytes: UnsafeRawBufferPointer, tag: UInt64, onLoss: (UInt64) -> Void) {
        let count = Self.wordCount(ofBytes: bytes.count)
        guard count <= words.count else { return onLoss(tag) }
        while end + count - start > words.count {
            onLoss(words[index(start)])
            start += wordCount(at: start)
        }
        (words[index(end)], words[index(end + 1)]) = (tag, UInt64(bytes.count))
        let (all, offset) = (UnsafeMutableRawBufferPointer(words), index(end + Self.headerWords) * 8)
        let first = min(bytes.count, all.count - offset)
        UnsafeMutableRawBufferPointer(rebasing: all[offset...]).copyMemory(from: .init(rebasing: bytes[..<first]))
        all.copyMemory(from: .init(rebasing: bytes[first...]))
        end += count
    }

    package mutating func removeAll() { start = end }

    /// Copies the entries into `snapshot`, so that they can be read without keeping the writer waiting.
    ///
    /// - Parameter isSkipped: Selects, by their tags, the oldest entries that are not wanted.
    package func copy(into snapshot: inout Snapshot, skippingWhile isSkipped: (UInt64) -> Bool = { _ in false }) {
        var position = start
        while position < end, isSkipped(words[index(position)]) { position += wordCount(at: position) }
        let (offset, count) = (index(position), end - position)
        let first = min(count, words.count - offset)
        snapshot.count = count
        snapshot.words.withUnsafeMutableBufferPointer { target in
            _ = target[..<first].update(fromContentsOf: UnsafeBufferPointer(rebasing: words[offset..<offset + first]))
            _ = target[first..<count].update(fromContentsOf: UnsafeBufferPointer(rebasing: words[..<(count - first)]))
        }
    }

    private func index(_ position: Int) -> Int { position & (words.count - 1) }
    private func wordCount(at position: Int) -> Int { Self.wordCount(ofBytes: Int(words[index(position + 1)])) }
    private static func wordCount(ofBytes count: Int) -> Int { headerWords + (count + 7) / 8 }

    package struct Snapshot: Sendable {
        fileprivate var words: [UInt64]
        fileprivate var count = 0

        /// - Parameter byteCount: The capacity of the largest ring that will be copied.
        package init(byteCount: Int) { words = Array(repeating: 0, count: byteCount / 8) }

        /// Calls `body` with each entry, oldest first.
        package func forEach(_ body: (_ tag: UInt64, UnsafeRawBufferPointer) -> Void) {
            words.withUnsafeBytes { bytes in
                var position = 0
                while position < count {
                    let (start, length) = ((position + RecordRing.headerWords) * 8, Int(words[position + 1]))
                    body(words[position], UnsafeRawBufferPointer(rebasing: bytes[start..<start + length]))
                    position += RecordRing.wordCount(ofBytes: length)
                }
            }
        }
    }
}
