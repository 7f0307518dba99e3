import Glibc
import Model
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
    private static let connections = environmentValue("GWNODE_CONNECTIONS") ?? 300
    private static let kills = environmentValue("GWNODE_MOVES") ?? 3

    private static func environmentValue(_ name: String) -> Int? { getenv(name).flatMap { Int(String(cString: $0)) } }

    @Test func idleConnectionsMigrateToNextHolder() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        var clients = try IdleClients(Self.connections, to: Self.addresses, IdleClients.TCPVariant.allCases)
        for round in 1...2 {
            try #require(clients.requestOnAll() == [], "\(cluster.logs())")
            let oldHolder = try cluster.waitForHolder()
            try waitUntilGuarded(Self.connections, by: oldHolder, cluster)
            cluster.signal(SIGKILL, oldHolder)
            cluster.waitForExit(oldHolder)
            let next = try cluster.waitForHolder(otherThan: oldHolder)
            let isMoved = eventually {
                cluster.movedConnections("here", of: next).flatMap { $0 >= Self.connections ? true : nil }
            }
            try #require(isMoved == true, "\(cluster.logs())")
            #expect(clients.requestOnAll() == [], "\(cluster.logs())")
            print("the longest answer after the death of a process took \(clients.maxLatency)")
            if round == 1 {
                try cluster.start(oldHolder)
                try cluster.waitUntilHealthy(oldHolder)
            }
        }
        #expect(backend.problems == [])
    }

    @Test func idleConnectionsOfABorrowerMigrateToTheLeader() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let addresses = ["10.77.0.100", "10.77.0.101", "10.77.0.102"]
        let cluster = try NetworkCluster(timing: .wan, addresses: addresses, isSpread: true, hasNumberedBackend: true)
        let loan = eventually(every: 50) { () -> (address: String, borrower: Int, leader: Int)? in
            let holders = addresses.flatMap { (try? cluster.network.holders(of: $0)) ?? [] }
            guard holders.count == 3, Set(holders).count == 3, let leader = try? cluster.leader(via: 1) else {
                return nil
            }
            return zip(addresses, holders).first { $0.1 != leader }.map { ($0.0, $0.1, leader) }
        }
        let (address, borrower, leader) = try #require(loan, "\(cluster.logs())")
        var clients = try IdleClients(10, to: [SocketAddress("\(address):8080")!])
        try #require(clients.requestOnAll() == [], "\(cluster.logs())")
        try waitUntilGuarded(10, by: borrower, cluster)
        cluster.signal(SIGKILL, borrower)
        let isTaken = eventually {
            cluster.log("gw\(leader)").contains("took over 10 open connections of a killed node") ? true : nil
        }
        try #require(isTaken == true, "\(cluster.logs())")
        #expect(clients.requestOnAll() == [], "\(cluster.logs())")
    }

    /// In a single-node cluster no other node can take the connections, so the restarted gateway does.
    @Test func idleConnectionsSurviveGatewayRestart() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration(nodes: 1)
        var clients = try IdleClients(Self.connections, to: Self.addresses)
        try #require(clients.requestOnAll() == [], "\(cluster.logs())")
        try waitUntilGuarded(Self.connections, by: 1, cluster)
        cluster.signal(SIGKILL, 1)
        cluster.waitForExit(1)
        try cluster.start(1)
        #expect(clients.requestOnAll() == [], "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// A connection whose request the process had started to handle is reset immediately. Bytes that the process never
    /// read migrate with their connection.
    @Test func inFlightRequestsAreReset() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        let inFlight = try #require(BlockingConnection(to: NetworkCluster.service))
        let partial = try #require(BlockingConnection(to: NetworkCluster.service))
        let oldHolder = try cluster.waitForHolder()
        try waitUntilGuarded(2, by: oldHolder, cluster)
        #expect(inFlight.send(NumberedRequest(.silent, 1).bytes))
        #expect(eventually { backend.silentRequestCount == 1 ? true : nil } == true)
        let request = NumberedRequest(.small, 2)
        #expect(partial.send(Array(request.bytes.prefix(10))))
        cluster.signal(SIGKILL, oldHolder)
        cluster.waitForExit(oldHolder)
        #expect(inFlight.receive() == nil && !inFlight.hasTimedOut, "\(cluster.logs())")
        _ = try cluster.waitForHolder(otherThan: oldHolder)
        // The process may or may not have read the partial request. Either way, the client must not hang.
        if partial.send(Array(request.bytes.dropFirst(10))), let response = partial.receive() {
            #expect(NumberedRequest.bytesEqual(response.body, request.responseBody))
        }
        #expect(!partial.hasTimedOut, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// The guard does not hold these connections yet, and the other nodes may have no record of them. The packets that
    /// the kernel sends when closing them are dropped, as happens when it closes them only after the addresses have
    /// left the machine.
    @Test(arguments: [1, 3]) func recentConnectionsAreReset(nodes: Int) throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        backend.withholdsResponses = true
        let cluster = try NetworkCluster.forMigration(nodes: nodes)
        let oldHolder = try cluster.waitForHolder()
        var clients = try (0..<70).map { client in
            try #require(KeepAliveClient(to: Self.addresses[client % 2], number: UInt32(client)))
        }
        for client in clients.indices { clients[client].send(.order) }
        try #require(eventually { backend.executed.count == clients.count ? true : nil } == true, "\(cluster.logs())")
        try cluster.network.dropPacketsSent(by: oldHolder, from: Self.addresses)
        cluster.signal(SIGKILL, oldHolder)
        cluster.waitForExit(oldHolder)
        if nodes == 1 {
            let address = Self.addresses[0].ip.description
            let isReleased = eventually { (try? cluster.network.holds(oldHolder, address)) == false ? true : nil }
            try #require(isReleased == true, "\(cluster.logs())")
            try cluster.network.stopDropping(by: oldHolder)
            try cluster.start(oldHolder)
        }
        for client in clients.indices { try #require(clients[client].receive() == .closed, "\(cluster.logs())") }
        #expect(backend.problems == [])
    }

    /// Checks that each response matches its request, no request is executed twice, and no client hangs. Between
    /// requests, each client waits about as long as a connection takes to count as idle.
    ///
    /// A client that connects at the moment of the kill cannot be notified. So each client sends a few requests before
    /// the kill, and reconnects only after it.
    @Test func busyConnectionsCloseOrContinueWithoutMixingResponses() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        let load = try NumberedLoad(clients: 12, to: Self.addresses, allowsReconnect: true)
        var oldHolder = try cluster.waitForHolder()
        for _ in 0..<Self.kills where load.problems.isEmpty {
            for _ in 0..<5 { #expect(eventually { load.hasProgressed() ? true : nil } == true) }
            let next = try load.withoutNewConnections {
                cluster.signal(SIGKILL, oldHolder)
                cluster.waitForExit(oldHolder)
                return try cluster.waitForHolder(otherThan: oldHolder)
            }
            try cluster.start(oldHolder)
            try cluster.waitUntilHealthy(oldHolder)
            oldHolder = next
        }
        #expect(eventually { load.hasProgressed() ? true : nil } == true)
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
