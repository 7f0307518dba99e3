import Glibc
import Posix

/// The top layer of a worker's I/O stack. It adds HTTP/2 on top of `TLSLayer` for the connections that use it.
///
/// To the worker, a stream looks like an HTTP/1.1 connection with one request: it has a slot, and its messages are
/// received and sent as text. So a request takes the same path whatever its protocol. While there are no HTTP/2
/// connections, the layer costs one branch per call.
struct HTTP2Layer<Base: Engine & ~Copyable>: ~Copyable {
    var base: TLSLayer<Base>
    let store: UnsafeMutablePointer<HTTP2StreamStore>
    private let capacity: Int
    private let counters: UnsafeMutablePointer<WorkerCounters>
    private var pace = LogThrottle()
    /// The number of HTTP/2 connections, to both clients and backends.
    private(set) var carriers = 0
    /// The limits for a peer that does not read. Reading pauses above `maxBacklog` bytes of output, and the connection
    /// fails above `maxPendingAcks` unsent acknowledgements.
    private static var longestBacklog: Int { 64 << 10 }
    private static var mostReplies: Int { 1000 }

    init(
        capacity: Int, clients: Int, wake: Int32, memory: MemoryLimits, counters: UnsafeMutablePointer<WorkerCounters>
    ) throws(SystemError) {
        base = try TLSLayer(
            capacity: capacity, clients: clients, wake: wake, memory: memory, counters: counters)
        self.capacity = capacity
        self.counters = counters
        store = .allocate(capacity: 1)
        store.initialize(to: HTTP2StreamStore(capacity: capacity, memory: memory))
    }

    deinit {
        for index in 0..<capacity {
            guard carriers > 0, let carrier = store.pointee.carriers[index] else { continue }
            while let channel = carrier.pointee.firstStream { store.pointee.remove(channel) }
            deallocate(carrier)
        }
        store.deinitialize(count: 1)
        store.deallocate()
    }

    @inline(__always)
    func stream(_ slot: ConnectionSlot) -> UnsafeMutablePointer<HTTP2Stream>? {
        carriers == 0 ? nil : store.pointee.channels[Int(slot.index)]
    }

    @inline(__always)
    func carrier(_ slot: ConnectionSlot) -> UnsafeMutablePointer<HTTP2Connection>? {
        carriers == 0 ? nil : store.pointee.carriers[Int(slot.index)]
    }

    // MARK: Event loop

    mutating func wait(until deadline: Instant, now: Instant) throws(SystemError) {
        guard carriers > 0 else { return try base.wait(until: deadline, now: now) }
        // Timers run after the last completion and may have produced output, so flush before blocking.
        _ = flush()
        let deadline = store.pointee.hasWork ? Instant.zero : deadline
        try base.wait(until: deadline, now: now)
        store.pointee.now = .now()
        store.pointee.turn += 1
    }

    mutating func tidy() {
        base.tidy()
        store.pointee.pool.tidy()
    }

    @inline(__always)
    mutating func next() -> EngineCompletion? { carriers == 0 ? base.next() : nextOfAll() }

    private mutating func nextOfAll() -> EngineCompletion? {
        while true {
            while let channel = store.pointee.popReady() {
                if let completion = tell(channel) { return completion }
            }
            while let slot = store.pointee.popNews() {
                guard let carrier = carrier(slot) else { continue }
                if carrier.pointee.isClosed {
                    if forget(carrier) { return .closed(slot) }
                } else if carrier.pointee.phase == .over {
                    return .finished(slot)
                } else if carrier.pointee.phase == .greeted {
                    carrier.pointee.phase = .open
                    return .connected(slot)
                }
            }
            if let completion = base.next() {
                if let translated = translate(completion) { return translated }
            } else if !flush() {
                return nil
            }
        }
    }

    /// Processes a completion from the layer below if it concerns an HTTP/2 connection. Returns the completion to pass
    /// on to the worker, or nil if it was consumed.
    private mutating func translate(_ completion: EngineCompletion) -> EngineCompletion? {
        switch completion {
        case .received(let slot, let bytes):
            guard let carrier = carrier(slot), carrier.pointee.isSpeaking else { return completion }
            read(UnsafeRawBufferPointer(bytes), on: carrier)
            return nil
        case .receivedEnd(let slot), .receiveFailed(let slot, _), .reset(let slot), .sendFailed(let slot, _):
            if let carrier = carrier(slot) { lose(carrier) }
            return completion
        case .sent(let slot):
            if let carrier = carrier(slot) { pump(carrier) }
            return completion
        case .closed(let slot):
            guard let carrier = carrier(slot) else { return completion }
            carrier.pointee.isClosed = true
            return forget(carrier) ? completion : nil
        case .connected(let slot):
            guard let carrier = carrier(slot) else { return completion }
            return greet(carrier)
        case .accepted, .acceptFailed, .acceptFinished, .connectFailed, .ended, .notResumed, .spliced,
            .detached, .woken, .opened, .finished:
            return completion
        }
    }

    // MARK: HTTP/2 connections

