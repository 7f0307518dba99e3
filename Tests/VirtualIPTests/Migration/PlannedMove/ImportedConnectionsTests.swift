import Posix
import Raft
import Testing
import VirtualIP

/// Tests connections that arrive from another node before their virtual address does.
@Suite(.enabled(if: TCPRepairSocket.obstacle() == nil, "needs CAP_NET_ADMIN"))
struct ImportedConnectionsTests {
    private let pair: LoopbackConnection
    private let image: TCPConnectionImage
    private let offered = Instant.zero + .seconds(100)
    private var arriving = ImportedConnections()

    init() throws {
        pair = try LoopbackConnection()
        let captured = try pair.captured()
        image = captured.image
        captured.abandon()
        arriving.add([image], to: [pair.address.ip], of: 7, by: NodeID(1), at: offered)
        try #require(arriving.count(of: 7, by: NodeID(1)) == 1)
    }

    @Test mutating func theyGoOnWhenTheAddressIsHere() {
        #expect(arriving.expire(at: offered + .milliseconds(2999)) { _, _, _ in false } == [])
        #expect(arriving.take(to: [pair.address.ip]).map(\.image.flow) == [image.flow])
        #expect(arriving.isEmpty)
    }

    @Test mutating func theyAreNamedWhenTheAddressDoesNotCome() {
        #expect(arriving.expire(at: offered + .seconds(3)) { _, _, _ in false } == [image.flow])
        #expect(arriving.isEmpty && arriving.take(to: [pair.address.ip]).isEmpty)
    }

    /// Only reports from after the offer count, and not those of the offering node, which still held the address.
    @Test mutating func theyAreNamedAtOnceWhenTheAddressWentElsewhere() {
        var asked: [(address: IPAddress, but: NodeID, since: Instant)] = []
        let late = arriving.expire(at: offered + .milliseconds(200)) { address, node, since in
            asked.append((address, node, since))
            return true
        }
        #expect(late == [image.flow] && arriving.isEmpty)
        #expect(asked.count == 1 && asked[0].address == pair.address.ip && asked[0].but == NodeID(1))
        #expect(asked[0].since == offered + .milliseconds(100))
    }
}
