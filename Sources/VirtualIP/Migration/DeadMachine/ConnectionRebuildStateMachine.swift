import Posix

/// Decides which connections of a dead machine the new holder of their addresses can rebuild. This is a pure state
/// machine that turns segments and time into actions.
///
/// Each client is probed for its current sequence numbers (`TCPSegmentHeader.init(probing:)`). Its ACK is compared with the
/// connection's record, which may predate the last request:
/// - Both numbers match. Sequence numbers only grow, so nothing was sent since the connection was idle. It is restored.
/// - The client received exactly what the record says, but has sent more. If the dead machine acknowledged those bytes,
///   the request may have been executed and will not be retransmitted, so the connection is reset. Unacknowledged bytes
///   are retransmitted into the restored connection and accepted if they are safe to retry (`RetransmittedRequestCheck`),
///   and if no earlier response to them can arrive (`StaleResponseCheck`).
/// - In any other case the client lacks bytes or received a response unknown to this node, and the connection is reset.
///   So is a connection that was busy when it was shared.
///
/// As a result, no request is lost silently, and no non-idempotent request is executed twice. `ConnectionResetSchedule`
/// resets the clients.
package struct ConnectionRebuildStateMachine: Sendable {
    package enum Action: Equatable, Sendable {
        case probe(ConnectionRebuildRecord)
        /// Restore the dead machine's connection on this node with TCP_REPAIR. The client has yet to retransmit the
        /// given number of bytes.
        case restore(TCPConnectionImage, unacknowledged: Int)
        /// Stop dropping outgoing RSTs, and reset the given connections, which could not be rebuilt.
        case allowResets(ending: [ConnectionRebuildRecord])
    }

    package enum Limit {
        /// The number of a dead machine's clients that are probed for their TCP sequence numbers before their responses
        /// are read.
        package static let burstSize = 256
        package static let maxProbes = 6
        package static let probeTimeout = Nanoseconds.milliseconds(120)

        /// The time for all probes of the last client, plus three times what it takes to restore the others.
        package static func totalTimeout(connections: Int) -> Nanoseconds {
            .milliseconds(800) + .microseconds(300) * UInt64(connections)
        }
    }

    private struct PendingConnection {
        let record: ConnectionRebuildRecord
        let idleState: ConnectionRebuildRecord.IdleState
        var probesSent = 0
    }

    package private(set) var outcome = ConnectionRebuildOutcome()
    package private(set) var isFinished = false
    private var pending: [ConnectionRebuildRecord.Flow: PendingConnection] = [:]
    private var unprobed: ArraySlice<ConnectionRebuildRecord.Flow>
    /// The connections whose clients were probed for their TCP sequence numbers, oldest probe first, for timing
    /// retries.
    private var probed: ArraySlice<(flow: ConnectionRebuildRecord.Flow, at: Instant)> = []
    private var ended: [ConnectionRebuildRecord] = []
    private let deadline: Instant

    package init(_ records: [ConnectionRebuildRecord], at now: Instant) {
        for record in records {
            if let idleState = record.idleState {
                pending[record.flow] = PendingConnection(record: record, idleState: idleState)
            }
        }
        unprobed = pending.keys.map(\.self)[...]
        deadline = now + Limit.totalTimeout(connections: pending.count)
        ended = records.filter { $0.idleState == nil }
        outcome.ended = ended.count
    }

    package var nextDeadline: Instant? {
        if isFinished { return nil }
        if pending.isEmpty || !unprobed.isEmpty { return .zero }
        return min(deadline, probed.first.map { $0.at + Limit.probeTimeout } ?? .zero)
    }

    /// Returns the probes that are due to the dead machine's clients or, at the end, the connections to reset. Call it
    /// repeatedly, and pass incoming segments to `handleSegment` in between.
    package mutating func turn(at now: Instant) -> [Action] {
        if isFinished { return [] }
        if pending.isEmpty || now >= deadline { return finish() }
        var actions = retryProbes(at: now)
        for flow in unprobed.prefix(Limit.burstSize) { actions += probe(flow, at: now) }
        unprobed = unprobed.dropFirst(Limit.burstSize)
        return pending.isEmpty ? finish() : actions
    }

    /// Handles a TCP segment with which a dead machine's client may be answering a probe. Returns a `restore` action if
    /// its connection can continue on this node.
    package mutating func handleSegment(_ segment: TCPSegmentHeader, at local: IPAddress, from peer: IPAddress)
        -> Action?
    {
        let flow = ConnectionRebuildRecord.Flow(
            local: SocketAddress(ip: local, port: segment.destinationPort),
            peer: SocketAddress(ip: peer, port: segment.sourcePort))
        guard !isFinished, let client = pending[flow], client.probesSent > 0 else { return nil }
        switch evaluate(segment, client.idleState) {
        case .ignore: return nil
        case .gone:
            pending[flow] = nil
            outcome.gone += 1
            return nil
        case .end:
            pending[flow] = nil
            markEnded(client.record)
            return nil
        case .resume(let unacknowledged):
            pending[flow] = nil
            outcome.restored += 1
            let image = TCPConnectionImage(rebuilding: flow, client.idleState, after: segment)
            return .restore(image, unacknowledged: unacknowledged)
        }
    }

    private enum Verdict {
        case ignore, gone, end
        case resume(unacknowledged: Int)
    }

    private func evaluate(_ segment: TCPSegmentHeader, _ idleState: ConnectionRebuildRecord.IdleState) -> Verdict {
        if !segment.flags.isDisjoint(with: [.reset, .syn]) { return .gone }
        // Wait for the pure ACK that answers the probe, because only that reveals the client's current sequence number.
        // A data segment does not show what the client sent before or after it.
        guard segment.flags.contains(.acknowledgement), segment.payloadLength == 0 else { return .ignore }
        if segment.flags.contains(.fin) || segment.acknowledgement != idleState.sendSequence { return .end }
        if idleState.options.timestamp != nil, segment.timestamps == nil { return .end }
        let unacknowledged = Int(Int32(bitPattern: segment.sequence &- idleState.receiveSequence))
        if unacknowledged > 0, !StaleResponseCheck.isPossible(with: idleState.options) { return .end }
        return 0...RetransmittedRequestCheck.maxBytes ~= unacknowledged ? .resume(unacknowledged: unacknowledged) : .end
    }

    private mutating func probe(_ flow: ConnectionRebuildRecord.Flow, at now: Instant) -> [Action] {
        guard let record = pending[flow]?.record else { return [] }
        pending[flow]?.probesSent += 1
        probed.append((flow, now))
        return [.probe(record)]
    }

    private mutating func retryProbes(at now: Instant) -> [Action] {
        var actions: [Action] = []
        while let (flow, at) = probed.first, at + Limit.probeTimeout <= now {
            probed.removeFirst()
            guard let client = pending[flow] else { continue }
            if client.probesSent < Limit.maxProbes {
                actions += probe(flow, at: now)
            } else {
                pending[flow] = nil
                markEnded(client.record)
            }
        }
        return actions
    }

    private mutating func markEnded(_ record: ConnectionRebuildRecord) {
        ended.append(record)
        outcome.ended += 1
    }

    private mutating func finish() -> [Action] {
        for client in pending.values { markEnded(client.record) }
        pending = [:]
        isFinished = true
        return [.allowResets(ending: ended)]
    }
}

