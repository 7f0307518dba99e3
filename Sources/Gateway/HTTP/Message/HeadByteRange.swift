/// A range of bytes within a message head, relative to the head's first byte.
public struct HeadByteRange: Equatable, Sendable {
    public var offset: UInt32
    public var count: UInt32

    public init(offset: Int, count: Int) {
        self.offset = UInt32(offset)
        self.count = UInt32(count)
    }

    public init(from start: Int, to end: Int) { self.init(offset: start, count: end - start) }

    public static let empty = HeadByteRange(offset: 0, count: 0)

    public var isEmpty: Bool { count == 0 }
    public var start: Int { Int(offset) }
    public var end: Int { Int(offset) + Int(count) }
    public var range: Range<Int> { start..<end }
}
