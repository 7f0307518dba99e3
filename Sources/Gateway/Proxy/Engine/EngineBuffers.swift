import Model

/// An engine's memory: the scratch buffer that it receives into, and the pool for unsent and unread bytes.
struct EngineBuffers: ~Copyable {
    var pool: BufferPool
    private(set) var scratch: UnsafeMutableRawPointer

    init(_ memory: MemoryLimits) {
        pool = BufferPool(memory)
        scratch = pool.acquireLarge()
    }

    deinit { scratch.deallocate() }

    /// The position in the scratch buffer, just after the headroom, at which received bytes are stored.
    @inline(__always)
    var data: UnsafeMutableRawPointer { scratch + ScratchBuffer.headroom }

    /// Moves all unread bytes of a channel to `target`, and returns their count.
    @inline(__always)
    mutating func moveUnread(_ channel: UnsafeMutablePointer<SocketChannel>, to target: UnsafeMutableRawPointer) -> Int
    {
        let count = Int(channel.pointee.unread.count)
        if count == 0 { return 0 }
        target.copyMemory(from: channel.pointee.unread.bytes.baseAddress!, byteCount: count)
        pool.release(&channel.pointee.unread)
        return count
    }

    /// Preserves `bytes` beyond the current call. Short data is copied. Long data inside the scratch buffer takes over
    /// that buffer, and the engine gets a new one.
    mutating func retain(_ bytes: UnsafeRawBufferPointer) -> PooledBuffer {
        let offset = bytes.baseAddress! - UnsafeRawPointer(scratch)
        if bytes.count <= BufferPool.smallCapacity || offset < 0 || offset >= ScratchBuffer.total {
            return pool.acquire(copying: bytes)
        }
        let buffer = PooledBuffer(base: scratch, start: offset, count: bytes.count, size: .large)
        scratch = pool.acquireLarge()
        return buffer
    }
}
