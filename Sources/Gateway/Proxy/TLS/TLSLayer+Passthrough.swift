import Model
import Posix
import VirtualIP

/// The engine operations that are passed to the underlying engine with little or no TLS handling.
extension TLSLayer where Base: ~Copyable {
    mutating func accept(on listener: ListenerID, descriptor: Int32) throws(SystemError) {
        try base.accept(on: listener, descriptor: descriptor)
    }

    mutating func pauseAccepting(on listener: ListenerID) { base.pauseAccepting(on: listener) }
    mutating func resumeAccepting(on listener: ListenerID) { base.resumeAccepting(on: listener) }
    mutating func finishAccepting(on listener: ListenerID) { base.finishAccepting(on: listener) }
    mutating func removeListener(_ listener: ListenerID) { base.removeListener(listener) }

    mutating func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws(SystemError) {
        try base.adopt(descriptor, as: slot)
    }

    mutating func connect(_ slot: ConnectionSlot, to address: CompiledBackendAddress, from source: IPAddress?)
        throws(SystemError)
    {
        try base.connect(slot, to: address, from: source)
    }

    /// Starts a splice, or returns false if either connection uses TLS, whose data must pass through user space.
    @inline(__always)
    mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        guard findChannel(source) == nil, findChannel(target) == nil else { return false }
        return base.splice(source, to: target, count: count)
    }

    mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot) {
        guard findChannel(source) == nil, findChannel(target) == nil else {
            return receive(source, limit: ReceiveBufferLayout.capacity)
        }
        base.relay(source, to: target)
    }

    @inline(__always)
    func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 { base.unsplicedBytes(source) }

    func isSpliceBlockedOnTarget(_ source: ConnectionSlot) -> Bool { base.isSpliceBlockedOnTarget(source) }

    @inline(__always)
    mutating func flushSends(_ slot: ConnectionSlot) { base.flushSends(slot) }

    mutating func flushSendsBeforeFIN(_ slot: ConnectionSlot) { base.flushSendsBeforeFIN(slot) }

    @inline(__always)
    func unsentBytes(_ slot: ConnectionSlot) -> Int { base.unsentBytes(slot) }

    @inline(__always)
    func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        guard let channel = findChannel(slot) else { return base.mayHaveInput(slot) }
        return !channel.pointee.unread.isEmpty || !channel.pointee.preamble.isEmpty || base.mayHaveInput(slot)
    }

    func bufferedSocket(_ slot: ConnectionSlot) -> TunnelBaseline.BufferedSocket? { base.bufferedSocket(slot) }
    mutating func markShared(_ slot: ConnectionSlot) { base.markShared(slot) }
    func descriptor(_ slot: ConnectionSlot) -> Int32 { base.descriptor(slot) }
    var isDrained: Bool { base.isDrained }

    mutating func stop() { base.stop() }

    func localAddress(_ slot: ConnectionSlot) -> SocketAddress? { base.localAddress(slot) }

    func acknowledgedBytes(_ slot: ConnectionSlot) -> UInt64 { base.acknowledgedBytes(slot) }

    @inline(__always)
    mutating func markReused(_ slot: ConnectionSlot) { base.markReused(slot) }

    func isTainted(_ slot: ConnectionSlot) -> Bool { base.isTainted(slot) }

    @inline(__always)
    mutating func watchForPeerClose(_ slot: ConnectionSlot) { base.watchForPeerClose(slot) }
}
