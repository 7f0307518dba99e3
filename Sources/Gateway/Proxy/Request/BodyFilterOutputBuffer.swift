import HTTP

/// Holds the latest output of a body filter, with space before it for a response head and after it for chunk framing.
struct BodyFilterOutputBuffer: ~Copyable {
    private static let defaultCapacity = 96 << 10

    private var memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private(set) var data = 0..<0

    deinit { memory.deallocate() }

    /// Empties the buffer, leaving space for a head of `headBytes` bytes before the next output.
    mutating func reset(headroom headBytes: Int) {
        let start = headBytes + ChunkFraming.maxSizeLineBytes
        data = start..<start
    }

    /// Returns space for at least `count` bytes after the data, growing the buffer if necessary.
    mutating func reserve(count: Int) -> UnsafeMutableRawBufferPointer {
        if memory.count < data.upperBound + count {
            let size = max(data.upperBound + count, 2 * memory.count, Self.defaultCapacity)
            let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 64)
            if !data.isEmpty { larger.copyMemory(from: UnsafeRawBufferPointer(rebasing: memory[..<data.upperBound])) }
            memory.deallocate()
            memory = larger
        }
        return UnsafeMutableRawBufferPointer(rebasing: memory[data.upperBound...])
    }

    var bytes: UnsafeRawBufferPointer {
        data.isEmpty ? .empty : UnsafeRawBufferPointer(rebasing: memory[data])
    }

    /// Extends the data over `count` bytes that the caller has written into the reserved space.
    mutating func grow(by count: Int) { data = data.lowerBound..<data.upperBound + count }

    /// Adds chunked framing around the filtered body data in place, if `isChunked`, and returns the bytes to send.
    ///
    /// - Parameter trailer: The trailer fields to append if the body is complete.
    mutating func framed(
        isChunked: Bool, isComplete: Bool, trailer: UnsafeRawBufferPointer = .empty
    ) -> UnsafeRawBufferPointer {
        let space = reserve(count: trailer.count + InPlaceChunkFraming.maximumGrowth)
        if !trailer.isEmpty { space.copyMemory(from: trailer) }
        var progress = BodyDecodeResult(consumed: 0, data: data, isComplete: isComplete)
        progress.trailer = data.upperBound..<data.upperBound + trailer.count
        return InPlaceChunkFraming.frame(memory, progress, isChunked: isChunked)
    }

    /// Frees the buffer if it has grown beyond its default capacity.
    mutating func trim() {
        if memory.count <= Self.defaultCapacity { return }
        memory.deallocate()
        memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
        data = 0..<0
    }
}
