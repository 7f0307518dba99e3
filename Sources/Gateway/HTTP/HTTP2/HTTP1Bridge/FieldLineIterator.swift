import Glibc

/// Splits the field lines of an HTTP/1.1 head that the gateway wrote itself. The lines are known to be well-formed and
/// are not validated.
public struct FieldLineIterator {
    private let bytes: UnsafeRawBufferPointer
    private(set) var position: Int

    public init(_ bytes: UnsafeRawBufferPointer, from position: Int) {
        self.bytes = bytes
        self.position = position
    }

    /// Returns the next field, or nil after consuming the empty line or at the end of the input.
    @inline(__always)
    public mutating func next() -> (name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)? {
        guard let end = lineEnd(from: position) else { return nil }
        let start = position
        position = end + 2
        guard end > start, let colon = memchr(bytes.baseAddress! + start, 0x3a, end - start) else { return nil }
        let nameEnd = UnsafeRawPointer(colon) - bytes.baseAddress!
        var (first, last) = (nameEnd + 1, end)
        while first < last, bytes[first].isWhitespace { first += 1 }
        while last > first, bytes[last - 1].isWhitespace { last -= 1 }
        return (
            UnsafeRawBufferPointer(rebasing: bytes[start..<nameEnd]),
            UnsafeRawBufferPointer(rebasing: bytes[first..<last])
        )
    }

    @inline(__always)
    private func lineEnd(from start: Int) -> Int? {
        guard start + 2 <= bytes.count, let base = bytes.baseAddress,
            let end = memchr(base + start, 0x0d, bytes.count - start - 1)
        else { return nil }
        return UnsafeRawPointer(end) - base
    }
}
