import Glibc
import Posix
import TLS

/// TLS connections to backends, where the gateway is the TLS client.
extension TLSLayer where Base: ~Copyable {
    /// Sets up TLS on a backend connection whose connect has just started. `preamble` is sent in cleartext before the
    /// handshake. `connected` is reported after the handshake. If the handshake fails, `connectFailed` is reported and
    /// `backendTLSError` gives the reason.
    mutating func secure(
        _ slot: ConnectionSlot, dialling client: TLSClientContext, at address: SocketAddress, after preamble: UnsafeRawBufferPointer,
        resuming session: TLSClientSession?, offering protocols: ApplicationProtocol.Offer = .none
    ) {
        let link = SSLHandle(dialling: address.ip.description, as: client, on: wire, offering: protocols)
        if let session { link?.resume(session) }
        var channel = TLSChannel(dialling: client, peer: address, link: link)
        if !preamble.isEmpty { channel.preamble = pool.hold(copyOf: preamble) }
        insert(channel, slot)
    }

    /// Sends the preamble and the ClientHello once the TCP connection is established.
    mutating func greet(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>) -> EngineCompletion? {
        guard let link = channel.pointee.link else { return .connectFailed(slot, code: ENOMEM) }
        channel.pointee.state = .handshake
        guard sendPreamble(slot, channel) else { return giveUp(.closed, slot, channel) }
        wire.clear()
        wire.offer(UnsafeRawBufferPointer(start: nil, count: 0))
        guard case .waits = link.shakeHands() else { return giveUp(link.serverFault, slot, channel) }
        guard sendControl(slot, channel) else { return giveUp(.closed, slot, channel) }
        channel.pointee.receiveLimit = ScratchBuffer.headCapacity
        receiveOn(slot, channel)
        return nil
    }

    private mutating func sendPreamble(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>) -> Bool {
        if channel.pointee.preamble.isEmpty { return true }
        defer { pool.giveBack(&channel.pointee.preamble) }
        channel.pointee.sentWire += UInt64(channel.pointee.preamble.count)
        switch base.send(slot, channel.pointee.preamble.bytes) {
        case .done, .pending: return true
        case .failed: return false
        }
    }

    /// Advances a backend handshake with the received bytes that were just offered to `wire`.
    mutating func continueDialling(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>) -> EngineCompletion? {
        guard channel.pointee.state == .handshake, let link = channel.pointee.link else { return nil }
        let progress = link.shakeHands()
        switch progress {
        case .failed:
            let fault = link.serverFault
            // Send the pending alert, which tells the backend why the handshake failed.
            if !wire.output.isEmpty { _ = sendControl(slot, channel) }
            return giveUp(fault, slot, channel)
        case .waits, .done:
            guard wire.output.isEmpty || sendControl(slot, channel) else { return giveUp(.closed, slot, channel) }
            guard case .done = progress else {
                receiveOn(slot, channel)
                return nil
            }
            channel.pointee.state = .open
            channel.pointee.wantsReceive = false
            handshakes.countDialled(isResumed: link.isResumed)
            keepEarly(slot, channel, link)
            return .connected(slot)
        }
    }

    /// Decrypts any application data that arrived together with the end of the handshake and buffers it for the first
    /// receive.
    private mutating func keepEarly(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>, _ link: SSLHandle) {
        let count = readPlain(channel, link)
        if count > 0 {
            channel.pointee.unread = pool.hold(
                copyOf: UnsafeRawBufferPointer(start: plain + ScratchBuffer.headroom, count: count))
        }
        if !wire.output.isEmpty, !sendControl(slot, channel) { channel.pointee.state = .broken }
    }

    /// Records why the handshake with a backend failed and returns the `connectFailed` completion.
    mutating func giveUp(
        _ fault: OutboundTLSFailure, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>
    ) -> EngineCompletion? {
        channel.pointee.fault = fault
        channel.pointee.state = .broken
        channel.pointee.wantsReceive = false
        return .connectFailed(slot, code: EPROTO)
    }

    func isShakingHands(_ slot: ConnectionSlot) -> Bool { secured(slot)?.pointee.state == .handshake }

    /// Returns the reason why TLS with a backend failed, or nil if TLS did not cause the failure.
    func serverFault(_ slot: ConnectionSlot) -> OutboundTLSFailure? { secured(slot)?.pointee.fault }

    /// Returns whether the connection ended without close_notify, so that an attacker may have truncated the data (RFC
    /// 9112 section 9.8).
    func isCutOff(_ slot: ConnectionSlot) -> Bool { secured(slot)?.pointee.isCutOff ?? false }

    /// Returns a session that a later connection to the same backend can resume, or nil if there is none yet.
    func takeSession(_ slot: ConnectionSlot) -> TLSClientSession? {
        guard let channel = secured(slot) else { return nil }
        switch channel.pointee.state {
        case .open, .ended: return channel.pointee.link?.takeSession()
        case .silent, .handshake, .broken: return nil
        }
    }

    /// Returns the total number of bytes sent on the socket, given that `plaintextBytes` is the total that the worker
    /// has sent. The two differ only with TLS.
    @inline(__always)
    func wireBytes(_ slot: ConnectionSlot, of plain: UInt64) -> UInt64 { secured(slot)?.pointee.sentWire ?? plain }
}
