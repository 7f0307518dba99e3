import Glibc
import Posix

/// The tables, buffers and queues that all HTTP/2 connections and streams of one worker share.
struct HTTP2StreamStore: ~Copyable {
    private static let spareHeads = 8
    private static let spareChannels = 1024

    /// The streams, indexed by slot. The entry is nil for a slot that is not a stream.
    let channels: UnsafeMutablePointer<UnsafeMutablePointer<HTTP2Stream>?>
    let carriers: UnsafeMutablePointer<UnsafeMutablePointer<HTTP2Connection>?>
    var pool: BufferPool
    /// The buffer in which a stream's input is assembled for the worker. The data starts after
    /// `ScratchBuffer.headroom`.
    let plain: UnsafeMutableRawPointer
    static var plainTotal: Int { ScratchBuffer.headroom + ScratchBuffer.capacity + (64 << 10) + ScratchBuffer.tailroom }
    let texts: UnsafeMutableRawPointer
    var fields = HTTP2FieldList()
    var now = Instant.zero
    var turn: UInt64 = 1
    var random = SystemRandomNumberGenerator()
    /// The stream that was just reported as `streamOpened`, until the worker adopts or refuses it.
    var opening: UnsafeMutablePointer<HTTP2Stream>?

    private var firstReady: UnsafeMutablePointer<HTTP2Stream>?
    private var lastReady: UnsafeMutablePointer<HTTP2Stream>?
    private var firstDirty: UnsafeMutablePointer<HTTP2Connection>?
    /// The connections with a state change to report to the worker: connected, finished or closed.
    private var news: [ConnectionSlot] = []
    private var heads: [UnsafeMutablePointer<HTTP2ToHTTP1Request>] = []
    private var spares: [UnsafeMutablePointer<HTTP2Stream>] = []
    private var places = HTTP2StreamTable()

