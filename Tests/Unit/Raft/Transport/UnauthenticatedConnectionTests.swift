import Glibc
import Posix
import Raft
import TLS
import Testing

/// Tests connections that do not identify their node, or cannot prove their identity.
@Suite(.serialized, .timeLimit(.minutes(20)))
struct UnauthenticatedConnectionTests {
    typealias TransportNode = PeerTransportTests.TransportNode

    /// Opens a connection from `source`, which is a loopback address.
    private func connect(from source: UInt32 = 0x7f00_0001, to address: SocketAddress) throws -> FileDescriptor {
        let socket = FileDescriptor(owning: Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0))
        let local = SocketAddress(ip: IPAddress(v4: source), port: 0)
        try #require(local.withSockaddr { bind(socket.raw, $0, $1) } == 0)
        try #require(address.withSockaddr { Glibc.connect(socket.raw, $0, $1) } == 0)
        return socket
    }

    private static let peekFlags = Int32(MSG_PEEK) | Int32(MSG_DONTWAIT)

    /// Keeps a group of sockets open until it is deallocated.
    private final class SocketGroup {
        let sockets: [Int32]
        init(_ sockets: [Int32]) { self.sockets = sockets }
        deinit { for socket in sockets { close(socket) } }
    }

    private func openSockets(_ count: Int, from source: UInt32, to address: SocketAddress) throws -> SocketGroup {
        SocketGroup(
            try (0..<count).map { _ in
                let socket = try connect(from: source, to: address)
                return fcntl(socket.raw, F_DUPFD_CLOEXEC, 0)
            })
    }

    @Test func eachTurnAdvancesAtMostOneHandshake() throws {
        let authority = try CertificateAuthority.generate(name: "test", days: 1).authority
        let one = try TransportNode(
            1, certificate: PeerTransportTests.makeCertificate(1, by: authority, trusting: authority))
        let rogue = try PeerTransportTests.makeCertificate(2, by: authority, trusting: authority)
        let group = try openSockets(30, from: 0x7f00_0001, to: one.address)
        for socket in group.sockets {
            let session = try InMemoryTLSConnection(rogue.context, .client)
            try session.startHandshake()
            var hello: [UInt8] = []
            session.takeOutput { hello.append(contentsOf: $0) }
            #expect(send(socket, hello, hello.count, 0) == hello.count)
        }
        var answered = 0
        // The transport's clock stands still, so that no handshake times out on a slow machine.
        let start = Instant.now()
        while answered < group.sockets.count {
            try #require(Instant.now() < start + .seconds(120))
            try one.turn(at: start)
            let now = group.sockets.count { socket in
                var byte: UInt8 = 0
                return recv(socket, &byte, 1, Self.peekFlags) > 0
            }
            #expect(now <= answered + 1)
            answered = now
        }
    }

    @Test func unauthenticatedConnectionsCannotLockOutAPeer() throws {
        let one = try TransportNode(1)
        // Together these connections would fill every slot, and each source address exceeds its share.
        let groups = try (9...13 as ClosedRange<UInt32>).map {
            try openSockets(40, from: 0x7f00_0000 + $0, to: one.address)
        }
        let two = try TransportNode(2)
        let addressBook = [one, two].map { PeerAddress(id: $0.id, address: $0.address.description) }
        for peer in [one, two] { peer.transport.connect(to: addressBook) }
        let deadline = Instant.now() + .seconds(20)
        while !two.isConnected(to: 1), Instant.now() < deadline { for peer in [one, two] { try peer.turn() } }
        #expect(two.isConnected(to: 1))
        #expect(groups.count == 5)
    }

    // MARK: Nodes whose data was rolled back

    private func connects(_ one: TransportNode, _ two: TransportNode, turns: Int = 2000) throws -> Bool {
        let heartbeat = RaftMessage.heartbeat(Heartbeat(term: Term(1), stamp: .never, commit: LogIndex(1)))
        let addressBook = [one, two].map { PeerAddress(id: $0.id, address: $0.address.description) }
        for peer in [one, two] { peer.transport.connect(to: addressBook) }
        for _ in 0..<turns {
            for peer in [one, two] { try peer.turn() }
            two.transport.send(heartbeat, to: NodeID(1))
            if !one.messages.isEmpty { return true }
        }
        return false
    }

    private final class Core: PeerAdmissionDelegate {
        var raft = CoreCluster()[1]

        func introduction(starts: NodeStartHistory) -> NodeStartHistoryMessage { raft.introduction(starts: starts) }

        func knownStart(of peer: NodeID) -> NodeStartHistory.Start? { raft.standing.peerStarts.nodes[peer]?.start }

        func admits(_ peer: NodeID, incarnation: UInt64, _ message: NodeStartHistoryMessage, at now: Instant) -> Bool {
            raft.admits(peer, incarnation: incarnation, message, at: now)
        }
    }

    @Test func peerWithRolledBackDataIsRefused() throws {
        let core = Core()
        func connect(marks: [UInt64]) throws -> (isConnected: Bool, refusal: PeerRefusal?) {
            let one = try TransportNode(1, registry: PeerIncarnationFile([NodeID(2): 2]))
            one.transport.delegate = core
            let isConnected = try connects(one, TransportNode(2, starts: NodeStartHistory(marks: marks)))
            return (isConnected, one.transport.peers(at: .now())[0].refusal)
        }
        #expect(try connect(marks: [1, 2]) == (true, nil))
        #expect(try connect(marks: [1, 7]) == (false, .rolledBack(NodeID(2))))
        #expect(try connect(marks: [1, 2, 3]) == (true, nil))
        #expect(core.knownStart(of: NodeID(2)) == .init(number: 3, mark: 3))
    }

    // MARK: Name resolution

    @Test func triesResolvedAddressesInOrder() throws {
        let one = try TransportNode(1)
        let two = try TransportNode(2)
        one.transport.connect(to: [PeerAddress(id: NodeID(2), address: "two.test:8101")])
        two.transport.connect(to: [PeerAddress(id: NodeID(1), address: one.address.description)])
        try one.turn()
        // Nothing listens on the first resolved address.
        let unreachable = SocketAddress(ip: IPAddress(v4: 0x7f00_0063), port: two.address.port)
        one.transport.handleResolution(.init(address: "two.test:8101", found: [unreachable, two.address]), at: .now())
        let deadline = Instant.now() + .seconds(20)
        while !one.isConnected(to: 2), Instant.now() < deadline { for peer in [one, two] { try peer.turn() } }
        #expect(one.isConnected(to: 2))
        #expect(one.transport.peers(at: .now())[0].resolved == two.address)
    }

    @Test func resolvesLocalhostToUniqueLoopbackAddresses() {
        let found = HostResolver.system("localhost").found
        #expect(found.allSatisfy(\.isLoopback) && !found.isEmpty && Set(found).count == found.count)
    }
}
