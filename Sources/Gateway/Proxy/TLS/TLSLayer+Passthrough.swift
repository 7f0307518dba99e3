import Model
import Posix
import VirtualIP

/// The engine operations that are passed to the underlying engine with little or no TLS handling.
extension TLSLayer where Base: ~Copyable {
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
    mutating func flushSends(_ slot: ConnectionSlot) { base.flushSends(slot) }

    mutating func flushSendsBeforeFIN(_ slot: ConnectionSlot) { base.flushSendsBeforeFIN(slot) }

    @inline(__always)
    func unsentBytes(_ slot: ConnectionSlot) -> Int { base.unsentBytes(slot) }

    @inline(__always)
    func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        guard let channel = findChannel(slot) else { return base.mayHaveInput(slot) }
        return !channel.pointee.unread.isEmpty || !channel.pointee.preamble.isEmpty || base.mayHaveInput(slot)
    }

    @inline(__always)
    mutating func markReused(_ slot: ConnectionSlot) { base.markReused(slot) }

    func isTainted(_ slot: ConnectionSlot) -> Bool { base.isTainted(slot) }

    @inline(__always)
    mutating func watchForPeerClose(_ slot: ConnectionSlot) { base.watchForPeerClose(slot) }
}
