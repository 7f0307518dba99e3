/// Bytes of a file in memory.
final class FileBytes: @unchecked Sendable {
    let buffer: UnsafeMutableRawBufferPointer
    private let quota: SharedQuota?

    /// - Parameter quota: The quota in which the caller has reserved `count` bytes.
    init(count: Int, reservedIn quota: SharedQuota? = nil) {
        buffer = .allocate(byteCount: count, alignment: 16)
        self.quota = quota
    }

    deinit {
        quota?.release(buffer.count)
        buffer.deallocate()
    }
}
