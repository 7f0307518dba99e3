import Posix
import VirtualIP

extension FuzzTarget {
    static func runMigration(_ input: [UInt8]) {
        checkRecords(input)
        if let message = try? ConnectionMigrationMessage(decoding: input) {
            precondition((try? ConnectionMigrationMessage(decoding: message.encoded())) == message)
            if case .tunnels(let chunk) = message { checkTunnels(chunk) }
            if case .shared(let records) = message { checkRecords(records) }
        }
        if let list = try? OrphanConnectionList(decoding: input) {
            precondition((try? OrphanConnectionList(decoding: list.encoded())) == list)
            _ = ConnectionRebuildRecord.all(of: list.images, list.tunnels)
        }
        if let tunnels = try? MigratedTunnel.read(input, [-1, -1]) {
            precondition((try? MigratedTunnel.read(MigratedTunnel.encode(tunnels), [-1, -1]))?.count == 1)
        }
        var reader = BinaryReader(input)
        _ = try? reader.read(GuardedTunnel.self)
    }

    static func runTunnels(_ input: [UInt8]) {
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

    private static func checkRecords(_ bytes: [UInt8]) {
        guard let batch = try? ConnectionRebuildRecordBatch(decoding: bytes) else { return }
        precondition((try? ConnectionRebuildRecordBatch(decoding: batch.encoded())) == batch)
    }

    private static func checkTunnels(_ chunk: TunnelOfferChunk) {
        guard let tunnels = try? chunk.contents().tunnels, let first = TunnelOfferChunk.split(move: 1, tunnels).first
        else {
            return
        }
        precondition((try? first.contents().tunnels) == tunnels)
        checkRecords(ConnectionRebuildRecordBatch(ConnectionRebuildRecord.all(of: [], tunnels)).encoded())
    }
}
