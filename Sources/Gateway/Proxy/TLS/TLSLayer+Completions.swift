import Glibc
import Model
import Posix
import TLS

extension TLSLayer where Base: ~Copyable {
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
}
