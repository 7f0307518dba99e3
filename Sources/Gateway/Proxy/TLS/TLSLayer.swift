import Glibc
import HTTP
import Model
import Posix
import TLS
import VirtualIPConnections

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
    private static var plaintextCapacity: Int { ReceiveBufferLayout.capacity + (96 << 10) }
    private static var plaintextBufferSize: Int {
        ReceiveBufferLayout.headroom + plaintextCapacity + ReceiveBufferLayout.tailroom
    }
    /// The size of the encryption buffer. It holds the largest possible send plus the largest head.
    private static var ciphertextCapacity: Int {
        TLSRecordState.maxSealedSize(of: plaintextBufferSize + HeadLimits.maximumBytes)
    }

    var base: Base
    /// The TLS channels, indexed by slot. The entry is nil for a plain connection.
    private let channels: UnsafeMutablePointer<UnsafeMutablePointer<TLSConnectionState>?>
    private let capacity: Int
    private var channelCount = 0
    private let wire: SharedBIO
    private let recordCrypto = TLSRecordCryptoCache(capacity: 1024)
    private var pool: BufferPool
    /// The buffer that receives decrypted data. The data starts after `ReceiveBufferLayout.headroom`.
    private let plaintextBuffer: UnsafeMutableRawPointer
    /// The TLS connections that can complete a receive without an I/O event.
    private var ready: [ConnectionSlot] = []
    private var handshakeQueue = TLSHandshakeQueue()
    private var queueDelay: QueueDelayPolicy = QueueDelayPolicy()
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
            channel.pointee.identity.base?.deallocate()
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

    private mutating func insert(_ newChannel: TLSConnectionState, _ slot: ConnectionSlot) {
        let channel = UnsafeMutablePointer<TLSConnectionState>.allocate(capacity: 1)
        channel.initialize(to: newChannel)
        channels[Int(slot.index)] = channel
        channelCount += 1
    }

    private mutating func remove(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>) {
        pool.release(&channel.pointee.unread)
        pool.release(&channel.pointee.identity)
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
            handshakeQueue.recordReceived(bytes: bytes.count)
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

    private mutating func receiveCiphertext(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
    {
        channel.pointee.wantsReceive = true
        base.receive(slot, limit: min(channel.pointee.receiveLimit, Self.maxCiphertextRead))
    }

    private mutating func decrypt(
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
    private mutating func readPlaintext(_ channel: UnsafeMutablePointer<TLSConnectionState>, _ link: SSLHandle) -> Int {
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
    private func takeOverRecords(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>) {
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

    private func seal(_ alert: TLSAlert, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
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
    private mutating func sendControlRecords(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    )
        -> Bool
    {
        defer { wire.clearOutput() }
        return sendControlRecords(wire.output, slot, channel)
    }

    private mutating func sendControlRecords(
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

    // MARK: - Handshake

    enum HandshakeStep {
        case done, needsInput, failed
    }

    /// Buffers a client's first bytes and queues its TLS handshake for the end of an event loop iteration, so that
    /// handshakes do not starve established connections.
    private mutating func queueClientHello(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ bytes: UnsafeRawBufferPointer
    ) {
        channel.pointee.preamble = pool.acquire(copying: bytes)
        handshakeQueue.append(slot)
    }

    /// Starts as many queued TLS handshakes with clients as the budget of this event loop iteration allows.
    private mutating func startQueuedHandshakes() -> IOCompletion? {
        while let slot = handshakeQueue.next() {
            // The client may have disconnected while its TLS handshake was queued, and its connection slot may have
            // been reused.
            guard let channel = channels[Int(slot.index)], channel.pointee.state == .initial,
                !channel.pointee.preamble.isEmpty
            else { continue }
            if shedsHandshake(slot, channel) {
                handshakeQueue.recordSkipped()
                endReceiving(channel)
                return .receiveFailed(slot, code: ECONNABORTED)
            }
            var clientHello = channel.pointee.preamble
            channel.pointee.preamble = .none
            defer { pool.release(&clientHello) }
            if let completion = decrypt(slot, channel, clientHello.bytes) { return completion }
        }
        return nil
    }

    private mutating func shedsHandshake(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
        -> Bool
    {
        guard Self.errorFromFirstByte(channel.pointee.preamble.bytes) == nil else { return false }
        switch queueDelay.judge(socket: base.descriptor(slot), at: .now()) {
        case .serve: return false
        case .abandoned: return true
        case .refuse:
            handshakes.recordRefusal()
            return true
        }
    }

    /// Advances a client's handshake with received bytes. A failed handshake looks like a client EOF to the worker, and
    /// any pending output, usually an alert, has already been sent.
    private mutating func continueClientHandshake(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ bytes: UnsafeRawBufferPointer
    ) -> HandshakeStep {
        if channel.pointee.state == .initial {
            if let error = Self.errorFromFirstByte(bytes) { return failHandshake(error, slot, channel) }
            guard case .server(let server) = channel.pointee.role,
                let link = SSLHandle(serving: server.takeUnretainedValue(), on: wire)
            else { return failHandshake(.malformed, slot, channel) }
            channel.pointee.link = link
            if server.takeUnretainedValue().recordLayer == .gwnode {
                channel.pointee.keyCapture = TLSKeyCapture(watching: link)
            }
            channel.pointee.state = .handshake
        }
        guard channel.pointee.state == .handshake, let link = channel.pointee.link else { return .failed }
        let progress = link.continueHandshake()
        channel.pointee.keyCapture?.observe(output: wire.output)
        let isSent = wire.output.isEmpty || sendControlRecords(slot, channel)
        switch progress {
        case .failed(let error):
            // A send that is batched with the close is held back for the FIN, and lost if unread input causes a reset.
            base.flushSends(slot)
            return failHandshake(error, slot, channel)
        case .wantRead, .done:
            guard isSent else { return failHandshake(.aborted, slot, channel) }
            guard case .done = progress else { return .needsInput }
            if case .server(let server) = channel.pointee.role,
                server.takeUnretainedValue().presentedChallenge(on: link)
            {
                // An ACME tls-alpn-01 handshake is open to anyone, so no application data may follow it (RFC 8737
                // section 3).
                channel.pointee.state = .failed
                channel.pointee.wantsReceive = false
                return .failed
            }
            channel.pointee.state = .open
            handshakes.recordClientHandshake(isResumed: link.isResumed)
            storeIdentity(channel, link)
            channel.pointee.applicationProtocol = link.applicationProtocol
            takeOverRecords(slot, channel)
            return .done
        }
    }

    /// Detects input that is not TLS from its first byte. A handshake record has type 22 (RFC 8446 section 5.1),
    /// whereas an HTTP method starts with an uppercase letter.
    private static func errorFromFirstByte(_ bytes: UnsafeRawBufferPointer) -> InboundTLSFailure? {
        guard let first = bytes.first, first != 22 else { return nil }
        return UInt8(ascii: "A")...UInt8(ascii: "Z") ~= first ? .plainHTTP : .malformed
    }

    private mutating func failHandshake(
        _ error: InboundTLSFailure, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    ) -> HandshakeStep {
        handshakes.recordFailure(error, from: channel.pointee.peer, channel.pointee.link?.explain(error))
        channel.pointee.state = .failed
        channel.pointee.wantsReceive = false
        if error == .plainHTTP { _ = base.send(slot, Self.plainHTTPResponse.buffer) }
        return .failed
    }

    private static var plainHTTPResponse: StaticString {
        """
        HTTP/1.1 400 Bad Request\r
        Content-Type: text/plain; charset=utf-8\r
        Connection: close\r
        Content-Length: 74\r
        \r
        400 Bad Request: this port speaks HTTPS; use https:// instead of http://.

        """
    }

    private mutating func storeIdentity(_ channel: UnsafeMutablePointer<TLSConnectionState>, _ link: SSLHandle) {
        guard case .server(let server) = channel.pointee.role else { return }
        let isWhole = server._withUnsafeGuaranteedRef { $0.keepsClientCertificates }
        link.peerIdentity(withCertificates: isWhole).withUnsafeBytes { pool.append($0, to: &channel.pointee.identity) }
        channel.pointee.admission = TLSAdmission(
            ClientIdentity(channel.pointee.identity.bytes), serverName: link.serverName,
            under: server.takeUnretainedValue().clientPolicy)
    }

    func identity(_ slot: ConnectionSlot) -> ClientIdentity {
        findChannel(slot).map { ClientIdentity($0.pointee.identityInForce) } ?? .none
    }

    /// Returns the protocol that ALPN negotiated, if any.
    func applicationProtocol(_ slot: ConnectionSlot) -> ApplicationProtocol? {
        findChannel(slot)?.pointee.applicationProtocol
    }

    // MARK: - Connections to backends, where the gateway is the TLS client

    /// Sets up TLS on a backend connection whose connect has just started. `preamble` is sent in cleartext before the
    /// handshake. `connected` is reported after the handshake. If the handshake fails, `connectFailed` is reported and
    /// `backendTLSError` gives the reason.
    mutating func startTLS(
        _ slot: ConnectionSlot, asClient client: TLSClientContext, at address: CompiledBackendAddress,
        after preamble: UnsafeRawBufferPointer,
        resuming session: TLSClientSession?, offering protocols: ApplicationProtocol.Offer = .none
    ) {
        // The client for a Unix socket always has a server name, so it needs no IP address to verify.
        let peer = address.socketAddress ?? SocketAddress(ip: IPAddress(v4: 0), port: 0)
        let link = SSLHandle(connectingTo: peer.ip.description, as: client, on: wire, offering: protocols)
        if let session { link?.resume(session) }
        var channel = TLSConnectionState(asClient: client, peer: peer, link: link)
        if !preamble.isEmpty { channel.preamble = pool.acquire(copying: preamble) }
        insert(channel, slot)
    }

    /// Sends any cleartext preamble, such as a PROXY header, and then the ClientHello, once the TCP connection to the
    /// backend is established.
    private mutating func sendClientHello(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
        -> IOCompletion?
    {
        guard let link = channel.pointee.link else { return .connectFailed(slot, code: ENOMEM) }
        channel.pointee.state = .handshake
        guard sendPreamble(slot, channel) else { return failConnect(.closed, slot, channel) }
        wire.clearOutput()
        wire.setInput(UnsafeRawBufferPointer(start: nil, count: 0))
        guard case .wantRead = link.continueHandshake() else { return failConnect(link.outboundFailure, slot, channel) }
        guard sendControlRecords(slot, channel) else { return failConnect(.closed, slot, channel) }
        channel.pointee.receiveLimit = ReceiveBufferLayout.headCapacity
        receiveCiphertext(slot, channel)
        return nil
    }

    private mutating func sendPreamble(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
        -> Bool
    {
        if channel.pointee.preamble.isEmpty { return true }
        defer { pool.release(&channel.pointee.preamble) }
        channel.pointee.ciphertextBytesSent += UInt64(channel.pointee.preamble.count)
        switch base.send(slot, channel.pointee.preamble.bytes) {
        case .done, .pending: return true
        case .failed: return false
        }
    }

    /// Advances the TLS handshake with a backend, using the received bytes that the caller has just passed to OpenSSL's
    /// BIO (`wire`).
    private mutating func continueBackendHandshake(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    )
        -> IOCompletion?
    {
        guard channel.pointee.state == .handshake, let link = channel.pointee.link else { return nil }
        let progress = link.continueHandshake()
        switch progress {
        case .failed:
            let error = link.outboundFailure
            // Send the pending alert, which tells the backend why the handshake failed.
            if !wire.output.isEmpty { _ = sendControlRecords(slot, channel) }
            return failConnect(error, slot, channel)
        case .wantRead, .done:
            guard wire.output.isEmpty || sendControlRecords(slot, channel) else {
                return failConnect(.closed, slot, channel)
            }
            guard case .done = progress else {
                receiveCiphertext(slot, channel)
                return nil
            }
            channel.pointee.state = .open
            channel.pointee.wantsReceive = false
            channel.pointee.applicationProtocol = link.applicationProtocol
            handshakes.recordBackendHandshake(isResumed: link.isResumed)
            bufferEarlyPlaintext(slot, channel, link)
            return .connected(slot)
        }
    }

    /// Decrypts any application data that arrived together with the end of the handshake and buffers it for the first
    /// receive.
    private mutating func bufferEarlyPlaintext(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ link: SSLHandle
    ) {
        let count = readPlaintext(channel, link)
        if count > 0 {
            channel.pointee.unread = pool.acquire(
                copying: UnsafeRawBufferPointer(start: plaintextBuffer + ReceiveBufferLayout.headroom, count: count))
        }
        if !wire.output.isEmpty, !sendControlRecords(slot, channel) { channel.pointee.state = .failed }
    }

    /// Records why the handshake with a backend failed and returns the `connectFailed` completion.
    private mutating func failConnect(
        _ error: OutboundTLSFailure, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>
    ) -> IOCompletion? {
        channel.pointee.backendError = error
        channel.pointee.state = .failed
        channel.pointee.wantsReceive = false
        return .connectFailed(slot, code: EPROTO)
    }

    func isHandshaking(_ slot: ConnectionSlot) -> Bool { findChannel(slot)?.pointee.state == .handshake }

    /// Returns the reason why TLS with a backend failed, or nil if TLS did not cause the failure.
    func backendTLSError(_ slot: ConnectionSlot) -> OutboundTLSFailure? { findChannel(slot)?.pointee.backendError }

    /// Ends the connection without close_notify, so that the peer can tell that the data may be incomplete.
    func omitCloseNotify(_ slot: ConnectionSlot) { findChannel(slot)?.pointee.hasSentCloseNotify = true }

    /// Returns whether the connection ended without close_notify, so that an attacker may have truncated the data (RFC
    /// 9112 section 9.8).
    func wasTruncated(_ slot: ConnectionSlot) -> Bool { findChannel(slot)?.pointee.wasTruncated ?? false }

    /// Lets the backend receive more data after it has half-closed without close_notify.
    func markTunnel(_ slot: ConnectionSlot) { findChannel(slot)?.pointee.isTunnel = true }

    /// Returns a TLS session that a later connection to the same backend can resume, or nil if there is none yet.
    func takeSession(_ slot: ConnectionSlot) -> TLSClientSession? {
        guard let channel = findChannel(slot) else { return nil }
        switch channel.pointee.state {
        case .open, .peerClosed: return channel.pointee.link?.takeSession()
        case .initial, .handshake, .failed: return nil
        }
    }

    /// Returns the total number of bytes sent on the socket, given that `plaintextBytes` is the total that the worker
    /// has sent. The two differ only with TLS.
    @inline(__always)
    func wireBytes(_ slot: ConnectionSlot, of plaintextBytes: UInt64) -> UInt64 {
        findChannel(slot)?.pointee.ciphertextBytesSent ?? plaintextBytes
    }

    // MARK: - Export and import of a client's TLS state

    // None of this seals a record.

    /// Returns whether the connection is established without libssl, and has not failed.
    func canExportTLS(_ slot: ConnectionSlot) -> Bool {
        guard let channel = findChannel(slot) else { return false }
        return channel.pointee.records.hasKeys && channel.pointee.identity.bytes.count <= SSLHandle.maxIdentityBytes
            && (channel.pointee.state == .open || channel.pointee.state == .peerClosed)
    }

    /// Returns the only copy of the state, and discards TLS on the slot. No receive may be in flight. Input that the
    /// engine holds is ciphertext that follows `partialRecord`.
    private mutating func exportTLS(_ slot: ConnectionSlot) -> ExportedTLSConnection? {
        guard canExportTLS(slot), let channel = findChannel(slot) else { return nil }
        defer { remove(slot, channel) }
        var connection = ExportedTLSConnection(
            records: channel.pointee.records, partialRecord: Array(channel.pointee.partialRecord.bytes),
            unread: Array(channel.pointee.unread.bytes), identity: Array(channel.pointee.identityInForce),
            applicationProtocol: channel.pointee.applicationProtocol,
            isPeerClosed: channel.pointee.state == .peerClosed, hasSentCloseNotify: channel.pointee.hasSentCloseNotify)
        if let admission = channel.pointee.admission, admission.policy?.coversAllHosts == false {
            connection.serverName = admission.serverName
            connection.hasServedOtherHosts = admission.hasServedOtherHosts
        }
        return connection
    }

    /// Continues an exported connection on a slot that was just adopted, in place of `startTLS`. The caller then wipes
    /// its copy. Returns false if this machine leaves records to libssl, if no export can have produced the value,
    /// or if the listener does not admit the client.
    private mutating func adoptTLS(
        _ slot: ConnectionSlot, _ connection: ExportedTLSConnection, with server: TLSServerContext, peer: SocketAddress
    ) -> Bool {
        guard server.recordLayer == .gwnode, connection.records.hasKeys,
            connection.partialRecord.withUnsafeBytes(connection.records.isPartialRecord),
            connection.unread.count <= Self.plaintextCapacity, connection.identity.count <= SSLHandle.maxIdentityBytes
        else { return false }
        let admission: TLSAdmission = connection.identity.withUnsafeBytes { identity in
            TLSAdmission(
                ClientIdentity(identity), serverName: connection.serverName,
                hasServedOtherHosts: connection.hasServedOtherHosts, under: server.clientPolicy)
        }
        guard admission.isAdmitted else { return false }
        startTLS(slot, with: server, peer: peer)
        let channel = channels[Int(slot.index)]!
        channel.pointee.admission = admission
        channel.pointee.state = connection.isPeerClosed ? .peerClosed : .open
        channel.pointee.hasSentCloseNotify = connection.hasSentCloseNotify
        channel.pointee.reportsHandshake = false
        channel.pointee.records = connection.records
        channel.pointee.applicationProtocol = connection.applicationProtocol
        connection.partialRecord.withUnsafeBytes { pool.append($0, to: &channel.pointee.partialRecord) }
        connection.unread.withUnsafeBytes { pool.append($0, to: &channel.pointee.unread) }
        connection.identity.withUnsafeBytes { pool.append($0, to: &channel.pointee.identity) }
        return true
    }

    /// Erases the keys without an alert. The slot is then a plain one, on which nothing may be sent.
    private mutating func discardTLS(_ slot: ConnectionSlot) {
        if let channel = findChannel(slot) { remove(slot, channel) }
    }

    // MARK: - Detaching and continuing connections

    /// Whether a client's handshake waits for this worker, which must not count against the client.
    func isHandshakeQueued(_ slot: ConnectionSlot) -> Bool {
        guard let channel = findChannel(slot) else { return false }
        return channel.pointee.state == .initial && !channel.pointee.preamble.isEmpty
    }

    func isAwaitingHandshake(_ slot: ConnectionSlot) -> Bool {
        guard let state = findChannel(slot)?.pointee.state else { return false }
        return state == .initial || state == .handshake
    }

    /// Completes the pending receive at the end of the handshake, even if no data comes with it.
    func reportHandshake(_ slot: ConnectionSlot) { findChannel(slot)?.pointee.reportsHandshake = true }

    /// Detaches the socket from the engine. With TLS, `canExportTLS` must hold.
    mutating func detach(_ slot: ConnectionSlot) {
        findChannel(slot)?.pointee.wantsReceive = false
        base.detach(slot)
    }

    mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket {
        var socket = base.takeDetached(slot)
        guard findChannel(slot) != nil else { return socket }
        socket.tls = erasingStack {
            var connection = exportTLS(slot)
            discardTLS(slot)
            return connection?.takeSession(unsent: socket.unsent)
        }
        socket.unsent = []
        if socket.tls == nil { socket.hasFailed = true }
        return socket
    }

    /// Continues a session on a slot that was just adopted. If this fails, the slot must be reset.
    mutating func continueTLS(
        _ slot: ConnectionSlot, _ session: MigratedTLSSession, with server: TLSServerContext, peer: SocketAddress
    ) -> Bool {
        let isAdopted = erasingStack {
            guard var connection = ExportedTLSConnection(taking: session) else { return false }
            defer { connection.records.wipe() }
            return adoptTLS(slot, connection, with: server, peer: peer)
        }
        guard isAdopted else { return false }
        if session.unsent.isEmpty { return true }
        switch session.unsent.withUnsafeBytes({ base.send(slot, $0) }) {
        case .done, .pending: return true
        case .failed: return false
        }
    }

    // MARK: - Operations with little or no TLS handling

    /// Starts a splice, or returns false if either connection uses TLS, whose data must pass through user space.
    @inline(__always)
    mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        guard findChannel(source) == nil, findChannel(target) == nil else { return false }
        return base.splice(source, to: target, count: count)
    }

    mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot) {
        guard findChannel(source) == nil, findChannel(target) == nil else {
            return receive(source, limit: ReceiveBufferLayout.capacity)
        }
        base.relay(source, to: target)
    }

    @inline(__always)
    mutating func flushSends(_ slot: ConnectionSlot) { base.flushSends(slot) }

    @inline(__always)
    func unsentBytes(_ slot: ConnectionSlot) -> Int { base.unsentBytes(slot) }

    @inline(__always)
    func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        guard let channel = findChannel(slot) else { return base.mayHaveInput(slot) }
        return !channel.pointee.unread.isEmpty || !channel.pointee.preamble.isEmpty || base.mayHaveInput(slot)
    }
}
