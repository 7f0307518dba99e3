import HTTP
import Model
import Posix
import Proxy

/// One end of an HTTP/2 connection that receives a fuzz target's input. A separate HPACK decoder validates its output.
struct HTTP2Endpoint: ~Copyable {
    /// The stream store is shared by all inputs, as it is by all connections of a worker. Allocating one per input
    /// would dominate the run time.
    nonisolated(unsafe) private static let sharedStore = {
        let store = UnsafeMutablePointer<HTTP2WorkerState>.allocate(capacity: 1)
        store.initialize(to: HTTP2WorkerState(capacity: 1, memory: WorkerMemoryLimits()))
        return store
    }()

    let store = sharedStore
    let connection: UnsafeMutablePointer<HTTP2Connection>
    private var decoder = HPACKDecoder()
    private var block: [UInt8] = []

    init(isFrontend: Bool) {
        connection = .allocate(capacity: 1)
        connection.initialize(
            to: HTTP2Connection(ConnectionSlot(0), isFrontend: isFrontend, maxHeadBytes: 4096, store: store))
        if isFrontend {
            HTTP2FrontendSession.start(
                connection, limits: HTTP2Limits(streamsPerConnection: 10), offersWebSockets: true)
        } else {
            HTTP2BackendSession.configure(connection, .standard)
            HTTP2BackendSession.start(connection)
            store.pointee.pool.removeFirst(ConnectionPreface.text.utf8CodeUnitCount, of: &connection.pointee.output)
        }
    }

    /// Feeds `input` in pieces whose size is derived from its first byte. Calls `onReady` for each stream that becomes
    /// ready.
    mutating func receive(_ input: UnsafeRawBufferPointer, _ onReady: (UnsafeMutablePointer<HTTP2Stream>) -> Void) {
        Input.withCopy(UnsafeRawBufferPointer(rebasing: input.dropFirst())) { copy in
            let step = max(1, Int(input[0]) * input.count / 256)
            for start in stride(from: 0, to: copy.count, by: step) {
                let end = min(start + step, copy.count)
                receive(piece: UnsafeRawBufferPointer(rebasing: copy[start..<end]), onReady)
            }
        }
    }

    mutating func receive(
        piece: UnsafeRawBufferPointer, _ onReady: (UnsafeMutablePointer<HTTP2Stream>) -> Void
    ) {
        guard connection.pointee.isActive else { return }
        do throws(HTTP2ErrorCode) { try HTTP2FrameReader(connection).read(piece) } catch {
            HTTP2FrameWriter.sendGoAway(connection.pointee.lastAcceptedStreamID, error, to: connection)
        }
        while let stream = store.pointee.popReady() { onReady(stream) }
        send()
        while let stream = store.pointee.popReady() { onReady(stream) }
        check(
            connection.pointee.openStreams >= 0 && connection.pointee.receiveWindow.size > 0,
            "a stream count or window is out of range")
    }

    private mutating func send() {
        while true {
            HTTP2FrameWriter.sendQueuedData(connection)
            if connection.pointee.output.isEmpty { break }
            checkFrames(connection.pointee.output.bytes)
            connection.pointee.flushedBytes += UInt64(connection.pointee.output.count)
            store.pointee.pool.release(&connection.pointee.output)
        }
        if connection.pointee.pendingError != nil { connection.pointee.isActive = false }
    }

    /// Checks that the output consists of complete frames with valid lengths, and that its field blocks can be
    /// decompressed.
    private mutating func checkFrames(_ output: UnsafeRawBufferPointer) {
        var position = 0
        while position < output.count {
            check(position + HTTP2FrameHeader.byteCount <= output.count, "a frame header is truncated")
            let head = HTTP2FrameHeader(UnsafeRawBufferPointer(rebasing: output[position...]))
            position += HTTP2FrameHeader.byteCount
            check(
                head.length <= min(HTTP2FrameHeader.maxPayloadSize, output.count - position),
                "a frame has an invalid length")
            let payload = output[position..<position + head.length]
            position += head.length
            if head.type == HTTP2FrameType.goAway.rawValue { connection.pointee.isActive = false }
            guard head.type == HTTP2FrameType.headers.rawValue || head.type == HTTP2FrameType.continuation.rawValue
            else {
                continue
            }
            block += payload
            if head.flags.contains(.endHeaders) { checkHeaderBlock() }
        }
    }

    private mutating func checkHeaderBlock() {
        let scratch = store.pointee.hpackScratch
        defer { block = [] }
        var position = 0
        decoder.startBlock()
        block.withUnsafeBytes { block in
            do throws(HTTP2ErrorCode) {
                while let field = try decoder.next(block, at: &position, scratch) {
                    check(field.isValid, "a field has invalid characters")
                }
            } catch { fatalError("a header block cannot be decompressed") }
            check(position == block.count, "a field is truncated")
        }
    }

    consuming func close() {
        while let stream = connection.pointee.firstStream { store.pointee.remove(stream) }
        store.pointee.removeFromDirtyList(connection)
        store.pointee.releaseBuffers(&connection.pointee)
        decoder.deallocate()
        connection.deallocate()
        while store.pointee.popChangedConnection() != nil {}
        check(
            store.pointee.popReady() == nil && store.pointee.popDirty() == nil,
            "a stream or connection is still queued after closing")
    }
}
