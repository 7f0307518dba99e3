import Posix
import TLS

extension TLSLayer where Base: ~Copyable {
    enum HandshakeStep {
        case done, waits, failed
    }

    /// Buffers a client's first bytes and queues its handshake for the end of a turn.
    mutating func keepGreeting(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>, _ bytes: UnsafeRawBufferPointer
    ) {
        channel.pointee.preamble = pool.hold(copyOf: bytes)
        greetings.append(slot)
    }

    /// Starts as many queued client handshakes as this turn's budget allows.
    mutating func answerGreeting() -> EngineCompletion? {
        while let slot = greetings.next() {
            // The client may have disconnected while it was queued, and its slot may have been reused.
            guard let channel = channels[Int(slot.index)], channel.pointee.state == .silent,
                !channel.pointee.preamble.isEmpty
            else { continue }
            var greeting = channel.pointee.preamble
            channel.pointee.preamble = .none
            defer { pool.giveBack(&greeting) }
            if let completion = decrypt(slot, channel, greeting.bytes) { return completion }
        }
        return nil
    }

    /// Advances a client's handshake with received bytes. A failed handshake looks like a client EOF to the worker, and
    /// any pending output, usually an alert, has already been sent.
    mutating func shakeHands(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>, _ bytes: UnsafeRawBufferPointer
    ) -> HandshakeStep {
        if channel.pointee.state == .silent {
            if let fault = Self.obviousFault(bytes) { return refuse(fault, slot, channel) }
            guard case .serves(let server) = channel.pointee.role,
                let link = SSLHandle(serving: server.takeUnretainedValue(), on: wire)
            else { return refuse(.malformed, slot, channel) }
            channel.pointee.link = link
            channel.pointee.state = .handshake
        }
        guard channel.pointee.state == .handshake, let link = channel.pointee.link else { return .failed }
        let progress = link.shakeHands()
        let isSent = wire.output.isEmpty || sendControl(slot, channel)
        switch progress {
        case .failed(let fault): return refuse(fault, slot, channel)
        case .waits, .done:
            guard isSent else { return refuse(.aborted, slot, channel) }
            guard case .done = progress else { return .waits }
            if case .serves(let server) = channel.pointee.role, server.takeUnretainedValue().showedChallenge(to: link) {
                // An ACME tls-alpn-01 handshake is open to anyone, so no application data may follow it (RFC 8737
                // section 3).
                channel.pointee.state = .broken
                channel.pointee.wantsReceive = false
                return .failed
            }
            channel.pointee.state = .open
            handshakes.count(isResumed: link.isResumed)
            keepSubject(channel, link)
            return .done
        }
    }

    /// Detects input that is not TLS from its first byte. A handshake record has type 22 (RFC 8446 section 5.1),
    /// whereas an HTTP method starts with an uppercase letter.
    private static func obviousFault(_ bytes: UnsafeRawBufferPointer) -> InboundTLSFailure? {
        guard let first = bytes.first, first != 22 else { return nil }
        return UInt8(ascii: "A")...UInt8(ascii: "Z") ~= first ? .plainHTTP : .malformed
    }

    private mutating func refuse(
        _ fault: InboundTLSFailure, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<TLSChannel>
    ) -> HandshakeStep {
        handshakes.note(fault, from: channel.pointee.peer, channel.pointee.link?.explain(fault))
        channel.pointee.state = .broken
        channel.pointee.wantsReceive = false
        if fault == .plainHTTP {
            let text = Self.plainAnswer
            _ = base.send(slot, UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
        }
        return .failed
    }

    private static var plainAnswer: StaticString {
        """
        HTTP/1.1 400 Bad Request\r
        Content-Type: text/plain; charset=utf-8\r
        Connection: close\r
        Content-Length: 74\r
        \r
        400 Bad Request: this port speaks HTTPS; use https:// instead of http://.

        """
    }

    private mutating func keepSubject(_ channel: UnsafeMutablePointer<TLSChannel>, _ link: SSLHandle) {
        withUnsafeTemporaryAllocation(byteCount: SSLHandle.subjectBytes, alignment: 1) { buffer in
            let count = link.peerSubject(into: buffer)
            if count > 0 {
                channel.pointee.subject = pool.hold(copyOf: UnsafeRawBufferPointer(rebasing: buffer[..<count]))
            }
        }
    }

    /// Returns the subject of the client's verified certificate, or an empty buffer if there is none.
    func subject(_ slot: ConnectionSlot) -> UnsafeRawBufferPointer {
        guard let channel = secured(slot) else { return UnsafeRawBufferPointer(start: nil, count: 0) }
        return channel.pointee.subject.bytes
    }

    /// Returns the protocol that ALPN negotiated, if any.
    func applicationProtocol(_ slot: ConnectionSlot) -> ApplicationProtocol? { secured(slot)?.pointee.link?.applicationProtocol }

    /// Sends a close_notify alert if the connection is established, none was sent yet, and the engine can take more
    /// output.
    private mutating func sayEnd(_ slot: ConnectionSlot) {
        guard let channel = secured(slot), channel.pointee.state == .open || channel.pointee.state == .ended,
            !channel.pointee.hasSaidEnd, let link = channel.pointee.link, base.hasRoomToSend(slot)
        else { return }
        wire.clear()
        link.sayEnd()
        if !wire.output.isEmpty { _ = base.send(slot, wire.output) }
        channel.pointee.hasSaidEnd = true
    }

    private mutating func noteUnfinished(_ slot: ConnectionSlot) {
        guard let channel = secured(slot), channel.pointee.isClientUnfinished else { return }
        handshakes.note(.timeout, from: channel.pointee.peer)
        channel.pointee.state = .broken
    }

    // MARK: Closing

    mutating func finishSending(_ slot: ConnectionSlot) {
        noteUnfinished(slot)
        sayEnd(slot)
        base.finishSending(slot)
    }

    mutating func close(_ slot: ConnectionSlot, _ manner: CloseMode) {
        noteUnfinished(slot)
        switch manner {
        case .orderly: sayEnd(slot)
        case .reset: break
        }
        base.close(slot, manner)
    }

    mutating func closeWhenSent(_ slot: ConnectionSlot) {
        noteUnfinished(slot)
        sayEnd(slot)
        base.closeWhenSent(slot)
    }
}
