/// The framing for chunked bodies that the gateway writes (RFC 9112 section 7.1).
public enum ChunkFraming {
    /// The space to reserve before a chunk's data for `writeSizeLine`.
    public static let maxSizeLineBytes = 18
    public static let dataEnd: StaticString = "\r\n"
    /// The zero-size chunk that ends the data. The trailer section and an empty line must follow it.
    public static let lastChunk: StaticString = "0\r\n"
    /// The last chunk followed by an empty trailer section.
    public static let bodyEnd: StaticString = "0\r\n\r\n"

    /// Writes the size line for a non-empty chunk of `count` bytes so that it ends at `index`, and returns where the
    /// line starts. `buffer` must have `maxSizeLineBytes` free before `index`.
    public static func writeSizeLine(_ count: Int, endingAt index: Int, of buffer: UnsafeMutableRawBufferPointer)
        -> Int
    {
        precondition(count > 0, "an empty chunk would end the body")
        var start = index - 2
        buffer[start] = .carriageReturn
        buffer[start + 1] = .lineFeed
        var rest = count
        while rest > 0 {
            let digit = UInt8(truncatingIfNeeded: rest & 15)
            start -= 1
            buffer[start] = digit < 10 ? 0x30 + digit : 0x61 + digit - 10
            rest >>= 4
        }
        return start
    }
}
