import Glibc
import Model
import TLS

/// The records of client connections, which `TLSRecordState` protects in place of libssl.
extension TLSLayer where Base: ~Copyable {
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
    mutating func openRecords(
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
    mutating func refuseTruncatedRecord(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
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
}
