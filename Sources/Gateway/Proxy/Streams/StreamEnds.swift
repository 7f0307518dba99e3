import Posix

/// How streams end at either end of a connection, and what is counted of those who end them.
enum StreamEnds {
    /// The frame that ends this side is on its way.
    static func sentEnd(of channel: UnsafeMutablePointer<StreamChannel>) {
        channel.pointee.flags.insert(.endSent)
        if channel.pointee.flags.contains(.inputEnded) { return end(channel, .none) }
        guard channel.pointee.carrier.pointee.isServing,
            !channel.pointee.form.isTunnel || channel.pointee.flags.contains(.closing)
        else { return }
        // The answer is complete, and the rest of the request is of no use (RFC 9113 section 8.1).
        abort(channel, .none)
    }

    /// All bytes that there were are on their way, and no end.
    static func sentAll(of channel: UnsafeMutablePointer<StreamChannel>) {
        // What was left out is not to be taken for an end.
        if channel.pointee.flags.contains(.closing) { abort(channel, .internalError) }
    }

    /// The peer has sent all that it has to send.
    static func heardEnd(of channel: UnsafeMutablePointer<StreamChannel>) {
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

    /// The peer has broken a rule on one stream. That counts, or it could cancel requests without end by making this side reset them.
    static func refuse(_ channel: UnsafeMutablePointer<StreamChannel>, _ reason: StreamError = .protocolError) {
        note(.malformed, channel.pointee.carrier)
        abort(channel, reason)
    }

    /// Has nothing more sent or received on a stream, which is told as lost unless its worker was done with it.
    private static func abort(_ channel: UnsafeMutablePointer<StreamChannel>, _ reason: StreamError) {
        FrameWriter.write(
            .reset, on: channel.pointee.id, UInt64(reason.rawValue), bytes: 4, to: channel.pointee.carrier)
        end(channel, reason)
    }

    /// The stream is closed by both sides, or by one for both.
    static func end(_ channel: UnsafeMutablePointer<StreamChannel>, _ reason: StreamError) {
        let store = channel.pointee.carrier.pointee.store
        store.pointee.leave(channel)
        if !channel.pointee.carrier.pointee.isServing { return DiallingSession.ended(channel, reason) }
        if channel.pointee.flags.contains(.closing) {
            channel.pointee.flags.insert(.closed)
        } else if !channel.pointee.flags.contains(.outputEnded) || channel.pointee.outputCount > 0 {
            channel.pointee.flags.insert(.lost)
        } else if channel.pointee.form.isTunnel, !channel.pointee.flags.contains(.inputEnded) {
            // Its worker still waits for the client's end.
            channel.pointee.flags.insert(.lost)
        } else {
            return
        }
        store.pointee.enqueue(channel)
    }

    /// Counts what costs its sender little; false when the connection ends for it.
    @discardableResult
    static func note(_ kind: FloodKind, _ carrier: UnsafeMutablePointer<Carrier>) -> Bool {
        // Backends belong to the operator.
        guard carrier.pointee.isServing else { return true }
        if carrier.pointee.flood.note(kind, at: carrier.pointee.store.pointee.now) { return true }
        carrier.pointee.excess = kind
        carrier.pointee.fault = .enhanceYourCalm
        return false
    }

    // Windows.

    /// Data of a stream was used, or is of no use.
    static func use(_ count: Int, of channel: UnsafeMutablePointer<StreamChannel>) {
        let carrier = channel.pointee.carrier
        useConnection(count, carrier)
        guard channel.pointee.flags.isDisjoint(with: [.inputEnded, .gone]) else { return }
        FrameWriter.open(by: channel.pointee.window.use(count), channel.pointee.id, carrier)
    }

    static func useConnection(_ count: Int, _ carrier: UnsafeMutablePointer<Carrier>) {
        FrameWriter.open(by: carrier.pointee.window.use(count, isShared: true), 0, carrier)
    }

    /// The worker has all that there is of a stream, and may keep it for long without asking for more. The others need the window.
    static func openConnection(_ channel: UnsafeMutablePointer<StreamChannel>) {
        guard channel.pointee.flags.contains(.inputEnded), channel.pointee.data.isEmpty, channel.pointee.taken > 0,
            channel.pointee.carrier.pointee.isSpeaking
        else { return }
        useConnection(channel.pointee.taken, channel.pointee.carrier)
        channel.pointee.taken = 0
    }
}
