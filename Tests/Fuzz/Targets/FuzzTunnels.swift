import Posix
import VirtualIP

/// Fuzzes the records of a dead machine's tunnels, and then the segments with which their ends respond to probes.
func fuzzTunnels(_ input: [UInt8]) {
    var reader = BinaryReader(input)
    guard let bytes = try? reader.readBytes("records", limit: input.count),
        let records = try? ConnectionRebuildRecordBatch(decoding: bytes).records
    else { return }
    let flows = records.flatMap { [$0.flow, $0.tunnel?.backendFlow ?? $0.flow] }
    var now = Instant.zero
    var machine = TunnelRebuildStateMachine(records, at: now)
    while !flows.isEmpty, let choice = try? reader.read(UInt8.self),
        let packet = try? reader.readBytes("segment", limit: input.count)
    {
        now = now + .milliseconds(UInt64(choice))
        for probe in machine.turn(at: now) {
            _ = probe.segment.encoded(from: probe.flow.local.ip, to: probe.flow.peer.ip)
        }
        let flow = flows[Int(choice) % flows.count]
        guard let segment = TCPSegmentHeader(parsing: packet[...], total: packet.count),
            let image = machine.handleSegment(segment, at: flow.local.ip, from: flow.peer.ip)?.image
        else { continue }
        precondition(
            records.contains { $0.flow == image.client.flow && $0.tunnel?.offsets == image.offsets },
            "a restored tunnel neither skips nor repeats a byte")
    }
    _ = machine.turn(at: now + TunnelRebuildStateMachine.Limit.totalTimeout)
    precondition(machine.isFinished)
}
