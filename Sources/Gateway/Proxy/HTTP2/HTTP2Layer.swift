import Glibc
import HTTP
import Model
import Posix

/// The top layer of a worker's I/O stack. It adds HTTP/2 on top of `TLSLayer` for the connections that use it.
///
/// To the worker, a stream looks like an HTTP/1.1 connection with one request: it has its own connection slot, and its
/// messages are received and sent as text. So a request takes the same path whatever its protocol. While there are no
/// HTTP/2 connections, the layer costs one branch per call.
struct HTTP2Layer<Base: Engine & ~Copyable>: ~Copyable {
    var base: TLSLayer<Base>
    let store: UnsafeMutablePointer<HTTP2WorkerState>
    private let capacity: Int
    private let counters: UnsafeMutablePointer<WorkerCounters>
    private var logThrottle = LogThrottle()
    /// The number of HTTP/2 connections, to both clients and backends.
    private(set) var connectionCount = 0
    /// The limits for a peer that does not read. Reading pauses above `maxBacklog` bytes of output, and the connection
    /// fails above `maxPendingAcks` unsent acknowledgements.
    private static var maxBacklog: Int { 64 << 10 }
    private static var maxPendingAcks: Int { 1000 }

    init(
        capacity: Int, clients: Int, wake: Int32, memory: WorkerMemoryLimits,
        counters: UnsafeMutablePointer<WorkerCounters>
    ) throws(SystemError) {
        base = try TLSLayer(
            capacity: capacity, clients: clients, wake: wake, memory: memory, counters: counters)
        self.capacity = capacity
        self.counters = counters
        store = .allocate(capacity: 1)
        store.initialize(to: HTTP2WorkerState(capacity: capacity, memory: memory))
    }

    deinit {
        for index in 0..<capacity {
            guard connectionCount > 0, let connection = store.pointee.connections[index] else { continue }
            while let stream = connection.pointee.firstStream { store.pointee.remove(stream) }
            deallocate(connection)
        }
        store.deinitialize(count: 1)
        store.deallocate()
    }

    @inline(__always)
    func findStream(_ slot: ConnectionSlot) -> UnsafeMutablePointer<HTTP2Stream>? {
        connectionCount == 0 ? nil : store.pointee.streams[Int(slot.index)]
    }

    @inline(__always)
    func findConnection(_ slot: ConnectionSlot) -> UnsafeMutablePointer<HTTP2Connection>? {
        connectionCount == 0 ? nil : store.pointee.connections[Int(slot.index)]
    }

    // MARK: Event loop

    mutating func wait(until deadline: Instant, now: Instant) throws(SystemError) {
        guard connectionCount > 0 else { return try base.wait(until: deadline, now: now) }
        // Timers run after the I/O events of an event loop iteration and may have queued HTTP/2 frames, so flush before
        // blocking.
        _ = flushDirtyConnections()
        let deadline = store.pointee.hasWork ? Instant.zero : deadline
        try base.wait(until: deadline, now: now)
        store.pointee.startTurn(at: .now())
    }

    mutating func trim() {
        base.trim()
        store.pointee.pool.trim()
        store.pointee.windowGrowthLeft = store.pointee.windowGrowthPerSecond
    }

    @inline(__always)
    mutating func next() -> IOCompletion? { connectionCount == 0 ? base.next() : nextWithStreams() }

    private mutating func nextWithStreams() -> IOCompletion? {
        while true {
            while let stream = store.pointee.popReady() {
                if let completion = nextCompletion(stream) { return completion }
            }
            while let slot = store.pointee.popChangedConnection() {
                guard let connection = findConnection(slot) else { continue }
                if connection.pointee.isClosed {
                    if freeIfClosed(connection) { return .closed(slot) }
                } else if connection.pointee.phase == .finished || connection.pointee.deferredEnd != nil {
                    if let end = connection.pointee.endAfterUploads(
                        connection.pointee.deferredEnd ?? .http2Finished(slot))
                    {
                        return end
                    }
                } else if connection.pointee.phase == .settingsReceived {
                    connection.pointee.phase = .open
                    return .connected(slot)
                }
            }
            if let completion = base.next() {
                if let translated = translate(completion) { return translated }
            } else if !flushDirtyConnections() {
                return nil
            }
        }
    }

