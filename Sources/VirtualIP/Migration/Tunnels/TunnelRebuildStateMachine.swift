import Posix

/// Decides which tunnels of a dead machine the new holder of their addresses can rebuild. This is a pure state machine.
///
/// Both ends are probed for their sequence numbers. Each connection is then restored to expect exactly the byte that
/// the other end lacks, so no byte can be skipped or repeated. If an end has sent more than the other has received, it
/// either retransmits those bytes or never will, because the dead machine acknowledged them (see `TunnelProbation`).
package struct TunnelRebuildStateMachine: Sendable {
    package typealias Flow = ConnectionRebuildRecord.Flow

    package struct Probe: Equatable, Sendable {
        package var flow: Flow
        package var segment: TCPSegmentHeader
    }

    package struct Restoration: Equatable, Sendable {
        package var image: TunnelImage
        /// Whether the client has sent bytes that the backend lacks.
        package var awaitsClient: Bool
        package var awaitsBackend: Bool
    }

    package enum Limit {
        /// This leaves time to repeat a lost ARP request, and is less than the timeout of the reset filter.
        package static let totalTimeout = Nanoseconds.milliseconds(1300)
        /// No TCP sender has more bytes in flight.
        package static let maxMissingBytes: UInt32 = 64 << 20
    }

    private struct PendingTunnel {
        let clientFlow: Flow
        let record: TunnelRebuildRecord
        var clientReply: TCPSegmentHeader?
        var backendReply: TCPSegmentHeader?
        var rounds = 0
    }

    package private(set) var outcome = ConnectionRebuildOutcome()
    /// The connections of the tunnels that cannot continue.
    package private(set) var ended: [Flow] = []
    /// The undecided tunnels, by the flow of their client.
    private var pending: [Flow: PendingTunnel] = [:]
    private var clientFlows: [Flow: Flow] = [:]
    /// The times of the tunnels' next probes, in ascending order.
    private var schedule: ArraySlice<(flow: Flow, at: Instant)> = []
    private let deadline: Instant

    /// Ignores the records that are not of tunnels.
    package init(_ records: [ConnectionRebuildRecord], at now: Instant) {
        deadline = now + Limit.totalTimeout
        for record in records {
            guard let tunnel = record.tunnel else { continue }
            pending[record.flow] = PendingTunnel(clientFlow: record.flow, record: tunnel)
            clientFlows[tunnel.backendFlow] = record.flow
            schedule.append((record.flow, now))
        }
    }

    package var isFinished: Bool { pending.isEmpty }
    package var nextDeadline: Instant? { isFinished ? nil : min(deadline, schedule.first?.at ?? deadline) }

    /// Returns the probes that are due, and ends the tunnels that are undecided at the deadline.
    package mutating func turn(at now: Instant) -> [Probe] {
        if now >= deadline { for tunnel in Array(pending.values) { end(tunnel) } }
        var probes: [Probe] = []
        while probes.count < ConnectionRebuildStateMachine.Limit.burstSize, let next = schedule.first, next.at <= now {
            schedule.removeFirst()
            guard let tunnel = pending[next.flow] else { continue }
            if tunnel.clientReply == nil { probes.append(Self.probe(next.flow, tunnel.record.client, tunnel.rounds)) }
            if tunnel.backendReply == nil {
                probes.append(Self.probe(tunnel.record.backendFlow, tunnel.record.backend, tunnel.rounds))
            }
            pending[next.flow]?.rounds += 1
            schedule.append((next.flow, now + ConnectionRebuildStateMachine.Limit.probeTimeout))
        }
        return probes
    }

    /// Sequence numbers may have wrapped around since the record, so no probe may carry a byte that could be accepted.
    /// Even rounds send an empty segment, which passes firewalls but is answered only twice a second. Odd rounds send a
    /// byte that is both outdated and acknowledges data that was never sent.
    private static func probe(_ flow: Flow, _ end: TunnelRebuildRecord.End, _ round: Int) -> Probe {
        let isEmpty = round.isMultiple(of: 2)
        let segment = TCPSegmentHeader(
            from: flow.local.port, to: flow.peer.port, sequence: end.sendSequence &- (isEmpty ? 1 : 2),
            acknowledgement: end.receiveSequence &+ (isEmpty ? 0 : 1 << 30),
            timestamps: end.options.timestamp.map { TCPSegmentHeader.Timestamps(value: $0, echo: 0) },
            payloadLength: isEmpty ? 0 : 1)
        return Probe(flow: flow, segment: segment)
    }

    /// Handles a segment that may answer a probe. Returns how to restore its tunnel once both ends have answered.
    package mutating func handleSegment(_ segment: TCPSegmentHeader, at local: IPAddress, from peer: IPAddress)
        -> Restoration?
    {
        let flow = Flow(
            local: SocketAddress(ip: local, port: segment.destinationPort),
            peer: SocketAddress(ip: peer, port: segment.sourcePort))
        guard var tunnel = pending[clientFlows[flow] ?? flow], tunnel.rounds > 0 else { return nil }
        guard segment.flags.isDisjoint(with: [.reset, .syn]) else {
            end(tunnel, isGone: flow == tunnel.clientFlow)
            return nil
        }
        // Only a pure ACK reveals how much its sender has sent.
        guard segment.flags.contains(.acknowledgement), !segment.flags.contains(.fin), segment.payloadLength == 0
        else { return nil }
        if flow == tunnel.clientFlow { tunnel.clientReply = segment } else { tunnel.backendReply = segment }
        pending[tunnel.clientFlow] = tunnel
        guard let client = tunnel.clientReply, let backend = tunnel.backendReply else { return nil }
        guard let restoration = Self.restoration(tunnel, client, backend) else {
            end(tunnel)
            return nil
        }
        pending[tunnel.clientFlow] = nil
        return restoration
    }

    private static func restoration(_ tunnel: PendingTunnel, _ client: TCPSegmentHeader, _ backend: TCPSegmentHeader)
        -> Restoration?
    {
        let record = tunnel.record
        let fromClient = backend.acknowledgement &- record.offsets.toBackend
        let fromBackend = client.acknowledgement &- record.offsets.toClient
        guard let clientImage = image(tunnel.clientFlow, record.client, client, expecting: fromClient),
            let backendImage = image(record.backendFlow, record.backend, backend, expecting: fromBackend)
        else { return nil }
        return Restoration(
            image: TunnelImage(record.origin, client: clientImage, backend: backendImage),
            awaitsClient: client.sequence != fromClient, awaitsBackend: backend.sequence != fromBackend)
    }

    /// Returns nil if the reply cannot be from the recorded connection.
    private static func image(
        _ flow: Flow, _ end: TunnelRebuildRecord.End, _ reply: TCPSegmentHeader, expecting sequence: UInt32
    ) -> TCPConnectionImage? {
        guard reply.sequence &- sequence <= Limit.maxMissingBytes,
            (end.options.timestamp == nil) == (reply.timestamps == nil)
        else { return nil }
        let state = TunnelRebuildRecord.End(
            options: end.options, sendSequence: reply.acknowledgement, receiveSequence: sequence)
        return TCPConnectionImage(rebuilding: flow, state, after: reply)
    }

    private mutating func end(_ tunnel: PendingTunnel, isGone: Bool = false) {
        pending[tunnel.clientFlow] = nil
        ended += (isGone ? [] : [tunnel.clientFlow]) + [tunnel.record.backendFlow]
        if isGone { outcome.gone += 1 } else { outcome.ended += 1 }
    }
}
