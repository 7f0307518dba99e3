import Glibc
import Model

/// A buffer borrowed from a `BufferPool`, together with the range of its bytes that is in use.
package struct PooledBuffer: BitwiseCopyable {
    enum SizeClass: UInt32 {
        case tiny, small, large
        /// The largest buffer size class. Such a buffer is allocated on demand and never pooled.
        case huge
    }

    private static let sizeShift: UInt32 = 30
    private static let startMask: UInt32 = 1 << sizeShift - 1

    private(set) var base: UnsafeMutableRawPointer?
    /// The offset of the first used byte in the low 30 bits, and the size class in the top two.
    private var startAndSize: UInt32
    package private(set) var count: UInt32

    init(base: UnsafeMutableRawPointer, start: Int = 0, count: Int = 0, size: SizeClass) {
        self.base = base
        self.count = UInt32(count)
        startAndSize = UInt32(start) | size.rawValue << PooledBuffer.sizeShift
    }

    private init() {
        base = nil
        startAndSize = 0
        count = 0
    }

    static var none: PooledBuffer { PooledBuffer() }

    @inline(__always)
    var size: SizeClass { SizeClass(rawValue: startAndSize >> PooledBuffer.sizeShift)! }

    @inline(__always)
    private var start: Int { Int(startAndSize & PooledBuffer.startMask) }

    var freeSpace: Int { base == nil ? 0 : BufferPool.capacity(size) - start - Int(count) }

    @inline(__always)
    package var isEmpty: Bool { count == 0 }

    @inline(__always)
    package var bytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: base.map { UnsafeRawPointer($0 + start) }, count: Int(count))
    }

    @inline(__always)
    mutating func removeFirst(_ removed: Int) {
        startAndSize += UInt32(removed)
        count -= UInt32(removed)
    }

    mutating func removeLast(_ removed: Int) { count -= UInt32(removed) }

    var mutableBytes: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: base.map { $0 + start }, count: Int(count))
    }

    /// Extends the used range over `added` bytes that the caller has written after it.
    @inline(__always)
    mutating func grow(by added: Int) { count += UInt32(added) }

    /// The address just past the used bytes. The buffer must be allocated.
    @inline(__always)
    fileprivate var end: UnsafeMutableRawPointer { base! + start + Int(count) }

    /// Appends `bytes`, which must fit into `freeSpace`.
    fileprivate mutating func write(_ bytes: UnsafeRawBufferPointer) {
        guard let source = bytes.baseAddress, let base else { return }
        (base + start + Int(count)).copyMemory(from: source, byteCount: bytes.count)
        grow(by: bytes.count)
    }
}

