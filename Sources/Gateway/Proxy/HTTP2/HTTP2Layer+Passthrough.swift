import Posix
import TLS
import VirtualIP

/// The engine operations that a worker can call for any slot. Streams are handled here, and other slots are passed to
/// the layer below.
extension HTTP2Layer where Base: ~Copyable {
    @inline(__always)
    mutating func receive(_ slot: ConnectionSlot, limit: Int) {
        if let channel = stream(slot) { return wantReceive(channel, limit: limit, more: false) }
        // Read less while the streams' buffer pool is low on memory, so that the data buffered for slow clients is
        // bounded as it is in the engine.
        let isShort = carriers > 0 && store.pointee.pool.isShort
        base.receive(slot, limit: isShort ? min(limit, ScratchBuffer.headCapacity) : limit)
    }

    @inline(__always)
    mutating func receiveMore(_ slot: ConnectionSlot) {
        guard let channel = stream(slot) else { return base.receiveMore(slot) }
        wantReceive(channel, limit: ScratchBuffer.headCapacity, more: true)
    }

    @inline(__always)
    mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        guard let channel = stream(slot) else { return base.unread(slot, bytes) }
        if !bytes.isEmpty { channel.pointee.unread = store.pointee.pool.hold(copyOf: bytes) }
    }

    @inline(__always)
    mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome {
        guard let channel = stream(slot) else { return base.send(slot, bytes) }
        return send(bytes, on: channel)
    }

    @inline(__always)
    mutating func watch(_ slot: ConnectionSlot) { if stream(slot) == nil { base.watch(slot) } }

    /// Starts a splice, or returns false if either slot is an HTTP/2 stream, whose data must be framed.
    @inline(__always)
    mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        stream(source) == nil && stream(target) == nil && base.splice(source, to: target, count: count)
    }

    @inline(__always)
    func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 { stream(source) == nil ? base.unsplicedBytes(source) : 0 }

    func isSpliceHeldUp(_ source: ConnectionSlot) -> Bool { base.isSpliceHeldUp(source) }

    @inline(__always)
    mutating func settle(_ slot: ConnectionSlot) {
        guard carriers > 0 else { return base.settle(slot) }
        if let carrier = stream(slot)?.pointee.carrier ?? carrier(slot) { pump(carrier) }
        if stream(slot) == nil { base.settle(slot) }
    }

    @inline(__always)
    func unsentBytes(_ slot: ConnectionSlot) -> Int {
        guard let channel = stream(slot) else { return base.unsentBytes(slot) }
        // A closing stream also has to wait for its connection's unsent output.
        let carried = channel.pointee.flags.contains(.closing) ? base.unsentBytes(connection(slot)) : 0
        guard isHeldBack(channel) else { return carried }
        // A caller that sees unsent bytes may wait for them, so arrange for a `sent` completion.
        channel.pointee.flags.insert(.awaitsSent)
        return carried + channel.pointee.outputCount
    }

    @inline(__always)
    func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        guard let channel = stream(slot) else { return base.mayHaveInput(slot) }
        return channel.pointee.hasNews || !channel.pointee.unread.isEmpty
    }

    mutating func finishSending(_ slot: ConnectionSlot) {
        if let channel = stream(slot) { return finishSending(on: channel) }
        sayEnd(slot)
        base.finishSending(slot)
    }

    mutating func close(_ slot: ConnectionSlot, _ manner: CloseMode) {
        if let channel = stream(slot) { return close(channel) }
        sayEnd(slot)
        base.close(slot, manner)
    }

    mutating func closeWhenSent(_ slot: ConnectionSlot) {
        if let channel = stream(slot) { return closeWhenSent(channel) }
        sayEnd(slot)
        base.closeWhenSent(slot)
    }

    // MARK: Queries that a stream forwards to its connection

    @inline(__always)
    private func connection(_ slot: ConnectionSlot) -> ConnectionSlot { stream(slot)?.pointee.carrier.pointee.slot ?? slot }

    func localAddress(_ slot: ConnectionSlot) -> SocketAddress? { base.localAddress(connection(slot)) }
    func subject(_ slot: ConnectionSlot) -> UnsafeRawBufferPointer { base.subject(connection(slot)) }
    func descriptor(_ slot: ConnectionSlot) -> Int32 { base.descriptor(connection(slot)) }

    // MARK: Operations that never apply to streams

    mutating func accept(on listener: ListenerID, descriptor: Int32) throws(SystemError) {
        try base.accept(on: listener, descriptor: descriptor)
    }

    mutating func pauseAccepting(on listener: ListenerID) { base.pauseAccepting(on: listener) }
    mutating func resumeAccepting(on listener: ListenerID) { base.resumeAccepting(on: listener) }
    mutating func finishAccepting(on listener: ListenerID) { base.finishAccepting(on: listener) }
    mutating func removeListener(_ listener: ListenerID) { base.removeListener(listener) }
    mutating func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws(SystemError) { try base.adopt(descriptor, as: slot) }
    mutating func detach(_ slot: ConnectionSlot) { base.detach(slot) }
    mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket { base.takeDetached(slot) }
    mutating func share(_ slot: ConnectionSlot) { base.share(slot) }
    var isDrained: Bool { base.isDrained }
    mutating func stop() { base.stop() }

    mutating func secure(_ slot: ConnectionSlot, with server: TLSServerContext, peer: SocketAddress) {
        base.secure(slot, with: server, peer: peer)
    }

    func applicationProtocol(_ slot: ConnectionSlot) -> ApplicationProtocol? { base.applicationProtocol(slot) }

    // MARK: Backend connections

    mutating func connect(_ slot: ConnectionSlot, to address: SocketAddress) throws(SystemError) {
        try base.connect(slot, to: address)
    }

    mutating func secure(
        _ slot: ConnectionSlot, dialling client: TLSClientContext, at address: SocketAddress, after preamble: UnsafeRawBufferPointer,
        resuming session: TLSClientSession?, offering protocols: ApplicationProtocol.Offer = .none
    ) {
        base.secure(
            slot, dialling: client, at: address, after: preamble, resuming: session, offering: protocols)
    }

    @inline(__always)
    mutating func resume(_ slot: ConnectionSlot) { base.resume(slot) }
    @inline(__always)
    func isMute(_ slot: ConnectionSlot) -> Bool { stream(slot) == nil && base.isMute(slot) }
    func isShakingHands(_ slot: ConnectionSlot) -> Bool { base.isShakingHands(slot) }
    func serverFault(_ slot: ConnectionSlot) -> OutboundTLSFailure? { base.serverFault(slot) }
    func isCutOff(_ slot: ConnectionSlot) -> Bool { base.isCutOff(slot) }
    func takeSession(_ slot: ConnectionSlot) -> TLSClientSession? { base.takeSession(slot) }

    var handshakes: HandshakeReporter {
        get { base.handshakes }
        set { base.handshakes = newValue }
    }
}
