/// A range of bytes within a message head, relative to the head's first byte.
package struct ByteSlice: Equatable, Sendable {
    package var offset: UInt32
    package var count: UInt32

    package init(offset: Int, count: Int) {
        self.offset = UInt32(offset)
        self.count = UInt32(count)
    }

    package init(from start: Int, to end: Int) { self.init(offset: start, count: end - start) }

    package static let empty = ByteSlice(offset: 0, count: 0)

    package var isEmpty: Bool { count == 0 }
    package var start: Int { Int(offset) }
    package var end: Int { Int(offset) + Int(count) }
    package var range: Range<Int> { start..<end }
}