extension TCPConnectionImage {
    /// The receive window of a rebuilt connection. The dead machine may have advertised more, but the peer has not used
    /// it, or retransmits what it has sent.
    private static let rebuiltReceiveWindow: UInt32 = 65_535

    /// Creates the image of a dead machine's connection from its state and the peer's `reply` to a probe.
    init(
        rebuilding flow: ConnectionRebuildRecord.Flow, _ state: ConnectionRebuildRecord.IdleState,
        after reply: TCPSegmentHeader
    ) {
        var options = state.options
        // The peer drops segments that are older than the newest that it has seen, which it echoes. After a long
        // silence, the record is closer to the clock of the former holder, whose kernel may yet send a segment.
        if let echoed = reply.timestamps?.echo, let recorded = options.timestamp {
            options.timestamp = (Int32(bitPattern: recorded &- echoed) > 0 ? recorded : echoed) &+ 1
        }
        let window = UInt32(reply.window) << UInt32(options.windowScales?.sending ?? 0)
        self.init(
            local: flow.local, peer: flow.peer, options: options,
            windows: .init(
                sendWL1: state.receiveSequence, send: window, maxWindow: max(window, 1),
                receive: Self.rebuiltReceiveWindow, receiveUpdatedAt: state.receiveSequence),
            sendSequence: state.sendSequence, unacknowledged: [], unsentCount: 0,
            receiveSequence: state.receiveSequence, unread: [])
    }
}