    /// Processes an I/O event from the TLS layer below if it concerns an HTTP/2 connection. Returns the event to pass
    /// on to the worker, or nil if it was consumed.
    private mutating func translate(_ completion: IOCompletion) -> IOCompletion? {
        switch completion {
        case .received(let slot, let bytes):
            guard let connection = findConnection(slot), connection.pointee.isActive else { return completion }
            read(UnsafeRawBufferPointer(bytes), on: connection)
            return nil
        case .receivedEOF(let slot), .receiveFailed(let slot, _), .reset(let slot), .sendFailed(let slot, _):
            guard let connection = findConnection(slot) else { return completion }
            abortStreams(connection, sparingUploads: true)
            return connection.pointee.endAfterUploads(completion)
        case .sent(let slot):
            if let connection = findConnection(slot) { flushConnection(connection) }
            return completion
        case .closed(let slot):
            guard let connection = findConnection(slot) else { return completion }
            connection.pointee.isClosed = true
            return freeIfClosed(connection) ? completion : nil
        case .connected(let slot):
            guard let connection = findConnection(slot) else { return completion }
            return sendPreface(connection)
        case .accepted, .acceptFailed, .acceptFinished, .connectFailed, .peerClosed, .reuseFailed, .spliced, .relayed,
            .detached, .woken, .streamOpened, .http2Finished:
            return completion
        }
    }

    // MARK: HTTP/2 connections

    /// Switches a client connection to HTTP/2. `bytes` are the first bytes received on it, starting with the connection
    /// preface.
    mutating func startHTTP2(
        _ slot: ConnectionSlot, from bytes: UnsafeRawBufferPointer, limits: HTTP2Limits, maxHeadBytes: Int,
        offersWebSockets: Bool, now: Instant
    ) {
        store.pointee.now = now
        let connection = UnsafeMutablePointer<HTTP2Connection>.allocate(capacity: 1)
        connection.initialize(to: HTTP2Connection(slot, isFrontend: true, maxHeadBytes: maxHeadBytes, store: store))
        HTTP2FrontendSession.start(connection, limits: limits, offersWebSockets: offersWebSockets)
        insert(connection)
        read(bytes, on: connection)
    }

    mutating func insert(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        store.pointee.connections[Int(connection.pointee.slot.index)] = connection
        connectionCount += 1
        if connection.pointee.isFrontend { counters.pointee.http2Connections.change(by: 1) }
    }

    mutating func read(_ bytes: UnsafeRawBufferPointer, on connection: UnsafeMutablePointer<HTTP2Connection>) {
        do throws(HTTP2ErrorCode) {
            try HTTP2FrameReader(connection).read(bytes)
            if connection.pointee.pendingAcks > Self.maxPendingAcks, base.unsentBytes(connection.pointee.slot) > 0 {
                connection.pointee.floodKind = connection.pointee.floodGuard.dominantAckedKind
                throw .enhanceYourCalm
            }
        } catch { return failConnection(connection, error) }
        store.pointee.markDirty(connection)
        // Backpressure: stop reading while the socket is blocked and more than `maxBacklog` bytes of frames are waiting
        // for the peer.
        connection.pointee.isReadPaused =
            connection.pointee.output.count > Self.maxBacklog && base.unsentBytes(connection.pointee.slot) > 0
        // After a small read, ask for a small one again, because the I/O engine can serve all small reads with one
        // receive operation that stays armed.
        let limit =
            bytes.count < ReceiveBufferLayout.headCapacity / 2
            ? ReceiveBufferLayout.headCapacity : ReceiveBufferLayout.capacity
        if !connection.pointee.isReadPaused { base.receive(connection.pointee.slot, limit: limit) }
    }

    /// Handles a connection error: sends GOAWAY if the socket is not blocked, aborts all streams and has the worker
    /// close the connection.
    mutating func failConnection(_ connection: UnsafeMutablePointer<HTTP2Connection>, _ reason: HTTP2ErrorCode) {
        if let floodKind = connection.pointee.floodKind { reportFlood(floodKind, connection.pointee.slot) }
        connection.pointee.pendingError = nil
        if base.unsentBytes(connection.pointee.slot) == 0 {
            HTTP2FrameWriter.sendGoAway(connection.pointee.lastAcceptedStreamID, reason, to: connection)
            _ = base.send(connection.pointee.slot, connection.pointee.output.bytes)
        }
        abortStreams(connection)
        store.pointee.finish(connection)
    }

