import Posix
import Testing
import VirtualIP

@Suite struct TunnelRebuildTests {
    private typealias Flow = ConnectionRebuildRecord.Flow

    private static let start = Instant(nanoseconds: 1_000_000_000)
    private static let client = Flow(local: SocketAddress("192.0.2.10:5432")!, peer: SocketAddress("192.0.2.99:40000")!)
    private static let backend = Flow(local: SocketAddress("192.0.2.10:50000")!, peer: SocketAddress("10.0.0.1:5432")!)

    /// The client's byte 100 is the backend's byte 5000, and the backend's byte 7000 is the client's byte 300.
    private static var record: ConnectionRebuildRecord {
        let options = TCPConnectionImage.Options(
            maximumSegmentSize: 1460, windowScales: nil, hasSelectiveAcknowledgements: true, timestamp: nil)
        var record = ConnectionRebuildRecord(slot: 1, local: client.local, peer: client.peer, idleState: nil)
        record.tunnel = TunnelRebuildRecord(
            TunnelOrigin(upstream: 9, client: client.peer, isTCP: true),
            offsets: TunnelSequenceOffsets(toBackend: 4900, toClient: 300 &- 7000),
            client: .init(options: options, sendSequence: 300, receiveSequence: 100),
            backend: .init(options: options, sendSequence: 5000, receiveSequence: 7000), backendFlow: backend)
        return record
    }

    private func probed() -> TunnelRebuildStateMachine {
        var machine = TunnelRebuildStateMachine([Self.record], at: Self.start)
        #expect(machine.turn(at: Self.start).map(\.flow) == [Self.client, Self.backend])
        return machine
    }

    @discardableResult
    private func reply(
        _ machine: inout TunnelRebuildStateMachine, _ flow: Flow, sent: UInt32, received: UInt32,
        flags: TCPSegmentHeader.Flags = .acknowledgement, payloadLength: Int = 0
    ) -> TunnelRebuildStateMachine.Restoration? {
        let segment = TCPSegmentHeader(
            from: flow.peer.port, to: flow.local.port, sequence: sent, acknowledgement: received, flags: flags,
            payloadLength: payloadLength)
        return machine.handleSegment(segment, at: flow.local.ip, from: flow.peer.ip)
    }

    /// `carried` bytes have passed in each direction since the record, and `missing` more were sent.
    @Test(arguments: [0, 300_000, UInt32.max - 200], [(0, 0), (17, 0), (0, 17), (1, 1)] as [(UInt32, UInt32)])
    func eachConnectionExpectsWhatTheOtherEndLacks(carried: UInt32, missing: (UInt32, UInt32)) throws {
        var machine = probed()
        #expect(reply(&machine, Self.client, sent: 100 &+ carried &+ missing.0, received: 300 &+ carried) == nil)
        let result = reply(&machine, Self.backend, sent: 7000 &+ carried &+ missing.1, received: 5000 &+ carried)
        let restoration = try #require(result)
        #expect(restoration.image.client.receiveSequence == 100 &+ carried)
        #expect(restoration.image.backend.receiveSequence == 7000 &+ carried)
        #expect(restoration.image.offsets == Self.record.tunnel?.offsets)
        #expect(restoration.awaitsClient == (missing.0 > 0))
        #expect(restoration.awaitsBackend == (missing.1 > 0))
        #expect(machine.isFinished && machine.ended.isEmpty)
    }

    @Test(arguments: [99, 1 << 30] as [UInt32]) func repliesThatDoNotFitEndBothConnections(sent: UInt32) {
        var machine = probed()
        reply(&machine, Self.client, sent: sent, received: 300)
        #expect(reply(&machine, Self.backend, sent: 7000, received: 5000) == nil)
        #expect(machine.isFinished && machine.ended == [Self.client, Self.backend])
    }

    @Test func aDataSegmentIsNoReply() {
        var machine = probed()
        reply(&machine, Self.client, sent: 100, received: 300, payloadLength: 10)
        #expect(reply(&machine, Self.backend, sent: 7000, received: 5000) == nil)
        #expect(!machine.isFinished)
    }

    @Test func theBackendOfAClientThatLeftIsReset() {
        var machine = probed()
        reply(&machine, Self.client, sent: 100, received: 0, flags: .reset)
        #expect(machine.ended == [Self.backend] && machine.outcome.gone == 1)
    }

    @Test func aSilentEndIsProbedUntilTheDeadlineWithoutAcceptableBytes() {
        var machine = probed()
        reply(&machine, Self.client, sent: 100, received: 300)
        var probes: [TunnelRebuildStateMachine.Probe] = []
        while let deadline = machine.nextDeadline { probes += machine.turn(at: deadline) }
        #expect(probes.count == 10 && probes.allSatisfy { $0.flow == Self.backend })
        #expect(probes.allSatisfy { $0.segment.payloadLength == 0 || $0.segment.acknowledgement != 7000 })
        #expect(machine.ended == [Self.client, Self.backend])
    }

    @Test func recordsOfTunnelsTravelAmongOthers() throws {
        let batch = ConnectionRebuildRecordBatch([Self.record] + ConnectionRebuildRecord.all(of: [Self.backend]))
        #expect(try ConnectionRebuildRecordBatch(decoding: batch.encoded()) == batch)
    }
}
