/// Processes a response body on its way to the client: compresses it, copies it into the cache, or both.
struct BodyFilter {
    /// The content coding that the filter applies, or nil if the body is not compressed.
    let coding: ContentCoding?
    let encoder: BodyCompressor?
    /// Whether the compressor has buffered input that the client has not received yet.
    var holdsBack = false
    var keepsBody = false
}

/// A worker's pool of reusable body filters. The number of compressors is limited, because each needs up to 1.5 MB.
struct BodyFilterPool: ~Copyable {
    private let limit: Int
    private var spare: [UnsafeMutablePointer<BodyFilter>] = []
    private var lent = 0
    private static let mostSpare = 16

    init(limit: Int) { self.limit = limit }

    deinit { for pipe in spare { BodyFilterPool.free(pipe) } }

    /// Returns a filter for a body, or nil if no compressor is available.
    ///
    /// - Parameter length: The length of the body, if known.
    mutating func take(_ coding: ContentCoding?, level: Int32, length: UInt64?) -> UnsafeMutablePointer<BodyFilter>? {
        if coding != nil, lent >= limit { return nil }
        if let index = spare.lastIndex(where: { $0.pointee.coding == coding }) {
            let pipe = spare.remove(at: index)
            if pipe.pointee.encoder?.renew(level: level, length: length) ?? true {
                if coding != nil { lent += 1 }
                (pipe.pointee.holdsBack, pipe.pointee.keepsBody) = (false, false)
                return pipe
            }
            BodyFilterPool.free(pipe)
        }
        let encoder = coding.flatMap { BodyCompressor($0, level: level, length: length) }
        if coding != nil, encoder == nil { return nil }
        let pipe = UnsafeMutablePointer<BodyFilter>.allocate(capacity: 1)
        pipe.initialize(to: BodyFilter(coding: coding, encoder: encoder))
        if coding != nil { lent += 1 }
        return pipe
    }

    mutating func giveBack(_ pipe: UnsafeMutablePointer<BodyFilter>) {
        if pipe.pointee.coding != nil { lent -= 1 }
        // A Brotli compressor cannot be reset, so it is never reused.
        if pipe.pointee.coding == .br || spare.count >= BodyFilterPool.mostSpare { return BodyFilterPool.free(pipe) }
        spare.append(pipe)
    }

    static func free(_ pipe: UnsafeMutablePointer<BodyFilter>) {
        pipe.pointee.encoder?.free()
        pipe.deallocate()
    }
}
