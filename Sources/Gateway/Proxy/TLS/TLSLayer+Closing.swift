import Posix
import TLS

extension TLSLayer where Base: ~Copyable {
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
