import Posix

/// Resets the clients of a dead machine's busy and TLS connections while idle ones are still being rebuilt. This is a
/// pure state machine.
///
/// A single silent client keeps `OutgoingTCPResetFilter` on for most of a second, and until then the kernel's RSTs are
/// dropped. So after `delay`, these clients are probed, and their ACKs are answered with an RST that passes the filter.
/// Nothing is repeated, because `ConnectionResetSchedule` follows in any case.
package struct EarlyConnectionResets: Sendable {
    /// Most rebuilds finish sooner, and then need none of this.
    package static let delay = Nanoseconds.milliseconds(150)

    private var unprobed: [ConnectionRebuildRecord.Flow: ConnectionRebuildRecord] = [:]
    private var probed: Set<ConnectionRebuildRecord.Flow> = []
    private var hasExcludedOpenFlows = false
    private let startAt: Instant

    package init(_ records: [ConnectionRebuildRecord], at now: Instant) {
        for record in records where record.idleState == nil { unprobed[record.flow] = record }
        startAt = now + Self.delay
    }

    package var nextDeadline: Instant? { unprobed.isEmpty ? nil : startAt }

    /// Returns the next burst of connections whose clients are to be probed.
    ///
    /// - Parameter openFlows: Lists this machine's connections. Their clients have reconnected from the same port.
    package mutating func turn(at now: Instant, openFlows: () -> [ConnectionRebuildRecord.Flow])
        -> [ConnectionRebuildRecord]
    {
        guard now >= startAt, !unprobed.isEmpty else { return [] }
        if !hasExcludedOpenFlows { for flow in openFlows() { unprobed[flow] = nil } }
        hasExcludedOpenFlows = true
        let burst = Array(unprobed.values.prefix(ConnectionRebuildStateMachine.Limit.burstSize))
        for record in burst {
            unprobed[record.flow] = nil
            probed.insert(record.flow)
        }
        return burst
    }

    /// Returns the RST with which to answer a client's segment, if any.
    package mutating func handleSegment(_ segment: TCPSegmentHeader, at local: IPAddress, from peer: IPAddress)
        -> TCPSegmentHeader?
    {
        let flow = ConnectionRebuildRecord.Flow(
            local: SocketAddress(ip: local, port: segment.destinationPort),
            peer: SocketAddress(ip: peer, port: segment.sourcePort))
        guard segment.flags.isDisjoint(with: [.syn, .reset]) else {
            unprobed[flow] = nil
            probed.remove(flow)
            return nil
        }
        guard segment.flags.contains(.acknowledgement), probed.remove(flow) != nil else { return nil }
        return TCPSegmentHeader(
            from: segment.destinationPort, to: segment.sourcePort, sequence: segment.acknowledgement,
            acknowledgement: 0, flags: [.reset, .push], window: 0)
    }
}