    init(capacity: Int, memory: MemoryLimits) {
        // `calloc` does not touch large zeroed allocations, so slots that are never used cost no physical memory.
        channels = calloc(capacity, MemoryLayout<UnsafeMutablePointer<HTTP2Stream>?>.stride)!
            .bindMemory(to: UnsafeMutablePointer<HTTP2Stream>?.self, capacity: capacity)
        carriers = calloc(capacity, MemoryLayout<UnsafeMutablePointer<HTTP2Connection>?>.stride)!
            .bindMemory(to: UnsafeMutablePointer<HTTP2Connection>?.self, capacity: capacity)
        pool = BufferPool(memory)
        plain = .allocate(byteCount: Self.plainTotal, alignment: 64)
        texts = .allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 64)
    }

    deinit {
        Glibc.free(channels)
        Glibc.free(carriers)
        plain.deallocate()
        texts.deallocate()
        fields.deallocate()
        places.deallocate()
        for head in heads { Self.deallocate(head) }
        for spare in spares { spare.deallocate() }
    }

    mutating func makeKey() -> WebSocketKey { WebSocketKey(random.next(), random.next()) }

    // MARK: Request translators

    mutating func takeHead(bytes: Int) -> UnsafeMutablePointer<HTTP2ToHTTP1Request> {
        while let head = heads.popLast() {
            if head.pointee.headBytes == bytes { return head }
            Self.deallocate(head)
        }
        let head = UnsafeMutablePointer<HTTP2ToHTTP1Request>.allocate(capacity: 1)
        head.initialize(to: HTTP2ToHTTP1Request(headBytes: bytes))
        return head
    }

    mutating func giveBack(_ head: UnsafeMutablePointer<HTTP2ToHTTP1Request>) {
        if heads.count < Self.spareHeads { heads.append(head) } else { Self.deallocate(head) }
    }

    private static func deallocate(_ head: UnsafeMutablePointer<HTTP2ToHTTP1Request>) {
        head.pointee.deallocate()
        head.deallocate()
    }

    mutating func forget(_ carrier: inout HTTP2Connection) {
        pool.giveBack(&carrier.partFrame)
        pool.giveBack(&carrier.partField)
        pool.giveBack(&carrier.output)
        if let head = carrier.head { giveBack(head) }
        carrier.decoder.deallocate()
        carrier.encoder.deallocate()
    }

    // MARK: Streams

    /// Creates a stream on the connection.
    ///
    /// - Parameter id: The stream ID, or 0 for a backend stream whose request has not been sent yet.
    mutating func insert(_ id: Int32, on carrier: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<HTTP2Stream>
    {
        let channel = spares.popLast() ?? .allocate(capacity: 1)
        channel.initialize(to: HTTP2Stream(0, on: carrier))
        channel.pointee.next = carrier.pointee.firstStream
        carrier.pointee.firstStream?.pointee.previous = channel
        carrier.pointee.firstStream = channel
        if id != 0 { open(channel, as: id) }
        return channel
    }

    /// Assigns the stream its ID and registers it, so that incoming frames can find it.
    mutating func open(_ channel: UnsafeMutablePointer<HTTP2Stream>, as id: Int32) {
        channel.pointee.id = id
        channel.pointee.carrier.pointee.openStreams += 1
        channel.pointee.carrier.pointee.recent = channel
        places.insert(channel)
    }

    /// Returns the open stream with the given ID, or nil if that stream is closed or idle.
    @inline(__always)
    func stream(_ id: Int32, on carrier: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<HTTP2Stream>? {
        if let recent = carrier.pointee.recent, recent.pointee.id == id { return recent }
        let channel = places.find(id, on: carrier)
        if channel != nil { carrier.pointee.recent = channel }
        return channel
    }

    /// Closes the stream at the protocol level, so that no more frames are sent or accepted for it. The stream stays
    /// allocated for the worker.
    mutating func leave(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        if channel.pointee.flags.contains(.gone) { return }
        channel.pointee.flags.insert(.gone)
        if channel.pointee.id == 0 { return }
        let carrier = channel.pointee.carrier
        places.remove(channel)
        stopWaiting(channel)
        carrier.pointee.openStreams -= 1
        if carrier.pointee.recent == channel { carrier.pointee.recent = nil }
        if carrier.pointee.openHead.channel == channel { carrier.pointee.openHead.channel = nil }
    }

    /// Frees a stream and its buffers. The stream must not be in the ready queue.
    mutating func remove(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        leave(channel)
        if let previous = channel.pointee.previous {
            previous.pointee.next = channel.pointee.next
        } else {
            channel.pointee.carrier.pointee.firstStream = channel.pointee.next
        }
        channel.pointee.next?.pointee.previous = channel.pointee.previous
        let carrier = channel.pointee.carrier
        if carrier.pointee.isClosed, carrier.pointee.firstStream == nil { news.append(carrier.pointee.slot) }
        pool.giveBack(&channel.pointee.text)
        pool.giveBack(&channel.pointee.data)
        pool.giveBack(&channel.pointee.unread)
        pool.giveBack(&channel.pointee.output)
        pool.giveBack(&channel.pointee.inputTrailer)
        pool.giveBack(&channel.pointee.outputTrailer)
        if channel.pointee.slot != .none { channels[Int(channel.pointee.slot.index)] = nil }
        if spares.count < Self.spareChannels { spares.append(channel) } else { channel.deallocate() }
    }

    // MARK: Queues

    /// Queues a stream that may have a completion for the worker.
    @inline(__always)
    mutating func enqueue(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        if channel.pointee.flags.contains(.queued) { return }
        channel.pointee.flags.insert(.queued)
        channel.pointee.nextReady = nil
        if let lastReady { lastReady.pointee.nextReady = channel } else { firstReady = channel }
        lastReady = channel
    }

    @inline(__always)
    mutating func popReady() -> UnsafeMutablePointer<HTTP2Stream>? {
        guard let channel = firstReady else { return nil }
        firstReady = channel.pointee.nextReady
        if firstReady == nil { lastReady = nil }
        channel.pointee.flags.remove(.queued)
        return channel
    }

    mutating func wait(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        if channel.pointee.flags.contains(.waiting) { return }
        let carrier = channel.pointee.carrier
        channel.pointee.flags.insert(.waiting)
        channel.pointee.nextWaiting = nil
        channel.pointee.previousWaiting = carrier.pointee.lastWaiting
        if let last = carrier.pointee.lastWaiting {
            last.pointee.nextWaiting = channel
        } else {
            carrier.pointee.firstWaiting = channel
        }
        carrier.pointee.lastWaiting = channel
    }

    mutating func stopWaiting(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        guard channel.pointee.flags.contains(.waiting) else { return }
        let carrier = channel.pointee.carrier
        channel.pointee.flags.remove(.waiting)
        let (previous, next) = (channel.pointee.previousWaiting, channel.pointee.nextWaiting)
        if let previous { previous.pointee.nextWaiting = next } else { carrier.pointee.firstWaiting = next }
        if let next { next.pointee.previousWaiting = previous } else { carrier.pointee.lastWaiting = previous }
    }

    /// Marks the connection as having output to flush at the end of the turn.
    @inline(__always)
    mutating func markDirty(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        if carrier.pointee.isDirty { return }
        carrier.pointee.isDirty = true
        carrier.pointee.nextDirty = firstDirty
        firstDirty = carrier
    }

    @inline(__always)
    mutating func popDirty() -> UnsafeMutablePointer<HTTP2Connection>? {
        guard let carrier = firstDirty else { return nil }
        firstDirty = carrier.pointee.nextDirty
        carrier.pointee.isDirty = false
        return carrier
    }

    mutating func unlink(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        guard carrier.pointee.isDirty else { return }
        if firstDirty == carrier {
            firstDirty = carrier.pointee.nextDirty
            return
        }
        var previous = firstDirty
        while let one = previous, one.pointee.nextDirty != carrier { previous = one.pointee.nextDirty }
        previous?.pointee.nextDirty = carrier.pointee.nextDirty
    }

    /// Marks the connection as finished and queues the completion that makes the worker close it.
    mutating func finish(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        if carrier.pointee.phase == .over { return }
        carrier.pointee.phase = .over
        news.append(carrier.pointee.slot)
    }

    /// Queues the `connected` completion for a backend connection whose first SETTINGS frame has arrived.
    mutating func tell(of carrier: UnsafeMutablePointer<HTTP2Connection>) { news.append(carrier.pointee.slot) }

    mutating func popNews() -> ConnectionSlot? { news.popLast() }

    var hasWork: Bool { firstReady != nil || firstDirty != nil || !news.isEmpty }
}
