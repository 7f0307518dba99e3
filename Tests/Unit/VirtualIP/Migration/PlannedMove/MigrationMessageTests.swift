import Posix
import Testing
import VirtualIP

@Suite struct MigrationMessageTests {
    private static let addresses = [IPAddress("10.0.0.100")!, IPAddress("fd00::100")!]

    private static func image(_ random: inout RandomSource, bytes: Int) -> TCPConnectionImage {
        let local = SocketAddress(ip: addresses[0], port: 80)
        let number = { (random: inout RandomSource) in random.below(.max) }
        return TCPConnectionImage(
            local: local, peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: UInt16(random.below(65536))),
            options: .init(
                maximumSegmentSize: 1460, windowScales: random.below(2) == 0 ? nil : .init(sending: 7, receiving: 14),
                hasSelectiveAcknowledgements: random.below(2) == 0,
                timestamp: random.below(2) == 0 ? nil : number(&random)),
            windows: .init(
                sendWL1: number(&random), send: number(&random), maxWindow: number(&random), receive: number(&random),
                receiveUpdatedAt: number(&random)),
            sendSequence: number(&random), unacknowledged: Array(repeating: 1, count: bytes), unsentCount: bytes / 2,
            receiveSequence: number(&random), unread: Array(repeating: 2, count: bytes / 3))
    }

    private static func flow(_ number: UInt32) -> ConnectionRebuildRecord.Flow {
        ConnectionRebuildRecord.Flow(
            local: SocketAddress(ip: addresses[1], port: 80),
            peer: SocketAddress(ip: IPAddress("fd00::7")!, port: UInt16(number)))
    }

    @Test(arguments: UInt64(1)...50)
    func offersCarryAllConnectionsInTheirOrder(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        let images = (0..<Int(random.below(300))).map { _ in
            Self.image(&random, bytes: Int(random.below(10)) == 0 ? 40_000 : Int(random.below(100)))
        }
        var received: [TCPConnectionImage] = []
        let toReset = (0..<random.below(5000)).map(Self.flow)
        let offers = ConnectionMigrationOffer.split(move: 7, of: Self.addresses, images, toReset: toReset)
        for (index, offer) in offers.enumerated() {
            let bytes = ConnectionMigrationMessage.offer(offer).encoded()
            #expect(bytes.count <= 1 << 20)
            #expect(try ConnectionMigrationMessage(decoding: bytes) == .offer(offer))
            #expect(offer.move == 7 && offer.addresses == Self.addresses)
            #expect(offer.isLast == (index == offers.count - 1))
            #expect(
                offer.toReset.map(\.flow)
                    == (offer.isLast ? Array(toReset.prefix(ConnectionRebuildRecordBatch.maxRecords)) : []))
            #expect(
                offer.toReset.allSatisfy { $0.idleState == nil }
                    && Set(offer.toReset.map(\.slot)).count == offer.toReset.count)
            received += offer.images
        }
        #expect(received == images, "seed \(seed)")
    }

    /// A client may have opened the migrating connection from the same port as an earlier one that has ended.
    @Test func migratedFlowIsNotListedForReset() {
        var random = RandomSource(seed: 1)
        let image = Self.image(&random, bytes: 9)
        let offers = ConnectionMigrationOffer.split(
            move: 7, of: Self.addresses, [image], toReset: [image.flow, Self.flow(1)])
        #expect(offers.map(\.toReset) == [ConnectionRebuildRecord.all(of: [Self.flow(1)])])
    }

    @Test func largestConnectionFitsInOneMessage() {
        var random = RandomSource(seed: 1)
        var image = Self.image(&random, bytes: TCPConnectionImage.maxQueueBytes)
        image.unread = Array(repeating: 0, count: TCPConnectionImage.maxQueueBytes)
        for offer in ConnectionMigrationOffer.split(move: 1, of: Self.addresses, [image]) {
            #expect(ConnectionMigrationMessage.offer(offer).encoded().count <= 4 << 20)
        }
    }

    @Test func malformedMessagesAreRejected() throws {
        var random = RandomSource(seed: 1)
        for message in [
            ConnectionMigrationMessage.acknowledgement(move: 1, count: 2), .withdrawn(move: 3), .abandoned([7, 8]),
            .neverReceived(move: 4),
        ]
            + ConnectionMigrationOffer.split(
                move: 9, of: Self.addresses, [Self.image(&random, bytes: 9)], toReset: [Self.flow(1)]
            ).map(ConnectionMigrationMessage.offer)
        {
            let bytes = message.encoded()
            #expect(try ConnectionMigrationMessage(decoding: bytes) == message)
            for length in 0..<bytes.count {
                #expect(throws: BinaryDecodingError.self) {
                    try ConnectionMigrationMessage(decoding: Array(bytes.prefix(length)))
                }
            }
        }
        #expect(throws: BinaryDecodingError.self) { try ConnectionMigrationMessage(decoding: [9, 1]) }
        #expect(throws: BinaryDecodingError.self) { try ConnectionMigrationMessage(decoding: [5, 6]) }
    }

    /// A node that rebuilds a connection from its record would not know about bytes that were in flight.
    @Test func recordOfAnImageIsIdleOnlyWithEmptyQueues() {
        var random = RandomSource(seed: 1)
        let idle = Self.image(&random, bytes: 0)
        let record = ConnectionRebuildRecord(idle, slot: 5)
        #expect(record.slot == 5 && record.flow == .init(local: idle.local, peer: idle.peer))
        #expect(record.idleState?.options == idle.options)
        #expect(record.idleState?.sendSequence == idle.sendSequence)
        #expect(record.idleState?.receiveSequence == idle.receiveSequence)
        var unread = idle
        unread.unread = [1]
        var unacknowledged = idle
        unacknowledged.unacknowledged = [1]
        for busy in [unread, unacknowledged] { #expect(ConnectionRebuildRecord(busy, slot: 5).idleState == nil) }
    }

    @Test func manyFlowsAreSplitIntoBatches() throws {
        let flows = (1...UInt16(ConnectionRebuildRecordBatch.maxRecords + 1)).map { port in
            ConnectionRebuildRecord.Flow(
                local: SocketAddress(ip: Self.addresses[0], port: 80),
                peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: port))
        }
        let batches = ConnectionRebuildRecordBatch.batches(of: flows)
        #expect(batches.map(\.records.count) == [ConnectionRebuildRecordBatch.maxRecords, 1])
        let decoded = try batches.flatMap { try ConnectionRebuildRecordBatch(decoding: $0.encoded()).records }
        #expect(decoded.map(\.flow) == flows && decoded.allSatisfy { $0.idleState == nil })
        #expect(ConnectionRebuildRecordBatch.batches(of: []).isEmpty)
    }

    @Test func connectionsToOtherAddressesAreRefused() {
        var random = RandomSource(seed: 1)
        let (moved, toReset) = ([Self.image(&random, bytes: 9)], [Self.flow(1)])
        for offer in ConnectionMigrationOffer.split(move: 1, of: [Self.addresses[1]], moved)
            + ConnectionMigrationOffer.split(move: 1, of: [Self.addresses[0]], moved, toReset: toReset)
        {
            #expect(throws: BinaryDecodingError.self) {
                try ConnectionMigrationMessage(decoding: ConnectionMigrationMessage.offer(offer).encoded())
            }
        }
    }

    @Test(arguments: UInt64(1)...200)
    func corruptedBytesDoNotCrashTheDecoder(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let image = Self.image(&random, bytes: 20)
        for offer in ConnectionMigrationOffer.split(move: seed, of: Self.addresses, [image], toReset: [Self.flow(9)]) {
            var bytes = ConnectionMigrationMessage.offer(offer).encoded()
            for _ in 0..<4 { bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(random.below(256)) }
            _ = try? ConnectionMigrationMessage(decoding: bytes)
        }
    }
}
