/// Bounds on the memory that one worker's connections may hold.
package struct MemoryLimits: Sendable {
    /// Bytes of unsent and unread data above which a single receive brings no more than
    /// `Scratch.headCapacity`, so that many slow readers cost little each.
    package var relaxedBytes: Int
    /// Free buffers kept for reuse, by class; more go back to the allocator.
    package var spareTiny: Int
    package var spareSmall: Int
    package var spareLarge: Int
    /// Responses that are compressed at once; further ones go out as they are.
    package var compressors: Int
    /// Whether `EpollEngine` maps a ring for io_submit(2). The kernel takes 25 ms to free one, before it closes the sockets of a
    /// killed process, and a failover waits for that.
    var hasSubmitRing = true

    package init(
        relaxedBytes: Int = 64 << 20, spareTiny: Int = 1024, spareSmall: Int = 128, spareLarge: Int = 8,
        compressors: Int = 128
    ) {
        self.relaxedBytes = relaxedBytes
        self.spareTiny = spareTiny
        self.spareSmall = spareSmall
        self.spareLarge = spareLarge
        self.compressors = compressors
    }
}

/// The buffer a worker receives into, and its measures in bytes.
///
/// Received bytes lie behind a headroom, so that a message head can be rewritten in front of the body that came
/// with it and both leave in one send.
package enum Scratch {
    package static let headroom = 80 << 10
    package static let capacity = 256 << 10
    /// Room for the end of a chunk, the last chunk and an empty trailer.
    package static let tailroom = 64
    /// The most that one receive brings while a message head is expected.
    package static let headCapacity = 16 << 10
    /// The most that an engine holds of a message head that is not complete yet. Longer ones are the worker's.
    package static let unreadCapacity = 32 << 10

    static let total = headroom + capacity + tailroom
}
