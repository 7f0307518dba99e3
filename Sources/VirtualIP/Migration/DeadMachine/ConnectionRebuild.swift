import Posix

/// Decides which connections of a dead machine the new holder of their addresses can rebuild. This is a pure state
/// machine that turns segments and time into actions.
///
/// Each client is probed for its current sequence numbers (`TCPSegment.init(probing:)`). Its ACK is compared with the
/// connection's record, which may predate the last request:
/// - Both numbers match. Sequence numbers only grow, so nothing was sent since the connection was idle. It is restored.
/// - The client received exactly what the record says, but has sent more. If the dead machine acknowledged those bytes,
///   the request may have been executed and will not be retransmitted, so the connection is reset. Unacknowledged bytes
///   are retransmitted into the restored connection and accepted if they are safe to retry (`RetransmittedRequest`).
/// - In any other case the client lacks bytes or received a response unknown to this node, and the connection is reset.
///   So is a connection that was busy when it was shared.
///
/// As a result, no request is lost silently, and no non-idempotent request is executed twice. `ConnectionResetSchedule`
/// resets the clients.
package struct ConnectionRebuild: Sendable {
    package enum Action: Equatable, Sendable {
        case ask(ConnectionRecord)
        /// Restore the connection on this node. The client has yet to retransmit the given number of bytes.
        case restore(TCPConnectionImage, unheard: Int)
        /// Turn off the reset filter, and reset the given connections.
        case unmute(ending: [ConnectionRecord])
    }

    package struct Outcome: Sendable {
        /// The number of restored connections. One that awaits a retransmission may still be reset later, and is then
        /// also counted as ended.
        package var restored = 0
        package var ended = 0
        /// The number of connections that the client had already closed, or replaced by a new one from the same port.
        package var gone = 0

        package init() {}
    }

    package enum Limit {
        /// The number of clients that are probed before their responses are read.
        package static let burst = 256
        package static let questions = 6
        package static let patience = Nanoseconds.milliseconds(120)
        package static let whole = Nanoseconds.milliseconds(800)
    }

    private struct PendingConnection {
        let record: ConnectionRecord
        let rest: ConnectionRecord.IdleState
        var questions = 0
    }

    /// The receive window of a restored connection. The dead machine may have advertised more, but the client has not
    /// used it.
    private static let receiveWindow: UInt32 = 65_535

    package private(set) var tally = Outcome()
    package private(set) var isOver = false
    private var waiting: [ConnectionRecord.Flow: PendingConnection] = [:]
    private var unasked: ArraySlice<ConnectionRecord.Flow>
    /// The probes that were sent, oldest first.
    private var asked: ArraySlice<(flow: ConnectionRecord.Flow, at: Instant)> = []
    private var ended: [ConnectionRecord] = []
    private let deadline: Instant

    package init(_ records: [ConnectionRecord], at now: Instant) {
        for record in records {
            if let rest = record.rest { waiting[record.flow] = PendingConnection(record: record, rest: rest) }
        }
        unasked = waiting.keys.map(\.self)[...]
        deadline = now + Limit.whole
        ended = records.filter { $0.rest == nil }
        tally.ended = ended.count
    }

    package var nextDeadline: Instant? {
        if isOver { return nil }
        if waiting.isEmpty || !unasked.isEmpty { return .zero }
        return min(deadline, asked.first.map { $0.at + Limit.patience } ?? .zero)
    }

    /// Returns the actions that are due. Call it repeatedly, and pass incoming segments to `handleSegment` in between.
    package mutating func turn(at now: Instant) -> [Action] {
        if isOver { return [] }
        if waiting.isEmpty || now >= deadline { return finish() }
        var actions = askAgain(at: now)
        for flow in unasked.prefix(Limit.burst) { actions += ask(flow, at: now) }
        unasked = unasked.dropFirst(Limit.burst)
        return waiting.isEmpty ? finish() : actions
    }

    /// Handles a segment that arrived at `local` from `peer`. Returns a `restore` action if the connection can
    /// continue.
    package mutating func take(_ segment: TCPSegment, at local: IPAddress, from peer: IPAddress) -> Action? {
        let flow = ConnectionRecord.Flow(
            local: SocketAddress(ip: local, port: segment.destinationPort),
            peer: SocketAddress(ip: peer, port: segment.sourcePort))
        guard !isOver, let client = waiting[flow], client.questions > 0 else { return nil }
        switch judge(segment, client.rest) {
        case .nothing: return nil
        case .gone:
            waiting[flow] = nil
            tally.gone += 1
            return nil
        case .end:
            waiting[flow] = nil
            end(client.record)
            return nil
        case .goOn(let unheard):
            waiting[flow] = nil
            tally.restored += 1
            return .restore(image(client.record, client.rest, segment), unheard: unheard)
        }
    }

    private enum Verdict {
        case nothing, gone, end
        case goOn(unheard: Int)
    }

    private func judge(_ segment: TCPSegment, _ rest: ConnectionRecord.IdleState) -> Verdict {
        if !segment.flags.isDisjoint(with: [.reset, .syn]) { return .gone }
        // A data segment does not reveal what the client sent before or after it. Only the pure ACK that answers the
        // probe does.
        guard segment.flags.contains(.acknowledgement), segment.payloadCount == 0 else { return .nothing }
        if segment.flags.contains(.fin) || segment.acknowledgement != rest.sendSequence { return .end }
        if rest.options.timestamp != nil, segment.timestamps == nil { return .end }
        let unheard = Int(Int32(bitPattern: segment.sequence &- rest.receiveSequence))
        return 0...RetransmittedRequest.limit ~= unheard ? .goOn(unheard: unheard) : .end
    }

    private func image(
        _ record: ConnectionRecord, _ rest: ConnectionRecord.IdleState, _ answer: TCPSegment
    ) -> TCPConnectionImage {
        var options = rest.options
        // The echoed timestamp is the newest that the client has seen from the dead machine, so continue right after
        // it.
        if let timestamps = answer.timestamps, options.timestamp != nil { options.timestamp = timestamps.echo &+ 1 }
        let window = UInt32(answer.window) << UInt32(options.windowScales?.sending ?? 0)
        return TCPConnectionImage(
            local: record.local, peer: record.peer, options: options,
            windows: .init(
                sendWL1: rest.receiveSequence, send: window, largest: max(window, 1), receive: Self.receiveWindow,
                receiveUpdatedAt: rest.receiveSequence),
            sendSequence: rest.sendSequence, unacknowledged: [], unsentCount: 0,
            receiveSequence: rest.receiveSequence, unread: [])
    }

    private mutating func ask(_ flow: ConnectionRecord.Flow, at now: Instant) -> [Action] {
        guard let record = waiting[flow]?.record else { return [] }
        waiting[flow]?.questions += 1
        asked.append((flow, now))
        return [.ask(record)]
    }

    private mutating func askAgain(at now: Instant) -> [Action] {
        var actions: [Action] = []
        while let (flow, at) = asked.first, at + Limit.patience <= now {
            asked.removeFirst()
            guard let client = waiting[flow] else { continue }
            if client.questions < Limit.questions {
                actions += ask(flow, at: now)
            } else {
                waiting[flow] = nil
                end(client.record)
            }
        }
        return actions
    }

    private mutating func end(_ record: ConnectionRecord) {
        ended.append(record)
        tally.ended += 1
    }

    private mutating func finish() -> [Action] {
        for client in waiting.values { end(client.record) }
        waiting = [:]
        isOver = true
        return [.unmute(ending: ended)]
    }
}
