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
    private var imported = ImportedConnections()

    init() throws {
        pair = try LoopbackConnection()
        let captured = try pair.captureServer()
        image = captured.image
        captured.abandon()
        imported.add([image], to: [pair.address.ip], of: 7, by: NodeID(1), at: offeredAt)
        try #require(imported.count(of: 7, by: NodeID(1)) == 1)
    }

    @Test mutating func resumeWhenTheAddressArrives() {
        #expect(imported.expire(at: offeredAt + .milliseconds(2999)) { _, _, _ in false } == [])
        #expect(imported.take(for: [pair.address.ip]).sockets.map(\.image.flow) == [image.flow])
        #expect(imported.isEmpty)
    }

    @Test(arguments: [false, true]) mutating func withdrawalIsConfirmedUnlessASessionHasContinued(arrives: Bool) throws
    {
        let session = MigratedTLSSession(.init([1]), plaintext: [2], unsent: [3])
        let sessions = try TunnelOfferChunk.split(move: 7, [], sessions: [image.flow: session])[0].contents().sessions
        imported.expectSessions(of: 7, by: NodeID(1))
        _ = imported.add(tunnels: [], sessions: sessions, of: 7, by: NodeID(1), at: offeredAt)
        if arrives {
            let arrived = imported.take(for: [pair.address.ip]).sessions[image.flow]
            #expect(arrived?.keys.take { $0 } == [1] && arrived?.plaintext == [2] && arrived?.unsent == [3])
        }
        let confirmations = [imported.withdraw(7, by: NodeID(1)), imported.withdraw(8, by: NodeID(1))]
        #expect(confirmations == [!arrives, false] && imported.isEmpty)
    }

    @Test mutating func expireIfTheAddressDoesNotArrive() {
        #expect(imported.expire(at: offeredAt + .seconds(3)) { _, _, _ in false } == [image.flow])
        #expect(imported.isEmpty && imported.take(for: [pair.address.ip]).sockets.isEmpty)
    }

    /// Only reports from after the offer count, and not those of the offering node, which still held the address.
    @Test mutating func expireEarlyIfAnotherNodeHoldsTheAddress() {
        var queries: [(address: IPAddress, but: NodeID, since: Instant)] = []
        let expired = imported.expire(at: offeredAt + .milliseconds(200)) { address, node, since in
            queries.append((address, node, since))
            return true
        }
        #expect(expired == [image.flow] && imported.isEmpty)
        #expect(queries.count == 1 && queries[0].address == pair.address.ip && queries[0].but == NodeID(1))
        #expect(queries[0].since == offeredAt + .milliseconds(100))
    }
}
