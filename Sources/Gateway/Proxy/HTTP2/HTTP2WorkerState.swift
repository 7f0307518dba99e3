import Glibc
import HTTP
import Model
import Posix

/// The tables, buffers and queues that all HTTP/2 connections and streams of one worker share.
package struct HTTP2WorkerState: ~Copyable {
    private static let maxSpareTranslators = 8
    private static let maxSpareStreams = 1024

    /// The worker's HTTP/2 streams, indexed by connection slot. The entry is nil for a slot that is not a stream.
    let streams: UnsafeMutablePointer<UnsafeMutablePointer<HTTP2Stream>?>
    let connections: UnsafeMutablePointer<UnsafeMutablePointer<HTTP2Connection>?>
    package var pool: BufferPool
    /// The buffer in which a stream's input is assembled for the worker. The data starts after
    /// `ReceiveBufferLayout.headroom`.
    let receiveBuffer: UnsafeMutableRawPointer
    static var receiveBufferSize: Int {
        ReceiveBufferLayout.headroom + ReceiveBufferLayout.capacity + HeadLimits.maximumBytes + (64 << 10)
            + ReceiveBufferLayout.tailroom
    }
    package let hpackScratch: UnsafeMutableRawPointer
    package var fields = HTTP2FieldList()
    var now = Instant.zero
    /// The amount by which the receive windows of all streams may still grow in this second.
    var windowGrowthLeft: Int
    let windowGrowthPerSecond: Int
    var turn: UInt64 = 1
    var random = SystemRandomNumberGenerator()
    /// The client's new HTTP/2 stream that was just reported to the worker as `streamOpened`, until the worker accepts
    /// or refuses it.
    var openingStream: UnsafeMutablePointer<HTTP2Stream>?

    private var firstReady: UnsafeMutablePointer<HTTP2Stream>?
    private var lastReady: UnsafeMutablePointer<HTTP2Stream>?
    private var firstDirty: UnsafeMutablePointer<HTTP2Connection>?
    /// The connections with a state change to report to the worker: connected, finished or closed.
    private var changedConnections: [ConnectionSlot] = []
    /// The connections that have a `SendReservation`.
    private var reservedConnections: [ConnectionSlot] = []
    private var spareTranslators: [UnsafeMutablePointer<HTTP2ToHTTP1Request>] = []
    private var spareStreams: [UnsafeMutablePointer<HTTP2Stream>] = []
    private var allocations = AllocationTracker()
    private var streamTable = HTTP2StreamTable()

    package init(capacity: Int, memory: WorkerMemoryLimits) {
        // `calloc` does not touch large zeroed allocations, so slots that are never used cost no physical memory.
        streams = calloc(capacity, MemoryLayout<UnsafeMutablePointer<HTTP2Stream>?>.stride)!
            .bindMemory(to: UnsafeMutablePointer<HTTP2Stream>?.self, capacity: capacity)
        connections = calloc(capacity, MemoryLayout<UnsafeMutablePointer<HTTP2Connection>?>.stride)!
            .bindMemory(to: UnsafeMutablePointer<HTTP2Connection>?.self, capacity: capacity)
        pool = BufferPool(memory)
        windowGrowthPerSecond = memory.windowGrowthBytes
        windowGrowthLeft = memory.windowGrowthBytes
        receiveBuffer = .allocate(byteCount: Self.receiveBufferSize, alignment: 64)
        hpackScratch = .allocate(byteCount: HPACKDecoder.scratchCapacity, alignment: 64)
    }

    deinit {
        Glibc.free(streams)
        Glibc.free(connections)
        receiveBuffer.deallocate()
        hpackScratch.deallocate()
        fields.deallocate()
        streamTable.deallocate()
        for translator in spareTranslators { Self.deallocate(translator) }
        for spare in spareStreams { spare.deallocate() }
    }

    var hasMemoryInUse: Bool { allocations.count > 0 || pool.bytesInUse > 0 }

    mutating func makeWebSocketKey() -> WebSocketKey { WebSocketKey(random.next(), random.next()) }

    // MARK: Request translators

    mutating func acquireTranslator(maxHeadBytes: Int) -> UnsafeMutablePointer<HTTP2ToHTTP1Request> {
        while let translator = spareTranslators.popLast() {
            if translator.pointee.maxHeadBytes == maxHeadBytes {
                allocations.recordAcquired(translator)
                return translator
            }
            Self.deallocate(translator)
        }
        let translator = UnsafeMutablePointer<HTTP2ToHTTP1Request>.allocate(capacity: 1)
        translator.initialize(to: HTTP2ToHTTP1Request(maxHeadBytes: maxHeadBytes))
        allocations.recordAcquired(translator)
        return translator
    }

    mutating func releaseTranslator(_ translator: UnsafeMutablePointer<HTTP2ToHTTP1Request>) {
        allocations.recordReleased(translator)
        if spareTranslators.count < Self.maxSpareTranslators {
            spareTranslators.append(translator)
        } else {
            Self.deallocate(translator)
        }
    }

    private static func deallocate(_ translator: UnsafeMutablePointer<HTTP2ToHTTP1Request>) {
        translator.pointee.deallocate()
        translator.deallocate()
    }

    package mutating func releaseBuffers(_ connection: inout HTTP2Connection) {
        pool.release(&connection.partialFrame)
        pool.release(&connection.partialField)
        pool.release(&connection.output)
        if let translator = connection.requestTranslator { releaseTranslator(translator) }
        connection.decoder.deallocate()
        connection.encoder.deallocate()
    }

    // MARK: Streams

    /// Creates a stream on the connection.
    ///
    /// - Parameter id: The stream ID, or 0 for a backend stream whose request has not been sent yet.
    package mutating func insert(_ id: Int32, on connection: UnsafeMutablePointer<HTTP2Connection>)
        -> UnsafeMutablePointer<
            HTTP2Stream
        >
    {
        let stream = spareStreams.popLast() ?? .allocate(capacity: 1)
        prefetch(whole: spareStreams.last)
        allocations.recordAcquired(stream)
        stream.initialize(to: HTTP2Stream(0, on: connection))
        stream.pointee.next = connection.pointee.firstStream
        connection.pointee.firstStream?.pointee.previous = stream
        connection.pointee.firstStream = stream
        if id != 0 { open(stream, as: id) }
        return stream
    }

    /// Assigns the stream its ID and registers it, so that incoming frames can find it.
    package mutating func open(_ stream: UnsafeMutablePointer<HTTP2Stream>, as id: Int32) {
        stream.pointee.id = id
        stream.pointee.connection.pointee.openStreams += 1
        stream.pointee.connection.pointee.recentStream = stream
        streamTable.insert(stream)
    }

    /// Returns the open stream with the given ID, or nil if that stream is closed or idle.
    @inline(__always)
    func findStream(_ id: Int32, on connection: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<
        HTTP2Stream
    >? {
        if let recent = connection.pointee.recentStream, recent.pointee.id == id { return recent }
        let stream = streamTable.find(id, on: connection)
        if stream != nil { connection.pointee.recentStream = stream }
        return stream
    }

    /// Closes the stream at the protocol level, so that no more frames are sent or accepted for it. The stream stays
    /// allocated for the worker.
    mutating func closeOnWire(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        if stream.pointee.flags.contains(.closedOnWire) { return }
        stream.pointee.flags.insert(.closedOnWire)
        if stream.pointee.id == 0 { return }
        let connection = stream.pointee.connection
        streamTable.remove(stream)
        removeFromSendQueue(stream)
        connection.pointee.openStreams -= 1
        if connection.pointee.recentStream == stream { connection.pointee.recentStream = nil }
        if connection.pointee.incomingHead.stream == stream { connection.pointee.incomingHead.stream = nil }
    }

    /// Frees an HTTP/2 stream and its buffers. The stream must not be in the queue of streams with events for the
    /// worker.
    package mutating func remove(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        allocations.recordReleased(stream)
        closeOnWire(stream)
        if let previous = stream.pointee.previous {
            previous.pointee.next = stream.pointee.next
        } else {
            stream.pointee.connection.pointee.firstStream = stream.pointee.next
        }
        stream.pointee.next?.pointee.previous = stream.pointee.previous
        let connection = stream.pointee.connection
        connection.pointee.spareWindow += stream.pointee.windowGrowth
        if connection.pointee.isClosed ? connection.pointee.firstStream == nil : connection.pointee.deferredEnd != nil {
            changedConnections.append(connection.pointee.slot)
        }
        pool.release(&stream.pointee.inputHead)
        pool.release(&stream.pointee.inputData)
        pool.release(&stream.pointee.unread)
        pool.release(&stream.pointee.output)
        pool.release(&stream.pointee.inputTrailer)
        pool.release(&stream.pointee.outputTrailer)
        if stream.pointee.slot != .none { streams[Int(stream.pointee.slot.index)] = nil }
        if spareStreams.count < Self.maxSpareStreams { spareStreams.append(stream) } else { stream.deallocate() }
    }

    // MARK: Queues

    /// Adds an HTTP/2 stream to the queue of streams that may have an I/O event to report to the worker.
    @inline(__always)
    mutating func markReady(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        if stream.pointee.flags.contains(.inReadyQueue) { return }
        stream.pointee.flags.insert(.inReadyQueue)
        stream.pointee.nextReady = nil
        if let lastReady { lastReady.pointee.nextReady = stream } else { firstReady = stream }
        lastReady = stream
    }

    @inline(__always)
    package mutating func popReady() -> UnsafeMutablePointer<HTTP2Stream>? {
        guard let stream = firstReady else { return nil }
        firstReady = stream.pointee.nextReady
        if firstReady == nil { lastReady = nil }
        stream.pointee.flags.remove(.inReadyQueue)
        return stream
    }

    package mutating func addToSendQueue(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        if stream.pointee.flags.contains(.inSendQueue) { return }
        let connection = stream.pointee.connection
        stream.pointee.flags.insert(.inSendQueue)
        stream.pointee.nextInSendQueue = nil
        stream.pointee.previousInSendQueue = connection.pointee.sendQueueTail
        if let last = connection.pointee.sendQueueTail {
            last.pointee.nextInSendQueue = stream
        } else {
            connection.pointee.sendQueueHead = stream
        }
        connection.pointee.sendQueueTail = stream
    }

    mutating func removeFromSendQueue(_ stream: UnsafeMutablePointer<HTTP2Stream>) {
        guard stream.pointee.flags.contains(.inSendQueue) else { return }
        let connection = stream.pointee.connection
        stream.pointee.flags.remove(.inSendQueue)
        let (previous, next) = (stream.pointee.previousInSendQueue, stream.pointee.nextInSendQueue)
        if let previous { previous.pointee.nextInSendQueue = next } else { connection.pointee.sendQueueHead = next }
        if let next { next.pointee.previousInSendQueue = previous } else { connection.pointee.sendQueueTail = previous }
    }

    /// Keeps the place of a stream whose buffered output has just been sent. Its next part takes one event loop
    /// iteration to request and one to receive.
    mutating func reserveSending(for stream: UnsafeMutablePointer<HTTP2Stream>) {
        let connection = stream.pointee.connection
        if connection.pointee.reservation == nil { reservedConnections.append(connection.pointee.slot) }
        connection.pointee.reservation = HTTP2Connection.SendReservation(
            streamID: stream.pointee.id, urgency: stream.pointee.priority.urgency, endTurn: turn + 2)
    }

    mutating func startTurn(at time: Instant) {
        now = time
        turn += 1
        for index in reservedConnections.indices.reversed() {
            if let connection = connections[Int(reservedConnections[index].index)] {
                if let reservation = connection.pointee.reservation, reservation.endTurn > turn { continue }
                connection.pointee.reservation = nil
                markDirty(connection)
            }
            reservedConnections.swapAt(index, reservedConnections.count - 1)
            reservedConnections.removeLast()
        }
    }

    /// Marks the HTTP/2 connection as having output to flush at the end of the event loop iteration.
    @inline(__always)
    mutating func markDirty(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        if connection.pointee.isDirty { return }
        connection.pointee.isDirty = true
        connection.pointee.nextDirty = firstDirty
        firstDirty = connection
    }

    @inline(__always)
    package mutating func popDirty() -> UnsafeMutablePointer<HTTP2Connection>? {
        guard let connection = firstDirty else { return nil }
        firstDirty = connection.pointee.nextDirty
        connection.pointee.isDirty = false
        return connection
    }

    package mutating func removeFromDirtyList(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        guard connection.pointee.isDirty else { return }
        if firstDirty == connection {
            firstDirty = connection.pointee.nextDirty
            return
        }
        var previous = firstDirty
        while let current = previous, current.pointee.nextDirty != connection { previous = current.pointee.nextDirty }
        previous?.pointee.nextDirty = connection.pointee.nextDirty
    }

    /// Marks the HTTP/2 connection as finished and queues the event that makes the worker close it.
    mutating func finish(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        if connection.pointee.phase == .finished { return }
        connection.pointee.phase = .finished
        changedConnections.append(connection.pointee.slot)
    }

    /// Queues the `connected` event for a backend connection whose first SETTINGS frame has arrived, so that the worker
    /// can start to open streams.
    mutating func didReceiveFirstSettings(of connection: UnsafeMutablePointer<HTTP2Connection>) {
        changedConnections.append(connection.pointee.slot)
    }

    package mutating func popChangedConnection() -> ConnectionSlot? { changedConnections.popLast() }

    var hasWork: Bool {
        firstReady != nil || firstDirty != nil || !changedConnections.isEmpty || !reservedConnections.isEmpty
    }
}
