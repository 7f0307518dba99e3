import Posix

/// The state transitions that end HTTP/2 streams on both client and backend connections, and the related flood and
/// flow-control accounting.
enum HTTP2StreamLifecycle {
    static func sentEnd(of channel: UnsafeMutablePointer<HTTP2Stream>) {
        channel.pointee.flags.insert(.endSent)
        if channel.pointee.flags.contains(.inputEnded) { return end(channel, .none) }
        guard channel.pointee.carrier.pointee.isServing,
            !channel.pointee.form.isTunnel || channel.pointee.flags.contains(.closing)
        else { return }
        // The response is complete, so tell the client to stop sending its request with RST_STREAM and NO_ERROR (RFC
        // 9113 section 8.1).
        abort(channel, .none)
    }

    /// Updates the stream after all its buffered data has been put into frames without ending the stream.
    static func sentAll(of channel: UnsafeMutablePointer<HTTP2Stream>) {
        // The worker closed the stream in the middle of a message. Reset it, so that the peer does not mistake the body
        // for complete.
        if channel.pointee.flags.contains(.closing) { abort(channel, .internalError) }
    }

    /// Updates the stream after the peer has sent END_STREAM. A body that is shorter than its Content-Length resets the
    /// stream.
    static func heardEnd(of channel: UnsafeMutablePointer<HTTP2Stream>) {
        let carrier = channel.pointee.carrier
        if let rest = channel.pointee.restLength, rest > 0 { return refuse(channel) }
        channel.pointee.flags.insert(.inputEnded)
        if carrier.pointee.isServing {
            openConnection(channel)
            if channel.pointee.canReceive { carrier.pointee.store.pointee.enqueue(channel) }
        } else if channel.pointee.flags.contains(.wantsReceive) {
            carrier.pointee.store.pointee.enqueue(channel)
        }
        if channel.pointee.flags.contains(.endSent) { end(channel, .none) }
    }

    /// Resets a stream on which the peer has violated the protocol. This counts towards the flood limit, because a
    /// client could otherwise cancel unlimited requests by provoking resets.
    static func refuse(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode = .protocolError) {
        note(.malformed, channel.pointee.carrier)
        abort(channel, reason)
    }

    /// Sends RST_STREAM and closes the stream. The stream is reported as lost unless the worker had finished with it.
    private static func abort(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode) {
        HTTP2FrameWriter.write(
            .reset, on: channel.pointee.id, UInt64(reason.rawValue), bytes: 4, to: channel.pointee.carrier)
        end(channel, reason)
    }

    /// Closes a stream that both sides have ended or that was reset, and queues any completion that the worker needs.
    static func end(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode) {
        let store = channel.pointee.carrier.pointee.store
        store.pointee.leave(channel)
        if !channel.pointee.carrier.pointee.isServing { return HTTP2BackendSession.ended(channel, reason) }
        if channel.pointee.flags.contains(.closing) {
            channel.pointee.flags.insert(.closed)
        } else if !channel.pointee.flags.contains(.outputEnded) || channel.pointee.outputCount > 0 {
            channel.pointee.flags.insert(.lost)
        } else if channel.pointee.form.isTunnel, !channel.pointee.flags.contains(.inputEnded) {
            // The worker is still waiting for the client to end its half of the tunnel.
            channel.pointee.flags.insert(.lost)
        } else {
            return
        }
        store.pointee.enqueue(channel)
    }

    /// Counts one event towards the client's flood limit. Returns false, and fails the connection, if the limit is
    /// exceeded.
    @discardableResult
    static func note(_ kind: FloodKind, _ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        // Backends belong to the operator, so flood limits do not apply to them.
        guard carrier.pointee.isServing else { return true }
        if carrier.pointee.flood.note(kind, at: carrier.pointee.store.pointee.now) { return true }
        carrier.pointee.excess = kind
        carrier.pointee.fault = .enhanceYourCalm
        return false
    }

    // MARK: Flow control

    /// Credits consumed or discarded data to the stream and connection windows, and sends WINDOW_UPDATE frames when
    /// they are due.
    static func use(_ count: Int, of channel: UnsafeMutablePointer<HTTP2Stream>) {
        let carrier = channel.pointee.carrier
        useConnection(count, carrier)
        guard channel.pointee.flags.isDisjoint(with: [.inputEnded, .gone]) else { return }
        HTTP2FrameWriter.open(by: channel.pointee.window.use(count), channel.pointee.id, carrier)
    }

    static func useConnection(_ count: Int, _ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        HTTP2FrameWriter.open(by: carrier.pointee.window.use(count, isShared: true), 0, carrier)
    }

    /// Credits the connection window once a stream's entire input has been delivered. The worker may hold that data for
    /// a long time without asking for more, and the other streams need the window.
    static func openConnection(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        guard channel.pointee.flags.contains(.inputEnded), channel.pointee.data.isEmpty, channel.pointee.taken > 0,
            channel.pointee.carrier.pointee.isSpeaking
        else { return }
        useConnection(channel.pointee.taken, channel.pointee.carrier)
        channel.pointee.taken = 0
    }
}
