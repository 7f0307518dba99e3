import Glibc
import Model
import Posix
import TLS

/// TLS connections to backends, where the gateway is the TLS client.
extension TLSLayer where Base: ~Copyable {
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
    mutating func sendClientHello(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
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
    mutating func continueBackendHandshake(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>)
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
    mutating func failConnect(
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
}
