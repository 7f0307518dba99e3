/// One chunk of a chunked body that the gateway wrote itself, and which is therefore complete and has no extensions.
public struct TrustedBodyChunk {
    /// The location of the chunk's data or, for the last chunk, of the trailer fields.
    public let content: Range<Int>
    public let byteCount: Int
    public let isLast: Bool

    /// Parses the chunk at the start of `bytes`. Returns nil if there is no complete chunk.
    public init?(_ bytes: UnsafeRawBufferPointer) {
        var (size, position) = (0, 0)
        while position < min(bytes.count, ChunkFraming.maxSizeLineBytes), let digit = bytes[position].hexadecimalValue {
            size = size << 4 | Int(digit)
            position += 1
        }
        let start = position + 2
        let end = size == 0 ? bytes.count - 2 : start + size
        guard position > 0, end >= start, end + 2 <= bytes.count else { return nil }
        content = start..<end
        byteCount = end + 2
        isLast = size == 0
    }
}