    /// Switches a client connection to HTTP/2. `bytes` are the first bytes received on it, starting with the connection
    /// preface.
    mutating func carry(
        _ slot: ConnectionSlot, from bytes: UnsafeRawBufferPointer, streams: Int, headBytes: Int, now: Instant
    ) {
        store.pointee.now = now
        let carrier = UnsafeMutablePointer<HTTP2Connection>.allocate(capacity: 1)
        carrier.initialize(to: HTTP2Connection(slot, isServing: true, headBytes: headBytes, store: store))
        HTTP2FrontendSession.begin(carrier, streams: streams)
        insert(carrier)
        read(bytes, on: carrier)
    }

    mutating func insert(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        store.pointee.carriers[Int(carrier.pointee.slot.index)] = carrier
        carriers += 1
        if carrier.pointee.isServing { counters.pointee.http2Connections.change(by: 1) }
    }

    mutating func read(_ bytes: UnsafeRawBufferPointer, on carrier: UnsafeMutablePointer<HTTP2Connection>) {
        do throws(HTTP2ErrorCode) {
            try HTTP2FrameReader.read(bytes, carrier)
            if carrier.pointee.repliesHeld > Self.mostReplies, base.unsentBytes(carrier.pointee.slot) > 0 {
                carrier.pointee.excess = carrier.pointee.flood.mostAsked
                throw .enhanceYourCalm
            }
        } catch { return fail(carrier, error) }
        store.pointee.markDirty(carrier)
        // Backpressure: stop reading while the peer leaves more than `maxBacklog` bytes of output unread.
        carrier.pointee.isHeldUp =
            carrier.pointee.output.count > Self.longestBacklog && base.unsentBytes(carrier.pointee.slot) > 0
        // Use a small limit after a small read, because an engine can keep one receive armed for all small messages.
        let limit = bytes.count < ScratchBuffer.headCapacity / 2 ? ScratchBuffer.headCapacity : ScratchBuffer.capacity
        if !carrier.pointee.isHeldUp { base.receive(carrier.pointee.slot, limit: limit) }
    }

    /// Handles a connection error: sends GOAWAY if the socket is not blocked, aborts all streams and has the worker
    /// close the connection.
    mutating func fail(_ carrier: UnsafeMutablePointer<HTTP2Connection>, _ reason: HTTP2ErrorCode) {
        if let excess = carrier.pointee.excess { report(excess, carrier.pointee.slot) }
        carrier.pointee.fault = nil
        if base.unsentBytes(carrier.pointee.slot) == 0 {
            HTTP2FrameWriter.sayFarewell(carrier.pointee.lastTaken, reason, to: carrier)
            _ = base.send(carrier.pointee.slot, carrier.pointee.output.bytes)
        }
        lose(carrier)
        store.pointee.finish(carrier)
    }

    private mutating func report(_ excess: FloodKind, _ slot: ConnectionSlot) {
        counters.pointee.floods[excess].pointee.increase()
        guard let others = pace.next(at: store.pointee.now) else { return }
        let peer = Socket.peerAddress(of: base.descriptor(slot)).map { " from \($0)" } ?? ""
        Log.info("proxy: closed an HTTP/2 connection\(peer): too many \(excess.explanation)\(others)")
    }

    /// Aborts all streams of the connection, discards its unsent output and stops processing frames.
    mutating func lose(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        if !carrier.pointee.isServing { HTTP2BackendSession.noteUnsent(carrier) }
        var next = carrier.pointee.firstStream
        while let channel = next {
            next = channel.pointee.next
            store.pointee.leave(channel)
            channel.pointee.flags.insert(channel.pointee.flags.contains(.closing) ? .closed : .lost)
            store.pointee.enqueue(channel)
        }
        carrier.pointee.isSpeaking = false
        store.pointee.pool.giveBack(&carrier.pointee.output)
    }

    /// Sends a GOAWAY unless the connection has already finished, and aborts its streams. From then on, the worker
    /// handles the connection's raw bytes.
    mutating func sayEnd(_ slot: ConnectionSlot) {
        guard let carrier = carrier(slot), carrier.pointee.isSpeaking else { return }
        if carrier.pointee.phase != .over {
            HTTP2FrameWriter.sayFarewell(carrier.pointee.lastTaken, .none, to: carrier)
            pump(carrier)
        }
        carrier.pointee.phase = .over
        lose(carrier)
    }

    /// Frees a closed connection once its last stream has been freed. Returns false if the connection cannot be freed
    /// yet.
    mutating func forget(_ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        guard carrier.pointee.isClosed else { return false }
        if carrier.pointee.firstStream != nil {
            lose(carrier)
            return false
        }
        drop(carrier)
        return true
    }

    mutating func drop(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        if carrier.pointee.isServing { counters.pointee.http2Connections.change(by: -1) }
        store.pointee.unlink(carrier)
        store.pointee.carriers[Int(carrier.pointee.slot.index)] = nil
        deallocate(carrier)
        carriers -= 1
    }

    private func deallocate(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        store.pointee.forget(&carrier.pointee)
        carrier.deallocate()
    }
}
