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
    private static var maxCiphertextRead: Int { ReceiveBufferLayout.capacity - (32 << 10) }
    /// The most plaintext that one receive on a TLS connection can yield. It allows for the requested ciphertext, any
    /// extra that the I/O engine had buffered or read ahead, a partial record, and plaintext that the
    /// worker put back.
    static var plaintextCapacity: Int { ReceiveBufferLayout.capacity + (96 << 10) }
    private static var plaintextBufferSize: Int {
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
    private var channelCount = 0
    let wire: SharedBIO
    private let recordCrypto = TLSRecordCryptoCache(capacity: 1024)
    var pool: BufferPool
    /// The buffer that receives decrypted data. The data starts after `ReceiveBufferLayout.headroom`.
    let plaintextBuffer: UnsafeMutableRawPointer
    /// The TLS connections that can complete a receive without an I/O event.
    private var ready: [ConnectionSlot] = []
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

    // MARK: - Completions

    mutating func wait(until deadline: Instant, now: Instant) throws(SystemError) {
        handshakeQueue.startTurn()
        try base.wait(until: ready.isEmpty && handshakeQueue.isEmpty ? deadline : .zero, now: now)
    }

    @inline(__always)
    mutating func next() -> IOCompletion? {
        if !ready.isEmpty, let completion = nextReady() { return completion }
        while let completion = base.next() {
            if channelCount == 0 { return completion }
            handshakeQueue.recordCompletion()
            if let translated = translate(completion) { return translated }
        }
        return handshakeQueue.isEmpty ? nil : startQueuedHandshakes()
    }

    /// Returns the next completion that a TLS slot can produce without I/O: buffered plaintext, an EOF or an error.
    private mutating func nextReady() -> IOCompletion? {
        while let slot = ready.popLast() {
            guard let channel = channels[Int(slot.index)] else { continue }
            channel.pointee.isQueued = false
            guard channel.pointee.wantsReceive else { continue }
            channel.pointee.wantsReceive = false
            if !channel.pointee.unread.isEmpty, !channel.pointee.wantsMore {
                let target = UnsafeMutableRawBufferPointer(start: plaintextBuffer, count: Self.plaintextBufferSize)
                let buffered = channel.pointee.unread.bytes
                let bytes = UnsafeMutableRawBufferPointer(
                    rebasing: target[ReceiveBufferLayout.headroom...].prefix(buffered.count))
                bytes.copyMemory(from: buffered)
                pool.release(&channel.pointee.unread)
                return .received(slot, bytes)
            }
            switch channel.pointee.state {
            case .peerClosed: return .receivedEOF(slot)
            case .failed: return .receiveFailed(slot, code: EPROTO)
            case .initial, .handshake, .open: receiveCiphertext(slot, channel)
            }
        }
        return nil
    }

    /// Applies TLS to a completion from the engine. Returns the completion to pass on to the worker, or nil if there is
    /// none yet.
    private mutating func translate(_ completion: IOCompletion) -> IOCompletion? {
        switch completion {
        case .received(let slot, let bytes):
            guard let channel = channels[Int(slot.index)] else { return completion }
            if channel.pointee.state == .initial {
                queueClientHello(slot, channel, UnsafeRawBufferPointer(bytes))
                return nil
            }
            return decrypt(slot, channel, UnsafeRawBufferPointer(bytes))
        case .receivedEOF(let slot), .receiveFailed(let slot, _):
            guard let channel = channels[Int(slot.index)] else { return completion }
            if channel.pointee.isBackend, channel.pointee.state == .handshake {
                return failConnect(.closed, slot, channel)
            }
            channel.pointee.wasTruncated = channel.pointee.state == .open
            if case .receivedEOF = completion, channel.pointee.wasTruncated, !channel.pointee.partialRecord.isEmpty {
                return refuseTruncatedRecord(slot, channel)
            }
            endReceiving(channel)
            // Many programs half-close without close_notify, and still expect a reply.
            if case .receivedEOF = completion, channel.pointee.isTunnel, channel.pointee.wasTruncated {
                channel.pointee.state = .peerClosed
            }
            return completion
        case .reset(let slot):
            guard let channel = channels[Int(slot.index)] else { return completion }
            // Backends and tunnels stay readable, so that data sent before the reset is delivered before the failure.
            let isTunnel = channel.pointee.isTunnel && !channel.pointee.isClientHandshakePending
            if !channel.pointee.isBackend, !isTunnel { endReceiving(channel) }
            return completion
        case .connected(let slot):
            guard let channel = channels[Int(slot.index)] else { return completion }
            return sendClientHello(slot, channel)
        case .closed(let slot):
            if let channel = channels[Int(slot.index)] { remove(slot, channel) }
            return completion
        case .accepted, .acceptFailed, .acceptFinished, .connectFailed, .peerClosed, .reuseFailed, .sent, .sendFailed,
            .spliced, .relayed, .detached, .streamOpened, .http2Finished, .woken:
            return completion
        }
    }

    private mutating func endReceiving(_ channel: UnsafeMutablePointer<TLSConnectionState>) {
        channel.pointee.wantsReceive = false
        if channel.pointee.isClientHandshakePending { handshakes.recordFailure(.aborted, from: channel.pointee.peer) }
        channel.pointee.state = .failed
    }

    // MARK: - Receiving

    @inline(__always)
    mutating func receive(_ slot: ConnectionSlot, limit: Int) {
        guard let channel = findChannel(slot) else { return base.receive(slot, limit: limit) }
        requestReceive(slot, channel, limit, more: false)
    }

    @inline(__always)
    mutating func receiveMore(_ slot: ConnectionSlot) {
        guard let channel = findChannel(slot) else { return base.receiveMore(slot) }
        requestReceive(slot, channel, ReceiveBufferLayout.headCapacity, more: true)
    }

    private mutating func requestReceive(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ limit: Int, more: Bool
    ) {
        channel.pointee.wantsReceive = true
        channel.pointee.wantsMore = more
        channel.pointee.receiveLimit = limit
        let hasBytes = !channel.pointee.unread.isEmpty && !more
        switch channel.pointee.state {
        case .initial, .handshake, .open:
            if hasBytes { enqueue(slot, channel) } else { receiveCiphertext(slot, channel) }
        case .peerClosed, .failed: enqueue(slot, channel)
        }
    }

    private mutating func enqueue(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>) {
        if channel.pointee.isQueued { return }
        channel.pointee.isQueued = true
        ready.append(slot)
    }

    mutating func receiveCiphertext(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>) {
        channel.pointee.wantsReceive = true
        base.receive(slot, limit: min(channel.pointee.receiveLimit, Self.maxCiphertextRead))
    }

    mutating func decrypt(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ bytes: UnsafeRawBufferPointer
    ) -> IOCompletion? {
        if channel.pointee.state == .open, channel.pointee.link == nil {
            return deliver(slot, channel, openRecords(slot, channel, bytes))
        }
        wire.clearOutput()
        wire.setInput(bytes)
        if channel.pointee.state != .open {
            if channel.pointee.isBackend { return continueBackendHandshake(slot, channel) }
            switch continueClientHandshake(slot, channel, bytes) {
            case .done: break
            case .needsInput:
                receiveCiphertext(slot, channel)
                return nil
            case .failed: return .receivedEOF(slot)
            }
        }
        guard let link = channel.pointee.link else {
            return deliver(slot, channel, openRecords(slot, channel, wire.remainingInput))
        }
        let count = readPlaintext(channel, link)
        // Decrypting input can make OpenSSL produce output that must be sent, such as alerts or a response to a
        // KeyUpdate.
        if !wire.output.isEmpty, !sendControlRecords(slot, channel) { channel.pointee.state = .failed }
        return deliver(slot, channel, count)
    }

    /// Decrypts the received bytes that were passed to OpenSSL's BIO (`wire`) into `plaintextBuffer`, and returns the
    /// plaintext length.
    mutating func readPlaintext(_ channel: UnsafeMutablePointer<TLSConnectionState>, _ link: SSLHandle) -> Int {
        let data = plaintextBuffer + ReceiveBufferLayout.headroom
        var total = 0
        reading: while total < Self.plaintextCapacity {
            let destination = UnsafeMutableRawBufferPointer(start: data + total, count: Self.plaintextCapacity - total)
            switch link.read(into: destination) {
            case .bytes(let count):
                total += count
                if wire.isInputConsumed, !link.hasPendingPlaintext { break reading }
            case .wantRead: break reading
            case .closed:
                channel.pointee.state = .peerClosed
                break reading
            case .failed:
                if channel.pointee.isBackend { channel.pointee.backendError = link.outboundFailure }
                channel.pointee.state = .failed
                break reading
            }
        }
        // Ciphertext that OpenSSL has not consumed would be lost silently, so treat it as a failure of the connection.
        if channel.pointee.state == .open, !wire.isInputConsumed { channel.pointee.state = .failed }
        return total
    }

    private mutating func deliver(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ total: Int
    ) -> IOCompletion? {
        if total > 0 || channel.pointee.reportsHandshake {
            channel.pointee.reportsHandshake = false
            channel.pointee.wantsReceive = false
            let buffered = Int(channel.pointee.unread.count)
            let start = plaintextBuffer + ReceiveBufferLayout.headroom - buffered
            if buffered > 0 {
                start.copyMemory(from: channel.pointee.unread.bytes.baseAddress!, byteCount: buffered)
                pool.release(&channel.pointee.unread)
            }
            return .received(slot, UnsafeMutableRawBufferPointer(start: start, count: buffered + total))
        }
        switch channel.pointee.state {
        case .initial, .handshake, .open:
            receiveCiphertext(slot, channel)
            return nil
        case .peerClosed:
            channel.pointee.wantsReceive = false
            return .receivedEOF(slot)
        case .failed:
            channel.pointee.wantsReceive = false
            return .receiveFailed(slot, code: EPROTO)
        }
    }

    @inline(__always)
    mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        guard let channel = findChannel(slot) else { return base.unread(slot, bytes) }
        precondition(channel.pointee.unread.isEmpty, "bytes can be put back only once per receive")
        if !bytes.isEmpty { channel.pointee.unread = pool.acquire(copying: bytes) }
    }

    // MARK: - Records of clients, which `TLSRecordState` protects in place of libssl

    /// Frees the OpenSSL connection of a client whose handshake is complete, if its keys are known.
    func takeOverRecords(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>) {
        guard let capture = channel.pointee.keyCapture else { return }
        let hasKeys = capture.takeOver(into: &channel.pointee.records, using: recordCrypto[Int(slot.index)])
        capture.free()
        channel.pointee.keyCapture = nil
        guard hasKeys else { return }
        channel.pointee.link?.free()
        channel.pointee.link = nil
    }

    /// Decrypts received bytes into `plaintextBuffer`, and returns the plaintext length. Only a record that spans
    /// receives is copied.
    private mutating func openRecords(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ bytes: UnsafeRawBufferPointer
    ) -> Int {
        let crypto = recordCrypto[Int(slot.index)]
        let output = UnsafeMutableRawBufferPointer(
            start: plaintextBuffer + ReceiveBufferLayout.headroom, count: Self.plaintextCapacity)
        var (rest, opened) = (bytes[...], TLSRecordState.Opened())
        while !channel.pointee.partialRecord.isEmpty, !rest.isEmpty, opened.end == nil {
            let piece = rest.prefix(TLSRecordState.missingBytes(after: channel.pointee.partialRecord.bytes))
            pool.append(UnsafeRawBufferPointer(rebasing: piece), to: &channel.pointee.partialRecord)
            rest = rest.dropFirst(piece.count)
            channel.pointee.records.open(channel.pointee.partialRecord.bytes, into: output, &opened, using: crypto)
            pool.removeFirst(opened.consumed, of: &channel.pointee.partialRecord)
        }
        channel.pointee.records.open(UnsafeRawBufferPointer(rebasing: rest), into: output, &opened, using: crypto)
        switch opened.end {
        case nil:
            rest = rest.dropFirst(opened.consumed)
            if !rest.isEmpty { pool.append(UnsafeRawBufferPointer(rebasing: rest), to: &channel.pointee.partialRecord) }
            if opened.asksToRenegotiate, !send(.noRenegotiation, slot, channel) { channel.pointee.state = .failed }
        case .closed: channel.pointee.state = .peerClosed
        case .aborted: channel.pointee.state = .failed
        case .refused(let alert):
            _ = send(alert, slot, channel)
            channel.pointee.state = .failed
        }
        return opened.plaintextCount
    }

    /// An EOF inside a record has lost data, so it must not look like the end of the client's input.
    private mutating func refuseTruncatedRecord(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    )
        -> IOCompletion
    {
        _ = send(.decodeError, slot, channel)
        channel.pointee.state = .failed
        channel.pointee.wantsReceive = false
        return .receiveFailed(slot, code: EPROTO)
    }

    func seal(_ alert: TLSAlert, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
        -> UnsafeRawBufferPointer?
    {
        let space = wire.outputSpace
        return channel.pointee.records.seal(alert, into: space, using: recordCrypto[Int(slot.index)])
            .map { UnsafeRawBufferPointer(rebasing: space[..<$0]) }
    }

    /// Sends the alert at once, because a reset that follows would discard a batched send.
    private mutating func send(
        _ alert: TLSAlert, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    ) -> Bool {
        guard !channel.pointee.hasSentCloseNotify, let record = seal(alert, slot, channel),
            sendControlRecords(record, slot, channel)
        else { return false }
        base.flushSends(slot)
        return true
    }

    // MARK: - Sending

    @inline(__always)
    mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome {
        guard let channel = findChannel(slot) else { return base.send(slot, bytes) }
        return encrypt(slot, channel, bytes)
    }

    private mutating func encrypt(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ bytes: UnsafeRawBufferPointer
    ) -> SendOutcome {
        switch channel.pointee.state {
        case .open, .peerClosed: break
        // Application data cannot be sent before the handshake is complete, so discard it.
        case .initial, .handshake: return .done
        case .failed: return .failed(code: EPROTO)
        }
        // Fail the send if it cannot be encrypted and queued. A peer that provokes TLS control messages without reading
        // them may have used up the I/O engine's send buffer.
        guard !channel.pointee.hasSentCloseNotify, base.hasRoomToSend(slot), let records = seal(bytes, slot, channel)
        else { return .failed(code: EPROTO) }
        channel.pointee.ciphertextBytesSent += UInt64(records.count)
        return base.send(slot, records)
    }

    @inline(__always)
    private func seal(
        _ bytes: UnsafeRawBufferPointer, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    ) -> UnsafeRawBufferPointer? {
        if let link = channel.pointee.link {
            wire.clearOutput()
            return link.write(bytes) ? wire.output : nil
        }
        let space = wire.outputSpace
        return channel.pointee.records.seal(bytes, into: space, using: recordCrypto[Int(slot.index)])
            .map { UnsafeRawBufferPointer(rebasing: space[..<$0]) }
    }

    /// Sends the records that OpenSSL generated itself, such as handshake messages and alerts. Returns false if the
    /// send fails or the peer has not read the earlier output.
    mutating func sendControlRecords(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
        -> Bool
    {
        defer { wire.clearOutput() }
        return sendControlRecords(wire.output, slot, channel)
    }

    mutating func sendControlRecords(
        _ records: UnsafeRawBufferPointer, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    ) -> Bool {
        base.flushSends(slot)
        guard base.unsentBytes(slot) == 0 else { return false }
        channel.pointee.ciphertextBytesSent += UInt64(records.count)
        switch base.send(slot, records) {
        case .done, .pending: return true
        case .failed: return false
        }
    }

    // MARK: - Closing

    /// Sends a close_notify alert if the connection is established, none was sent yet, and the engine can take more
    /// output.
    private mutating func sendCloseNotify(_ slot: ConnectionSlot) {
        guard let channel = findChannel(slot), channel.pointee.state == .open || channel.pointee.state == .peerClosed,
            !channel.pointee.hasSentCloseNotify, base.hasRoomToSend(slot)
        else { return }
        if let link = channel.pointee.link {
            wire.clearOutput()
            link.sendCloseNotify()
            if !wire.output.isEmpty { _ = base.send(slot, wire.output) }
        } else if let record = seal(.closeNotify, slot, channel) {
            _ = base.send(slot, record)
        }
        channel.pointee.hasSentCloseNotify = true
    }

    private mutating func recordUnfinishedHandshake(_ slot: ConnectionSlot) {
        guard let channel = findChannel(slot), channel.pointee.isClientHandshakePending else { return }
        handshakes.recordFailure(.timeout, from: channel.pointee.peer)
        channel.pointee.state = .failed
    }

    mutating func finishSending(_ slot: ConnectionSlot) {
        recordUnfinishedHandshake(slot)
        sendCloseNotify(slot)
        base.finishSending(slot)
    }

    mutating func close(_ slot: ConnectionSlot, _ mode: CloseMode) {
        recordUnfinishedHandshake(slot)
        switch mode {
        case .graceful: sendCloseNotify(slot)
        case .reset: break
        }
        base.close(slot, mode)
    }

    mutating func closeWhenSent(_ slot: ConnectionSlot) {
        recordUnfinishedHandshake(slot)
        sendCloseNotify(slot)
        base.closeWhenSent(slot)
    }
}
