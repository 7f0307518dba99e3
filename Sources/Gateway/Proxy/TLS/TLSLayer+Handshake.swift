import Posix
import TLS

extension TLSLayer where Base: ~Copyable {
    enum HandshakeStep {
        case done, needsInput, failed
    }

    /// Buffers a client's first bytes and queues its TLS handshake for the end of an event loop iteration, so that
    /// handshakes do not starve established connections.
    mutating func queueClientHello(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSConnectionState>, _ bytes: UnsafeRawBufferPointer
    ) {
        channel.pointee.preamble = pool.acquire(copying: bytes)
        handshakeQueue.append(slot)
    }

    /// Starts as many queued TLS handshakes with clients as the budget of this event loop iteration allows.
    mutating func startQueuedHandshakes() -> IOCompletion? {
        while let slot = handshakeQueue.next() {
            // The client may have disconnected while its TLS handshake was queued, and its connection slot may have
            // been reused.
            guard let channel = channels[Int(slot.index)], channel.pointee.state == .initial,
                !channel.pointee.preamble.isEmpty
            else { continue }
            var clientHello = channel.pointee.preamble
            channel.pointee.preamble = .none
            defer { pool.release(&clientHello) }
            if let completion = decrypt(slot, channel, clientHello.bytes) { return completion }
        }
        return nil
    }

    /// Advances a client's handshake with received bytes. A failed handshake looks like a client EOF to the worker, and
    /// any pending output, usually an alert, has already been sent.
    mutating func continueClientHandshake(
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
            storeSubject(channel, link)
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
        if error == .plainHTTP {
            let text = Self.plainHTTPResponse
            _ = base.send(slot, UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
        }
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

    private mutating func storeSubject(_ channel: UnsafeMutablePointer<TLSConnectionState>, _ link: SSLHandle) {
        withUnsafeTemporaryAllocation(byteCount: SSLHandle.maxSubjectBytes, alignment: 1) { buffer in
            let count = link.peerSubject(into: buffer)
            if count > 0 {
                channel.pointee.subject = pool.acquire(copying: UnsafeRawBufferPointer(rebasing: buffer[..<count]))
            }
        }
    }

    /// Returns the subject of the client's verified certificate, or an empty buffer if there is none.
    func subject(_ slot: ConnectionSlot) -> UnsafeRawBufferPointer {
        guard let channel = findChannel(slot) else { return UnsafeRawBufferPointer(start: nil, count: 0) }
        return channel.pointee.subject.bytes
    }

    /// Returns the protocol that ALPN negotiated, if any.
    func applicationProtocol(_ slot: ConnectionSlot) -> ApplicationProtocol? {
        findChannel(slot)?.pointee.applicationProtocol
    }
}
