import Glibc
import Posix
import TLS

/// Connections to backends that speak HTTP/2. Towards the worker each has a slot, and so has each of their streams, which takes one
/// request of HTTP/1.1 and brings the answer.
extension StreamEngine where Base: ~Copyable {
    /// Has a connection that was just begun speak HTTP/2: `connected` comes once the backend has said how many streams it takes.
    /// - Parameters:
    ///   - isChoice: the backend may choose HTTP/1.1 in the handshake of TLS. Then the connection is one of that.
    ///   - headBytes: of the longest head that is taken.
    mutating func carry(dialled slot: Slot, isChoice: Bool, headBytes: Int) {
        let carrier = UnsafeMutablePointer<Carrier>.allocate(capacity: 1)
        carrier.initialize(to: Carrier(slot, isServing: false, headBytes: headBytes, store: store))
        carrier.pointee.phase = .greeting
        carrier.pointee.isChoice = isChoice
        insert(carrier)
    }

    /// TCP, and TLS if there is any, are there.
    mutating func greet(_ carrier: UnsafeMutablePointer<Carrier>) -> Completion? {
        let slot = carrier.pointee.slot
        if carrier.pointee.isChoice, base.applicationProtocol(slot) != .http2 {
            drop(carrier)
            return .connected(slot)
        }
        DiallingSession.begin(carrier)
        base.receive(slot, limit: Scratch.headCapacity)
        pump(carrier)
        return nil
    }

    /// Whether a connection speaks HTTP/2.
    func isCarrier(_ slot: Slot) -> Bool { carrier(slot) != nil }

    /// How many streams a connection to a backend may have at once; 0 when it is to get no more.
    func streamLimit(_ slot: Slot) -> Int { carrier(slot).map(DiallingSession.streamLimit) ?? 0 }

    /// Gives a request a stream on a connection to its backend.
    /// - Parameter isTold: `connected` follows.
    mutating func openStream(_ slot: Slot, on connection: Slot, isTold: Bool) {
        guard let carrier = carrier(connection) else { preconditionFailure("streams are on connections of HTTP/2") }
        let channel = store.pointee.insert(0, on: carrier)
        channel.pointee.slot = slot
        store.pointee.channels[Int(slot.index)] = channel
        guard isTold else { return }
        channel.pointee.flags.insert(.opened)
        store.pointee.enqueue(channel)
    }

    /// The worker has the whole answer. False when the backend has not ended its side yet: `closed` follows when it does. To reset
    /// the stream for that would count against this side.
    mutating func endStream(_ slot: Slot) -> Bool {
        guard let channel = stream(slot), !channel.pointee.flags.contains(.gone) else { return true }
        channel.pointee.flags.insert(.closing)
        return false
    }

    /// Asks whether the backend is still there; false when it was asked since it said anything else. Servers of gRPC end connections
    /// that ask more often.
    mutating func ping(_ slot: Slot) -> Bool {
        guard let carrier = carrier(slot), carrier.pointee.isSpeaking, carrier.pointee.hasSpoken else { return false }
        carrier.pointee.hasSpoken = false
        FrameWriter.write(.ping, bytes: 8, to: carrier)
        return true
    }

    /// Whether anything has come on the connection since the last call.
    func wasHeard(_ slot: Slot) -> Bool {
        guard let carrier = carrier(slot) else { return false }
        defer { carrier.pointee.wasHeard = false }
        return carrier.pointee.wasHeard
    }

    /// What a stream to a backend has to tell; nil when that is nothing yet. What came before a loss is told first.
    mutating func tell(dialled channel: UnsafeMutablePointer<StreamChannel>) -> Completion? {
        let slot = channel.pointee.slot
        if channel.pointee.flags.contains(.closed) {
            release(channel)
            return .closed(slot)
        }
        if channel.pointee.flags.contains(.opened) {
            channel.pointee.flags.remove(.opened)
            return .connected(slot)
        }
        if channel.pointee.flags.contains(.sent) {
            channel.pointee.flags.remove(.sent)
            if channel.pointee.flags.contains(.wantsReceive) { store.pointee.enqueue(channel) }
            return .sent(slot)
        }
        if channel.pointee.canReceive { return deliver(channel) }
        guard channel.pointee.flags.contains(.wantsReceive) else { return nil }
        if channel.pointee.flags.contains(.lost), !channel.pointee.flags.contains(.unseen) {
            channel.pointee.flags.remove(.wantsReceive)
            return .receiveFailed(slot, code: ECONNRESET)
        }
        guard !channel.pointee.flags.isDisjoint(with: [.lost, .inputEnded]) else { return nil }
        channel.pointee.flags.remove(.wantsReceive)
        return .receivedEnd(slot)
    }

    /// - Returns: how many bytes the head had; nil if it can not be sent.
    mutating func submitRequest(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<StreamChannel>
    ) -> Int? {
        let carrier = channel.pointee.carrier
        let isSecure = base.secured(carrier.pointee.slot) != nil
        guard let head = BackendRequest(bytes, isSecure: isSecure, into: &store.pointee.fields) else { return nil }
        channel.pointee.form.isHead = head.isHead
        channel.pointee.reply = head.body
        channel.pointee.requestStart = carrier.pointee.passedBytes + UInt64(carrier.pointee.output.count)
        store.pointee.open(channel, as: carrier.pointee.nextStream)
        carrier.pointee.nextStream += 2
        writeHead(on: channel)
        return head.byteCount
    }

    // What is known of the connection below.

    /// How much of a request the backend has acknowledged: nothing, or nobody knows.
    func acknowledgedBytes(_ slot: Slot) -> UInt64 {
        guard let channel = stream(slot) else { return base.acknowledgedBytes(slot) }
        return channel.pointee.flags.contains(.unseen) ? 0 : .max
    }

    @inline(__always)
    func wireBytes(_ slot: Slot, of plain: UInt64) -> UInt64 {
        stream(slot) == nil ? base.wireBytes(slot, of: plain) : 0
    }
}
