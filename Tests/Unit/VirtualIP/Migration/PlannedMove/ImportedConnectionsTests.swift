import Glibc
import Posix
import Raft
import Testing
import VirtualIP

/// Tests connections that arrive from another node before their virtual address does.
@Suite(.enabled(if: TCPRepairSocket.unavailabilityReason() == nil, "needs CAP_NET_ADMIN"))
struct ImportedConnectionsTests {
    private let pair: LoopbackConnection
    private let image: TCPConnectionImage
    private let offeredAt = Instant.zero + .seconds(100)
    private var imported = ImportedConnections<RestoredConnection>()

    init() throws {
        pair = try LoopbackConnection()
        let captured = try pair.captureServer()
        image = captured.image
        captured.abandon()
        try #require(imported.beginBatch(of: 7, by: NodeID(1), at: offeredAt) > 0)
        imported.add([.socket(try TCPRepairSocket(restoring: image))], of: 7, by: NodeID(1))
        try #require(imported.count(of: 7, by: NodeID(1)) == 1)
    }

    @Test(arguments: [(179, false), (180, true), (2999, true)]) mutating func resumeWhenTheAddressArrives(
        delay: UInt64, isLate: Bool
    ) {
        let now = offeredAt + .milliseconds(delay)
        #expect(imported.expire(at: now) { _, _, _ in false }.isEmpty)
        let (timely, late) = imported.take(for: [pair.address.ip], at: now)
        #expect((isLate ? late : timely).flatMap(\.flows) == [image.flow] && timely.count + late.count == 1)
        #expect(imported.isEmpty)
    }

    /// The exporter has answered another request since its offer, so the copy ignores the client for ever.
    @Test mutating func staleCopyEndsInAReset() throws {
        let restored = imported.take(for: [pair.address.ip], at: offeredAt).timely
        let continued = try #require(RestoredConnection.resume(restored).connections.first).socket.descriptor
        try #require(send(continued, "response", 8, 0) == 8)
        #expect(try pair.clientReceives() == .bytes("response"))
        try TCPRepairSocket(capturing: FileDescriptor(owning: continued), isBusy: true).abandon()

        let stale = RestoredConnection.resume([.socket(try TCPRepairSocket(restoring: image))], mayBeStale: true)
        let server = FileDescriptor(owning: try #require(stale.connections.first).socket.descriptor)
        #expect(Poll.wait(for: server.raw, until: .now() + .seconds(60)).contains(.error))
        try pair.clientSendsWithoutWaiting("GET")
        #expect(try pair.clientReceives() == .failure(ECONNRESET))
    }

    @Test(arguments: [false, true]) mutating func withdrawalIsConfirmedUnlessASessionHasContinued(arrives: Bool) throws
    {
        let session = MigratedTLSSession(.init([1]), plaintext: [2], unsent: [3])
        let sessions = [image.flow: session]
        imported.replace(of: 7, by: NodeID(1)) { $0.continuing(sessions) }
        if arrives {
            let restored = imported.take(for: [pair.address.ip], at: offeredAt).timely
            let socket = try #require(RestoredConnection.resume(restored).connections.first).socket
            defer { close(socket.descriptor) }
            let arrived = socket.tls
            #expect(arrived?.keys.take { $0 } == [1] && arrived?.plaintext == [2] && arrived?.unsent == [3])
        }
        // A late batch must not make the move look unused again.
        _ = imported.beginBatch(of: 7, by: NodeID(1), at: offeredAt)
        let confirmations = [imported.withdraw(7, by: NodeID(1)), imported.withdraw(8, by: NodeID(1))]
        #expect(confirmations == [arrives ? .continued : .discarded, .neverReceived] && imported.isEmpty)
    }

    @Test mutating func newerOfferSupersedesTheConnectionsOfItsAddresses() {
        #expect(imported.takeSuperseded(by: 7, of: NodeID(1), for: [pair.address.ip]).isEmpty)
        #expect(imported.takeSuperseded(by: 8, of: NodeID(2), for: []).isEmpty)
        #expect(imported.takeSuperseded(by: 8, of: NodeID(2), for: [pair.address.ip]).flatMap(\.flows) == [image.flow])
        #expect(imported.isEmpty)
    }

    @Test mutating func expireIfTheAddressDoesNotArrive() {
        #expect(imported.expire(at: offeredAt + .seconds(3)) { _, _, _ in false }.flatMap(\.flows) == [image.flow])
        #expect(imported.isEmpty && imported.take(for: [pair.address.ip], at: offeredAt).timely.isEmpty)
    }

    /// Only reports from after the offer count, and not those of the offering node, which still held the address.
    @Test mutating func expireEarlyIfAnotherNodeHoldsTheAddress() {
        var queries: [(address: IPAddress, but: NodeID, since: Instant)] = []
        let expired = imported.expire(at: offeredAt + .milliseconds(200)) { address, node, since in
            queries.append((address, node, since))
            return true
        }
        #expect(expired.flatMap(\.flows) == [image.flow] && imported.isEmpty)
        #expect(queries.count == 1 && queries[0].address == pair.address.ip && queries[0].but == NodeID(1))
        #expect(queries[0].since == offeredAt + .milliseconds(100))
    }
}
