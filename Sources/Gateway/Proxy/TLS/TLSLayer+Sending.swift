import Glibc
import TLS

extension TLSLayer where Base: ~Copyable {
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
}
