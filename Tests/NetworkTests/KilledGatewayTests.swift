import Glibc
import Namespaces
import Posix
import Testing
import Waiting

/// Tests client connections that outlive the gateway process, because the guard holds their descriptors.
///
/// Set `GWNODE_CONNECTIONS=3000 GWNODE_MOVES=50` for more connections and more kills.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct KilledGatewayTests {
    private static let addresses = [NetworkCluster.service, NetworkCluster.service6]
    private static let connections = number("GWNODE_CONNECTIONS") ?? 300
    private static let kills = number("GWNODE_MOVES") ?? 3

    private static func number(_ name: String) -> Int? { getenv(name).flatMap { Int(String(cString: $0)) } }

    @Test func idleOnesGoOnAtTheNextHolder() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        var clients = try IdleClients(Self.connections, to: Self.addresses, IdleClients.TCPVariant.allCases)
        for round in 1...2 {
            try #require(clients.ask() == [], "\(cluster.logs())")
            let former = try cluster.holder()
            try waitUntilGuarded(Self.connections, by: former, cluster)
            cluster.signal(SIGKILL, former)
            cluster.waitForEnd(former)
            let next = try cluster.holder(otherThan: former)
            let isMoved = eventually {
                cluster.movedConnections("here", of: next).flatMap { $0 >= Self.connections ? true : nil }
            }
            try #require(isMoved == true, "\(cluster.logs())")
            #expect(clients.ask() == [], "\(cluster.logs())")
            print("the longest answer after the death of a process took \(clients.longest)")
            if round == 1 {
                try cluster.start(former)
                try cluster.waitUntilWell(former)
            }
        }
        #expect(backend.problems == [])
    }

    /// In a single-node cluster no other node can take the connections, so the restarted gateway does.
    @Test func idleOnesGoOnWithTheGatewayThatIsStartedAgain() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections(nodes: 1)
        var clients = try IdleClients(Self.connections, to: Self.addresses)
        try #require(clients.ask() == [], "\(cluster.logs())")
        try waitUntilGuarded(Self.connections, by: 1, cluster)
        cluster.signal(SIGKILL, 1)
        cluster.waitForEnd(1)
        try cluster.start(1)
        #expect(clients.ask() == [], "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// A connection whose request the process had started to handle is reset immediately. Bytes that the process never
    /// read migrate with their connection.
    @Test func requestsUnderWayAreReset() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        let begun = try #require(BlockingConnection(to: NetworkCluster.service))
        let half = try #require(BlockingConnection(to: NetworkCluster.service))
        let former = try cluster.holder()
        try waitUntilGuarded(2, by: former, cluster)
        #expect(begun.send(NumberedRequest(.silent, 1).bytes))
        #expect(eventually { backend.silent == 1 ? true : nil } == true)
        let request = NumberedRequest(.small, 2)
        #expect(half.send(Array(request.bytes.prefix(10))))
        cluster.signal(SIGKILL, former)
        cluster.waitForEnd(former)
        #expect(begun.receive() == nil && !begun.hasTimedOut, "\(cluster.logs())")
        _ = try cluster.holder(otherThan: former)
        // The process may or may not have read the partial request. Either way, the client must not hang.
        if half.send(Array(request.bytes.dropFirst(10))), let answer = half.receive() {
            #expect(NumberedRequest.isSame(answer.body, request.answer))
        }
        #expect(!half.hasTimedOut, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// The guard does not hold these connections yet, and the other nodes may have no record of them. The packets that
    /// the kernel sends when closing them are dropped, as happens when it closes them only after the addresses have
    /// left the machine.
    @Test(arguments: [1, 3]) func whoConnectedAMomentAgoIsTold(nodes: Int) throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        backend.isSilent = true
        let cluster = try NetworkCluster.forLastingConnections(nodes: nodes)
        let former = try cluster.holder()
        var clients = try (0..<70).map { client in
            try #require(KeepAliveClient(to: Self.addresses[client % 2], number: UInt32(client)))
        }
        for client in clients.indices { clients[client].send(.order) }
        try #require(eventually { backend.carriedOut.count == clients.count ? true : nil } == true, "\(cluster.logs())")
        try cluster.network.loseWhatIsSent(by: former, from: Self.addresses)
        cluster.signal(SIGKILL, former)
        cluster.waitForEnd(former)
        if nodes == 1 {
            let address = Self.addresses[0].ip.description
            let isOff = eventually { (try? cluster.network.holds(former, address)) == false ? true : nil }
            try #require(isOff == true, "\(cluster.logs())")
            try cluster.network.loseNothing(by: former)
            try cluster.start(former)
        }
        for client in clients.indices { try #require(clients[client].receive() == .ended, "\(cluster.logs())") }
        #expect(backend.problems == [])
    }

    /// Checks that each response matches its request, no request is executed twice, and no client hangs. Between
    /// requests, each client waits about as long as a connection takes to count as idle.
    ///
    /// A client that connects at the moment of the kill cannot be notified. So each client sends a few requests before
    /// the kill, and reconnects only after it.
    @Test func busyOnesEndOrGoOnAndNothingIsMixedUp() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        let load = try NumberedLoad(clients: 12, to: Self.addresses, mayEnd: true)
        var former = try cluster.holder()
        for _ in 0..<Self.kills where load.problems.isEmpty {
            for _ in 0..<5 { #expect(eventually { load.isAnsweredAgain() ? true : nil } == true) }
            let next = try load.withoutNewConnections {
                cluster.signal(SIGKILL, former)
                cluster.waitForEnd(former)
                return try cluster.holder(otherThan: former)
            }
            try cluster.start(former)
            try cluster.waitUntilWell(former)
            former = next
        }
        #expect(eventually { load.isAnsweredAgain() ? true : nil } == true)
        load.stop()
        #expect(load.problems == [], "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    private func waitUntilGuarded(_ count: Int, by node: Int, _ cluster: NetworkCluster) throws {
        let isGuarded = eventually { () -> Bool? in
            cluster.guardedConnections(of: node).flatMap { $0 >= count ? true : nil }
        }
        try #require(isGuarded == true, "\(cluster.logs())")
    }
}
