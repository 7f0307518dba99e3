import Glibc
import HTTP
import Model
import Posix
import TLS

/// The layer of a worker's I/O stack that adds TLS on top of an engine, for the connections that use it.
///
/// To the worker, plain and TLS connections look the same. A plain connection costs one table lookup per call, and none
/// while there are no TLS connections. Ciphertext is decrypted directly from the engine's receive buffer into one
/// per-thread buffer, and output is encrypted into another, so an idle TLS connection holds no buffer.
struct TLSLayer<Base: Engine & ~Copyable>: ~Copyable {
    /// The most ciphertext that is requested from the engine in one receive.
    static var maxCiphertextRead: Int { ReceiveBufferLayout.capacity - (32 << 10) }
    /// The most plaintext that one receive on a TLS connection can yield. It allows for the requested ciphertext, any
    /// extra that the I/O engine had buffered or read ahead, a partial record, and plaintext that the
    /// worker put back.
    static var plaintextCapacity: Int { ReceiveBufferLayout.capacity + (96 << 10) }
    static var plaintextBufferSize: Int {
        ReceiveBufferLayout.headroom + plaintextCapacity + ReceiveBufferLayout.tailroom
    }
    /// The size of the encryption buffer. It holds the largest possible send plus the largest head.
    private static var ciphertextCapacity: Int {
        TLSRecordState.maxSealedSize(of: plaintextBufferSize + HeadLimits.maximumBytes)
    }

    var base: Base
    /// The TLS channels, indexed by slot. The entry is nil for a plain connection.
    let channels: UnsafeMutablePointer<UnsafeMutablePointer<TLSConnectionState>?>
    private let capacity: Int
    var channelCount = 0
    let wire: SharedBIO
    let recordCrypto = TLSRecordCryptoCache(capacity: 1024)
    var pool: BufferPool
    /// The buffer that receives decrypted data. The data starts after `ReceiveBufferLayout.headroom`.
    let plaintextBuffer: UnsafeMutableRawPointer
    /// The TLS connections that can complete a receive without an I/O event.
    var ready: [ConnectionSlot] = []
    var handshakeQueue = TLSHandshakeQueue()
    var handshakes: TLSHandshakeReporter

    init(
        capacity: Int, clients: Int, wake: Int32, memory: WorkerMemoryLimits,
        counters: UnsafeMutablePointer<WorkerCounters>
    ) throws(SystemError) {
        let wire: SharedBIO
        do throws(TLSError) { wire = try SharedBIO(capacity: Self.ciphertextCapacity) } catch {
            throw SystemError("set up", "TLS", code: ENOMEM)
        }
        base = try Base(capacity: capacity, clients: clients, wake: wake, memory: memory)
        self.wire = wire
        // `calloc` does not touch large zeroed allocations, so slots that are never used cost no physical memory.
        channels = calloc(capacity, MemoryLayout<UnsafeMutablePointer<TLSConnectionState>?>.stride)!
            .bindMemory(to: UnsafeMutablePointer<TLSConnectionState>?.self, capacity: capacity)
        self.capacity = capacity
        pool = BufferPool(memory)
        plaintextBuffer = .allocate(byteCount: Self.plaintextBufferSize, alignment: 64)
        handshakes = TLSHandshakeReporter(counters)
    }

    deinit {
        for index in 0..<capacity {
            guard channelCount > 0, let channel = channels[index] else { continue }
            channel.pointee.unread.base?.deallocate()
            channel.pointee.subject.base?.deallocate()
            channel.pointee.preamble.base?.deallocate()
            channel.pointee.partialRecord.base?.deallocate()
            channel.pointee.free()
            channel.deinitialize(count: 1)
            channel.deallocate()
        }
        free(channels)
        plaintextBuffer.deallocate()
    }

    /// Returns the slot's TLS channel, or nil for a plain connection.
    @inline(__always)
    func findChannel(_ slot: ConnectionSlot) -> UnsafeMutablePointer<TLSConnectionState>? {
        channelCount == 0 ? nil : channels[Int(slot.index)]
    }

    /// Sets up TLS on a client connection that was just adopted. Call this before any other operation on the slot.
    mutating func startTLS(_ slot: ConnectionSlot, with server: TLSServerContext, peer: SocketAddress) {
        insert(TLSConnectionState(asServer: server, peer: peer), slot)
    }

    mutating func insert(_ newChannel: TLSConnectionState, _ slot: ConnectionSlot) {
        let channel = UnsafeMutablePointer<TLSConnectionState>.allocate(capacity: 1)
        channel.initialize(to: newChannel)
        channels[Int(slot.index)] = channel
        channelCount += 1
    }

    mutating func remove(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>) {
        pool.release(&channel.pointee.unread)
        pool.release(&channel.pointee.subject)
        pool.release(&channel.pointee.preamble)
        pool.release(&channel.pointee.partialRecord)
        if channel.pointee.link == nil { recordCrypto[Int(slot.index)].wipe() }
        channel.pointee.free()
        if channel.pointee.isQueued { ready.removeAll { $0 == slot } }
        channel.deinitialize(count: 1)
        channel.deallocate()
        channels[Int(slot.index)] = nil
        channelCount -= 1
    }

    mutating func trim() {
        base.trim()
        pool.trim()
    }
}
