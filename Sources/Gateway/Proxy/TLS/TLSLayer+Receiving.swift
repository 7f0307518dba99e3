import Glibc
import Model
import TLS

extension TLSLayer where Base: ~Copyable {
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
}
