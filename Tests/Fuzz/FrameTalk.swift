import Posix

/// One end of an HTTP/2 connection that receives a fuzz target's input. A separate HPACK decoder validates its output.
struct FrameTalk: ~Copyable {
    /// The stream store is shared by all inputs, as it is by all connections of a worker. Allocating one per input
    /// would dominate the run time.
    nonisolated(unsafe) private static let common = {
        let store = UnsafeMutablePointer<HTTP2StreamStore>.allocate(capacity: 1)
        store.initialize(to: HTTP2StreamStore(capacity: 1, memory: MemoryLimits()))
        return store
    }()

    let store = common
    let carrier: UnsafeMutablePointer<HTTP2Connection>
    private var decoder = HPACKDecoder()
    private var block: [UInt8] = []

    init(isServing: Bool) {
        carrier = .allocate(capacity: 1)
        carrier.initialize(to: HTTP2Connection(Slot(0), isServing: isServing, headBytes: 4096, store: store))
        if isServing {
            HTTP2FrontendSession.begin(carrier, streams: 10)
        } else {
            carrier.pointee.phase = .greeting
            HTTP2BackendSession.begin(carrier)
            store.pointee.pool.removeFirst(ConnectionPreface.text.utf8CodeUnitCount, of: &carrier.pointee.output)
        }
    }

    /// Feeds `input` in pieces whose size is derived from its first byte. Calls `take` for each stream that becomes
    /// ready.
    mutating func receive(_ input: UnsafeRawBufferPointer, _ take: (UnsafeMutablePointer<HTTP2Stream>) -> Void) {
        Input.withCopy(UnsafeRawBufferPointer(rebasing: input.dropFirst())) { copy in
            let step = max(1, Int(input[0]) * input.count / 256)
            for start in stride(from: 0, to: copy.count, by: step) {
                let end = min(start + step, copy.count)
                receive(piece: UnsafeRawBufferPointer(rebasing: copy[start..<end]), take)
            }
        }
    }

    mutating func receive(
        piece: UnsafeRawBufferPointer, _ take: (UnsafeMutablePointer<HTTP2Stream>) -> Void
    ) {
        guard carrier.pointee.isActive else { return }
        do throws(HTTP2ErrorCode) { try HTTP2FrameReader.read(piece, carrier) } catch {
            HTTP2FrameWriter.sendGoAway(carrier.pointee.lastAcceptedStreamID, error, to: carrier)
        }
        while let channel = store.pointee.popReady() { take(channel) }
        send()
        while let channel = store.pointee.popReady() { take(channel) }
        check(carrier.pointee.openStreams >= 0 && carrier.pointee.window.size > 0, "streams that were never open")
    }

    private mutating func send() {
        while true {
            HTTP2FrameWriter.sendQueuedData(carrier)
            if carrier.pointee.output.isEmpty { break }
            checkFrames(carrier.pointee.output.bytes)
            carrier.pointee.flushedBytes += UInt64(carrier.pointee.output.count)
            store.pointee.pool.giveBack(&carrier.pointee.output)
        }
        if carrier.pointee.fault != nil { carrier.pointee.isActive = false }
    }

    /// Checks that the output consists of complete frames with valid lengths, and that its field blocks can be
    /// decompressed.
    private mutating func checkFrames(_ output: UnsafeRawBufferPointer) {
        var position = 0
        while position < output.count {
            check(position + HTTP2FrameHeader.byteCount <= output.count, "a part of a frame's head")
            let head = HTTP2FrameHeader(UnsafeRawBufferPointer(rebasing: output[position...]))
            position += HTTP2FrameHeader.byteCount
            check(
                head.length <= min(HTTP2FrameHeader.maxPayloadSize, output.count - position),
                "a frame of a wrong length")
            let payload = output[position..<position + head.length]
            position += head.length
            if head.kind == HTTP2FrameType.goAway.rawValue { carrier.pointee.isActive = false }
            guard head.kind == HTTP2FrameType.headers.rawValue || head.kind == HTTP2FrameType.continuation.rawValue
            else {
                continue
            }
            block += payload
            if head.flags.contains(.endHeaders) { checkHead() }
        }
    }

    private mutating func checkHead() {
        let texts = store.pointee.texts
        defer { block = [] }
        var position = 0
        decoder.begin()
        block.withUnsafeBytes { block in
            do throws(HTTP2ErrorCode) {
                while let field = try decoder.next(block, at: &position, texts) {
                    check(field.isValid, "a field with characters that it may not have")
                }
            } catch { fatalError("a head that cannot be decompressed") }
            check(position == block.count, "a part of a field")
        }
    }

    consuming func end() {
        while let channel = carrier.pointee.firstStream { store.pointee.remove(channel) }
        store.pointee.unlink(carrier)
        store.pointee.forget(&carrier.pointee)
        decoder.deallocate()
        carrier.deallocate()
        while store.pointee.popChangedConnection() != nil {}
        check(store.pointee.popReady() == nil && store.pointee.popDirty() == nil, "something outlives its connection")
    }
}
