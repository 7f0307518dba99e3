import Model

/// The memory of an I/O engine: the scratch buffer that it receives into, and the pool for unsent output and unconsumed
/// input.
struct EngineBuffers: ~Copyable {
    var pool: BufferPool
    private(set) var scratch: UnsafeMutableRawPointer

    init(_ memory: WorkerMemoryLimits) {
        pool = BufferPool(memory)
        scratch = pool.acquireLarge()
    }

    deinit { scratch.deallocate() }

    /// The position in the scratch buffer, just after the headroom, at which received bytes are stored.
    @inline(__always)
    var data: UnsafeMutableRawPointer { scratch + ReceiveBufferLayout.headroom }

    /// Moves all input that is buffered for a socket to `target`, and returns the number of bytes.
    @inline(__always)
    mutating func moveUnread(_ channel: UnsafeMutablePointer<EngineSocketState>, to target: UnsafeMutableRawPointer)
        -> Int
    {
        let count = Int(channel.pointee.unread.count)
        if count == 0 { return 0 }
        target.copyMemory(from: channel.pointee.unread.bytes.baseAddress!, byteCount: count)
        pool.release(&channel.pointee.unread)
        return count
    }

    /// Puts `bytes` in front of a socket's buffered input, of which there is some only if it exceeded the scratch buffer.
    mutating func putBack(_ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if bytes.isEmpty { return }
        var combined = pool.acquire(copying: bytes)
        if !channel.pointee.unread.isEmpty {
            pool.append(channel.pointee.unread.bytes, to: &combined)
            pool.release(&channel.pointee.unread)
        }
        channel.pointee.unread = combined
    }

    /// Moves as much of a socket's buffered input into the scratch buffer as fits, and returns it.
    mutating func takeUnread(_ channel: UnsafeMutablePointer<EngineSocketState>) -> UnsafeMutableRawBufferPointer {
        let count = min(Int(channel.pointee.unread.count), ReceiveBufferLayout.capacity)
        data.copyMemory(from: channel.pointee.unread.bytes.baseAddress!, byteCount: count)
        pool.removeFirst(count, of: &channel.pointee.unread)
        return UnsafeMutableRawBufferPointer(start: data, count: count)
    }

    /// Returns a pooled buffer that preserves `bytes` beyond the current call. If they lie in the I/O engine's scratch
    /// buffer and exceed a small buffer, the result takes over the scratch buffer and the engine gets a new one.
    /// Otherwise they are copied.
    mutating func retain(_ bytes: UnsafeRawBufferPointer) -> PooledBuffer {
        let offset = bytes.baseAddress! - UnsafeRawPointer(scratch)
        if bytes.count <= BufferPool.smallCapacity || offset < 0 || offset >= ReceiveBufferLayout.total {
            return pool.acquire(copying: bytes)
        }
        let buffer = PooledBuffer(base: scratch, start: offset, count: bytes.count, size: .large)
        scratch = pool.acquireLarge()
        return buffer
    }
}
