/// Processes a response body on its way to the client: compresses it, copies it into the cache, or both.
struct BodyPipe {
    /// The content coding that the filter applies, or nil if the body is not compressed.
    let coding: ContentCoding?
    let encoder: BodyEncoder?
    /// Whether the compressor has buffered input that the client has not received yet.
    var holdsBack = false
    var keepsBody = false
}

/// A worker's pool of reusable body filters. The number of compressors is limited, because each needs up to 1.5 MB.
struct PipePool: ~Copyable {
    private let limit: Int
    private var spare: [UnsafeMutablePointer<BodyPipe>] = []
    private var lent = 0
    private static let mostSpare = 16

    init(limit: Int) { self.limit = limit }

    deinit { for pipe in spare { PipePool.free(pipe) } }

    /// Returns a filter for a body, or nil if no compressor is available.
    ///
    /// - Parameter length: The length of the body, if known.
    mutating func take(_ coding: ContentCoding?, level: Int32, length: UInt64?) -> UnsafeMutablePointer<BodyPipe>? {
        if coding != nil, lent >= limit { return nil }
        if let index = spare.lastIndex(where: { $0.pointee.coding == coding }) {
            let pipe = spare.remove(at: index)
            if pipe.pointee.encoder?.renew(level: level, length: length) ?? true {
                if coding != nil { lent += 1 }
                (pipe.pointee.holdsBack, pipe.pointee.keepsBody) = (false, false)
                return pipe
            }
            PipePool.free(pipe)
        }
        let encoder = coding.flatMap { BodyEncoder($0, level: level, length: length) }
        if coding != nil, encoder == nil { return nil }
        let pipe = UnsafeMutablePointer<BodyPipe>.allocate(capacity: 1)
        pipe.initialize(to: BodyPipe(coding: coding, encoder: encoder))
        if coding != nil { lent += 1 }
        return pipe
    }

    mutating func giveBack(_ pipe: UnsafeMutablePointer<BodyPipe>) {
        if pipe.pointee.coding != nil { lent -= 1 }
        // A Brotli compressor cannot be reset, so it is never reused.
        if pipe.pointee.coding == .br || spare.count >= PipePool.mostSpare { return PipePool.free(pipe) }
        spare.append(pipe)
    }

    static func free(_ pipe: UnsafeMutablePointer<BodyPipe>) {
        pipe.pointee.encoder?.free()
        pipe.deallocate()
    }
}