/// A pool of buffers in three size classes. The free lists are LIFO, so the buffer most likely to be in the CPU cache
/// is reused first.
package struct BufferPool: ~Copyable {
    /// Large enough for most messages without a body, and small enough that hundreds of these buffers fit into the CPU
    /// caches.
    static let tinyCapacity = 2 << 10
    /// The size of a small pooled buffer: enough for the longest HTTP head that the I/O engine buffers, plus the header
    /// fields that the gateway adds.
    static let smallCapacity = ReceiveBufferLayout.unreadCapacity + 4096
    /// The size of the largest buffer. It exceeds both what the I/O engine can receive for one connection before it
    /// stops receiving, and two HTTP heads of the maximum length.
    static let hugeCapacity = 4 << 20
    static let longHeadHeadroom = hugeCapacity / 2

    private var tiny: FreeList
    private var small: FreeList
    private var large: FreeList
    private let softLimitBytes: Int
    /// Whether the node as a whole is short of memory.
    var isShrinking: Bool = false
    private(set) var bytesInUse = 0
    private(set) var allocations = AllocationTracker()

    package init(_ limits: WorkerMemoryLimits) {
        tiny = FreeList(limit: limits.spareTiny)
        small = FreeList(limit: limits.spareSmall)
        large = FreeList(limit: limits.spareLarge)
        softLimitBytes = limits.softLimitBytes
    }

    deinit {
        tiny.deallocate()
        small.deallocate()
        large.deallocate()
    }

    var isUnderPressure: Bool { isShrinking || bytesInUse > softLimitBytes }

    /// Frees the buffers that stayed unused since the last call. Otherwise the memory of a load peak would never be
    /// returned.
    mutating func trim() {
        tiny.trim()
        small.trim()
        large.trim()
    }

    /// Returns a buffer for an HTTP head of the maximum length, with equally large headroom into which the head can be
    /// rewritten.
    mutating func acquireForLongHead() -> PooledBuffer {
        PooledBuffer(base: acquire(.huge), start: BufferPool.longHeadHeadroom, size: .huge)
    }

    /// Returns a pooled buffer that is as large as the I/O engine's receive buffer (`ReceiveBufferLayout.total` bytes).
    mutating func acquireLarge() -> UnsafeMutableRawPointer { acquire(.large) }

    @inline(__always)
    package mutating func release(_ buffer: inout PooledBuffer) {
        guard let base = buffer.base else { return }
        release(base, buffer.size)
        buffer = .none
    }

    private mutating func release(_ base: UnsafeMutableRawPointer, _ size: PooledBuffer.SizeClass) {
        allocations.recordReleased(base)
        bytesInUse -= BufferPool.capacity(size)
        switch size {
        case .tiny: tiny.push(base)
        case .small: small.push(base)
        case .large: large.push(base)
        case .huge: base.deallocate()
        }
    }

    @inline(__always)
    static func capacity(_ size: PooledBuffer.SizeClass) -> Int {
        switch size {
        case .tiny: tinyCapacity
        case .small: smallCapacity
        case .large: ReceiveBufferLayout.total
        case .huge: hugeCapacity
        }
    }

    @inline(__always)
    private mutating func acquire(_ size: PooledBuffer.SizeClass) -> UnsafeMutableRawPointer {
        let capacity = BufferPool.capacity(size)
        bytesInUse += capacity
        let spare: UnsafeMutableRawPointer? =
            switch size {
            case .tiny: tiny.pop()
            case .small: small.pop()
            case .large: large.pop()
            case .huge: nil
            }
        let base = spare ?? .allocate(byteCount: capacity, alignment: 64)
        allocations.recordAcquired(base)
        return base
    }

    private func size(for count: Int) -> PooledBuffer.SizeClass {
        precondition(count <= BufferPool.hugeCapacity, "more bytes than any buffer holds")
        if count <= BufferPool.tinyCapacity { return .tiny }
        if count <= BufferPool.smallCapacity { return .small }
        return count <= ReceiveBufferLayout.total ? .large : .huge
    }

    /// Copies `bytes` into a buffer of the smallest size class that fits.
    package mutating func acquire(copying bytes: UnsafeRawBufferPointer) -> PooledBuffer {
        let size = size(for: bytes.count)
        let base = acquire(size)
        base.copyMemory(from: bytes.baseAddress!, byteCount: bytes.count)
        return PooledBuffer(base: base, count: bytes.count, size: size)
    }

    /// Appends `bytes` to `buffer`, moving it to a larger size class if necessary.
    package mutating func append(_ bytes: UnsafeRawBufferPointer, to buffer: inout PooledBuffer) {
        guard !bytes.isEmpty, let source = bytes.baseAddress else { return }
        reserve(bytes.count, after: &buffer).copyMemory(from: source, byteCount: bytes.count)
        buffer.grow(by: bytes.count)
    }

    /// Returns space for `count` bytes at the end of `buffer`, moving it to a larger size class if necessary. Call
    /// `grow(by:)` after writing the bytes.
    @inline(__always)
    mutating func reserve(_ count: Int, after buffer: inout PooledBuffer) -> UnsafeMutableRawPointer {
        if buffer.freeSpace < count { enlarge(&buffer, by: count) }
        return buffer.end
    }

    private mutating func enlarge(_ buffer: inout PooledBuffer, by count: Int) {
        let size = size(for: Int(buffer.count) + count)
        var larger = PooledBuffer(base: acquire(size), size: size)
        larger.write(buffer.bytes)
        release(&buffer)
        buffer = larger
    }

    /// Discards the first `count` bytes of `buffer`, and releases the buffer if it becomes empty.
    package mutating func removeFirst(_ count: Int, of buffer: inout PooledBuffer) {
        buffer.removeFirst(count)
        if buffer.isEmpty { release(&buffer) }
    }
}

private struct FreeList {
    private let entries: UnsafeMutablePointer<UnsafeMutableRawPointer>
    private let limit: Int
    private var count = 0
    /// The smallest number of free buffers since the last `trim`. That many were never needed, so the next `trim` frees
    /// them.
    private var lowWaterMark = 0

    init(limit: Int) {
        self.limit = limit
        entries = .allocate(capacity: max(limit, 1))
    }

    @inline(__always)
    mutating func pop() -> UnsafeMutableRawPointer? {
        guard count > 0 else { return nil }
        count -= 1
        if count < lowWaterMark { lowWaterMark = count }
        if count > 0 { prefetch(entries[count - 1], cacheLines: 8) }
        return entries[count]
    }

    /// Frees the buffers that stayed unused since the last call, which are those at the bottom of the stack.
    mutating func trim() {
        for index in 0..<lowWaterMark { entries[index].deallocate() }
        count -= lowWaterMark
        entries.update(from: entries + lowWaterMark, count: count)
        lowWaterMark = count
    }

    @inline(__always)
    mutating func push(_ buffer: UnsafeMutableRawPointer) {
        if count == limit {
            buffer.deallocate()
            return
        }
        (entries + count).initialize(to: buffer)
        count += 1
    }

    func deallocate() {
        for index in 0..<count { entries[index].deallocate() }
        entries.deallocate()
    }
}
