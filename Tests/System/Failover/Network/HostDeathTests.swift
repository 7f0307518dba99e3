import Glibc
import Namespaces
import Posix
import Testing
import Waiting

/// Tests client connections that outlive the machine that accepted them.
///
/// CI uses few connections. Set `GWNODE_CONNECTIONS=3000` for more.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct HostDeathTests {
    private static let addresses = [NetworkCluster.service, NetworkCluster.service6]
    private static let connections = getenv("GWNODE_CONNECTIONS").flatMap { Int(String(cString: $0)) } ?? 300

    /// The sysctl of the TCP option that each group of clients disables. Nil disables none.
    private static let disabledTCPOptions = [nil, "tcp_timestamps", "tcp_sack", "tcp_window_scaling"]

    @Test func idleConnectionsAreRebuiltOnAnotherMachine() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        var clients = try Self.disabledTCPOptions.flatMap { option in
            try Self.connect(Self.connections / Self.disabledTCPOptions.count, without: option)
        }
        let oldHolder = try waitForHolderToShare(clients.count, cluster)
        try cluster.crash(oldHolder)
        _ = try cluster.waitForHolder(otherThan: oldHolder)
        let outcomes = clients.indices.map { clients[$0].roundTrip(.small) }
        print(OutcomeSummary(outcomes, clients.map(\.waitTime)))
        // On a busy machine, clients learn the address's new location late, and connections that take too long to
        // rebuild are reset.
        let minResponses = getenv("GWNODE_CONNECTIONS") == nil ? 1 : outcomes.count * 99 / 100
        #expect(outcomes.count { $0 == .responded } >= minResponses, "\(cluster.logs())")
        #expect(outcomes.allSatisfy { $0 != .wrongResponse && $0 != .timedOut })
        #expect(backend.problems == [])
    }

    /// A machine that was only disconnected still has its own copy of the connections that another machine rebuilt.
    @Test func rebuiltConnectionsMigrateBackToReconnectedMachine() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        var clients = try Self.connect(40, without: nil)
        let oldHolder = try waitForHolderToShare(clients.count, cluster)
        try cluster.network.disconnect(oldHolder)
        let next = try cluster.waitForHolder(otherThan: oldHolder)
        for client in clients.indices { #expect(clients[client].roundTrip(.small) == .responded, "\(cluster.logs())") }
        try cluster.network.reconnect(oldHolder)
        for node in cluster.network.nodes { try cluster.waitUntilHealthy(node) }
        #expect(!cluster.logs().contains("small packets"), "a pulled cable loses packets of all sizes")
        try waitUntilShared(clients.count, by: next, cluster)
        // The node could not reach the backends either, and has to detect that they are up again.
        let nodeAddress = try #require(SocketAddress("\(VirtualNetwork.address(of: oldHolder)):8080"))
        let reachesBackend = eventually {
            var client = KeepAliveClient(to: nodeAddress, number: 900)
            return client?.roundTrip(.small) == .responded ? true : nil
        }
        try #require(reachesBackend == true, "\(cluster.logs())")
        try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(oldHolder)"], at: next)
        #expect(try cluster.waitForHolder(otherThan: next) == oldHolder)
        for client in clients.indices { #expect(clients[client].roundTrip(.small) == .responded, "\(cluster.logs())") }
        #expect(backend.problems == [])
    }

    /// The machine dies after executing a request, and neither the response nor the TCP acknowledgement reaches the
    /// client. The client retransmits the request to a machine that cannot know whether it was executed.
    @Test func noRequestIsExecutedTwice() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        var clients = try Self.connect(40, without: nil)
        let oldHolder = try waitForHolderToShare(clients.count, cluster)
        try cluster.network.dropPacketsSent(by: oldHolder, from: Self.addresses)
        for client in clients.indices { clients[client].send(client < 20 ? .order : .small) }
        #expect(eventually { backend.executed.count == 20 ? true : nil } == true)
        try cluster.crash(oldHolder)
        _ = try cluster.waitForHolder(otherThan: oldHolder)
        let outcomes = clients.indices.map { clients[$0].receive() }
        print(OutcomeSummary(outcomes, clients.map(\.waitTime)))
        #expect(outcomes[..<20].allSatisfy { $0 == .closed }, "an order that nobody may repeat\n\(cluster.logs())")
        #expect(outcomes[20...].allSatisfy { $0 == .responded || $0 == .closed }, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// On these connections, the latest request arrived after the last record was shared.
    @Test func clientsAwaitingResponseAreReset() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        var clients = try Self.connect(20, without: nil)
        let oldHolder = try waitForHolderToShare(clients.count, cluster)
        Self.sendUnansweredOrders(&clients, backend)
        try cluster.crash(oldHolder)
        _ = try cluster.waitForHolder(otherThan: oldHolder)
        let outcomes = clients.indices.map { clients[$0].receive() }
        print(OutcomeSummary(outcomes, clients.map(\.waitTime)))
        #expect(outcomes.allSatisfy { $0 == .closed }, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// The next holder's packets to the clients are lost, and it hands the addresses over while it is still trying to
    /// reset the connections.
    @Test func missedResetsAreRepeatedByLaterHolder() throws {
        var attempt = try handOverDuringResets()
        // An attempt proves nothing if a busy machine delayed it until the resets were no longer handed over.
        for _ in 0..<4 where attempt.wasLate && !attempt.wereReset { attempt = try handOverDuringResets() }
        #expect(attempt.wereReset, "\(attempt.logs)")
    }

    /// The time until a holder has sent `ConnectionResetSchedule.Limit.probesWithoutHandover` probes.
    private static let handoverWindow = Nanoseconds.milliseconds(1260)

    private func handOverDuringResets() throws -> (wereReset: Bool, wasLate: Bool, logs: String) {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forMigration()
        var clients = try Self.connect(20, without: nil)
        let oldHolder = try waitForHolderToShare(clients.count, cluster)
        Self.sendUnansweredOrders(&clients, backend)
        for node in cluster.network.nodes where node != oldHolder {
            try cluster.network.dropPacketsSent(by: node, from: Self.addresses)
        }
        try cluster.crash(oldHolder)
        // The next holder has the addresses, but its packets are dropped, so it can be found only by its interface.
        let address = Self.addresses[0].ip.description
        let found = eventually {
            cluster.network.nodes.first { $0 != oldHolder && (try? cluster.network.holds($0, address)) == true }
        }
        let next = try #require(found, "\(cluster.logs())")
        var notYetProbedAt = Instant.now()
        let hasEnded = eventually { () -> Bool? in
            let askedAt = Instant.now()
            if cluster.endedConnections(of: next) == clients.count { return true }
            notYetProbedAt = askedAt
            return nil
        }
        try #require(hasEnded == true, "\(cluster.logs())")
        for node in cluster.network.nodes where node != oldHolder && node != next {
            try cluster.network.stopDropping(by: node)
        }
        try cluster.transfer(from: next)
        _ = try cluster.waitForHolder(otherThan: next)
        let wasLate = .now() - notYetProbedAt >= Self.handoverWindow
        let wereReset = clients.indices.allSatisfy { clients[$0].receive() == .closed }
        #expect(backend.problems == [])
        return (wereReset, wasLate, cluster.logs())
    }

    /// Sends a POST on every connection, and waits until the backend has executed them all without responding.
    private static func sendUnansweredOrders(_ clients: inout [KeepAliveClient], _ backend: NumberedBackend) {
        backend.withholdsResponses = true
        for client in clients.indices { clients[client].send(.order) }
        let count = clients.count
        #expect(eventually { backend.executed.count == count ? true : nil } == true)
    }

    /// Connects clients to the addresses in turn, and completes one request on each connection.
    private static func connect(_ count: Int, without setting: String?) throws -> [KeepAliveClient] {
        if let setting { try setSysctl(setting, "0") }
        defer { if let setting { try? setSysctl(setting, "1") } }
        return try (0..<count).map { try connectAndRequest(UInt32($0), at: addresses[$0 % addresses.count]) }
    }

    /// Returns a client that has completed one request, sent promptly after connecting. If the connection were idle for
    /// longer before that, the holder would share a record that the test cannot tell from a later one.
    private static func connectAndRequest(_ number: UInt32, at address: SocketAddress) throws -> KeepAliveClient {
        let found = eventually { () -> KeepAliveClient? in
            let start = Instant.now()
            guard var client = KeepAliveClient(to: address, number: number) else { return nil }
            client.send(.small)
            let wasPrompt = .now() - start < .milliseconds(100)
            return client.receive() == .responded && wasPrompt ? client : nil
        }
        return try #require(found)
    }

    private static func setSysctl(_ setting: String, _ value: String) throws {
        try #require(Program.run("sysctl", ["-w", "net.ipv4.\(setting)=\(value)"]).succeeded)
    }

    /// Waits until the other nodes have records of the holder's `count` connections, and returns the holder.
    private func waitForHolderToShare(_ count: Int, _ cluster: NetworkCluster) throws -> Int {
        let holder = try cluster.waitForHolder()
        try waitUntilShared(count, by: holder, cluster)
        return holder
    }

    /// Waits until all other nodes have records of at least `count` connections to `holder`.
    private func waitUntilShared(_ count: Int, by holder: Int, _ cluster: NetworkCluster) throws {
        let isShared = eventually {
            cluster.network.nodes.allSatisfy { $0 == holder || (cluster.knownConnections(of: $0) ?? 0) >= count }
                ? true : nil
        }
        try #require(isShared == true, "\(count) connections are known\n\(cluster.logs())")
    }
}

private struct OutcomeSummary: CustomStringConvertible {
    let description: String

    init(_ outcomes: [KeepAliveClient.Outcome], _ waitTimes: [Nanoseconds]) {
        func count(_ outcome: KeepAliveClient.Outcome) -> Int { outcomes.count { $0 == outcome } }
        description =
            "after the death of a machine \(count(.responded)) of \(outcomes.count) requests were answered, "
            + "\(count(.closed)) connections ended, \(count(.timedOut)) were silent; longest wait \(waitTimes.max() ?? .zero)"
    }
}