    private mutating func reportFlood(_ floodKind: HTTP2FloodKind, _ slot: ConnectionSlot) {
        counters.pointee.floods[floodKind].pointee.increase()
        guard let suppressed = logThrottle.next(at: store.pointee.now) else { return }
        let peer = Socket.peerAddress(of: base.base.descriptor(slot)).map { " from \($0)" } ?? ""
        Log.info("proxy: closed an HTTP/2 connection\(peer): too many \(floodKind.explanation)\(suppressed)")
    }

    /// Aborts all streams of the connection, discards its unsent output and stops processing frames.
    mutating func abortStreams(_ connection: UnsafeMutablePointer<HTTP2Connection>, sparingUploads: Bool = false) {
        if !connection.pointee.isFrontend { HTTP2BackendSession.markUnsentRequests(connection) }
        var next = connection.pointee.firstStream
        while let stream = next {
            next = stream.pointee.next
            if sparingUploads, connection.pointee.isFrontend, stream.pointee.isFinishingUpload { continue }
            store.pointee.closeOnWire(stream)
            stream.pointee.flags.insert(stream.pointee.flags.contains(.closing) ? .closedPending : .lost)
            store.pointee.markReady(stream)
        }
        connection.pointee.isActive = false
        store.pointee.pool.release(&connection.pointee.output)
    }

    /// Ends HTTP/2 on a connection that is about to close: sends a GOAWAY unless the connection has already finished,
    /// and aborts its streams. Later input reaches the worker as raw bytes.
    mutating func endHTTP2(_ slot: ConnectionSlot) {
        guard let connection = findConnection(slot), connection.pointee.isActive else { return }
        if connection.pointee.phase != .finished {
            HTTP2FrameWriter.sendGoAway(connection.pointee.lastAcceptedStreamID, .noError, to: connection)
            flushConnection(connection)
        }
        connection.pointee.phase = .finished
        abortStreams(connection)
    }

    /// Frees an HTTP/2 connection and returns true if its socket is closed and it has no streams left. If the socket is
    /// closed but streams remain, it aborts them and returns false.
    private mutating func freeIfClosed(_ connection: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        guard connection.pointee.isClosed else { return false }
        if connection.pointee.firstStream != nil {
            abortStreams(connection)
            return false
        }
        remove(connection)
        return true
    }

    mutating func remove(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        if connection.pointee.isFrontend { counters.pointee.http2Connections.change(by: -1) }
        store.pointee.removeFromDirtyList(connection)
        store.pointee.connections[Int(connection.pointee.slot.index)] = nil
        deallocate(connection)
        connectionCount -= 1
    }

    private func deallocate(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        store.pointee.releaseBuffers(&connection.pointee)
        connection.deallocate()
    }

    // MARK: - Streams of clients

    // The streams of a connection share one link, so a stream that waits for the others is not slow.

    /// Returns how many bytes the stream's connection has delivered since the last call. The result is 0 if the client has
    /// stopped reading this stream in particular.
    func takeConnectionSendProgress(_ slot: ConnectionSlot) -> Int {
        guard let stream = findStream(slot) else { return 0 }
        let backlog = base.unsentBytes(stream.pointee.connection.pointee.slot)
        let inKernel = Socket.unacknowledgedBytes(descriptor(slot))
        let sent = Int(stream.pointee.connection.pointee.flushedBytes) - backlog - inKernel
        defer { stream.pointee.connectionSentAtCheck = sent }
        let isWindowOpen = stream.pointee.sendWindow >= stream.pointee.connection.pointee.minUsableWindow
        return isWindowOpen || backlog > 0 ? sent - stream.pointee.connectionSentAtCheck : 0
    }

    /// Returns how many body bytes the stream's connection has received since the last call.
    func takeConnectionReceiveProgress(_ slot: ConnectionSlot) -> Int {
        guard let stream = findStream(slot) else { return 0 }
        let received = stream.pointee.connection.pointee.receivedDataBytes
        defer { stream.pointee.connectionReceivedAtCheck = received }
        return received &- stream.pointee.connectionReceivedAtCheck
    }

    /// Resets a stream with CANCEL, which a gRPC client reports as CANCELLED. The worker must close the stream next.
    mutating func cancelStream(_ slot: ConnectionSlot) {
        if let stream = findStream(slot) { reset(stream, .cancel) }
    }

    /// Resets a stream so that its client repeats the request over HTTP/1.1. The worker must close the stream next.
    mutating func requireHTTP1(_ slot: ConnectionSlot) {
        if let stream = findStream(slot) { reset(stream, .http11Required) }
    }

    func webSocketKey(_ slot: ConnectionSlot) -> WebSocketKey? { findStream(slot)?.pointee.webSocketKey }
}
