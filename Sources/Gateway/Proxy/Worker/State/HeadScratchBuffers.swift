import HTTP

/// The buffers in which a worker writes HTTP message heads. Their contents are valid only until the next head is
/// written.
struct HeadScratchBuffers: ~Copyable {
    /// The buffer for request heads to backends. It grows temporarily for long heads.
    private(set) var head = allocate(BufferPool.smallCapacity)
    /// The buffer for the head in which conditions and placeholders look up the gateway's own fields. It grows with `head`.
    private(set) var uneditedHead = allocate(BufferPool.smallCapacity)
    /// The buffer for local responses and the heads of cached responses.
    let response = allocate(LocalResponseWriter.headCapacity + LocalResponseWriter.bodyCapacity)
    /// The buffer for the header lines that a route adds to a head.
    let lines = allocate(AddedHeaderLines.maximumBytes)

    deinit {
        head.deallocate()
        uneditedHead.deallocate()
        response.deallocate()
        lines.deallocate()
    }

    /// A writer for the extra header lines of a local response, which writes to the start of `head`.
    var responseLines: HeadWriter {
        HeadWriter(UnsafeMutableRawBufferPointer(rebasing: head[..<BufferPool.smallCapacity]))
    }

    /// Enlarges `head` to hold a request head of `count` bytes plus the fields that the gateway adds.
    @inline(never)
    mutating func growHead(for count: Int) {
        if head.count < count + BufferPool.smallCapacity { resizeHead(to: count + BufferPool.smallCapacity) }
    }

    mutating func trim() {
        if head.count != BufferPool.smallCapacity { resizeHead(to: BufferPool.smallCapacity) }
    }

    private mutating func resizeHead(to count: Int) {
        head.deallocate()
        head = Self.allocate(count)
        uneditedHead.deallocate()
        uneditedHead = Self.allocate(count)
    }

    private static func allocate(_ count: Int) -> UnsafeMutableRawBufferPointer {
        .allocate(byteCount: count, alignment: 64)
    }
}
