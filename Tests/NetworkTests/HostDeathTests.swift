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
    private static let without = [nil, "tcp_timestamps", "tcp_sack", "tcp_window_scaling"]

    @Test func idleOnesGoOnAtAnotherMachine() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        var clients = try Self.without.flatMap { missing in
            try Self.connect(Self.connections / Self.without.count, without: missing)
        }
        let former = try holderThatIsKnownToServe(clients.count, cluster)
        try cluster.crash(former)
        _ = try cluster.holder(otherThan: former)
        let outcomes = clients.indices.map { clients[$0].ask(.small) }
        print(OutcomeSummary(outcomes, clients.map(\.waited)))
        // On a busy machine, clients learn the address's new location late, and connections that take too long to
        // rebuild are reset.
        let least = getenv("GWNODE_CONNECTIONS") == nil ? 1 : outcomes.count * 99 / 100
        #expect(outcomes.count { $0 == .answered } >= least, "\(cluster.logs())")
        #expect(outcomes.allSatisfy { $0 != .wrong && $0 != .silent })
        #expect(backend.problems == [])
    }

    /// A machine that was only disconnected still has its own copy of the connections that another machine rebuilt.
    @Test func whatWentOnElsewhereComesBackToAMachineThatLives() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        var clients = try Self.connect(40, without: nil)
        let former = try holderThatIsKnownToServe(clients.count, cluster)
        try cluster.network.cut(former)
        let next = try cluster.holder(otherThan: former)
        for client in clients.indices { #expect(clients[client].ask(.small) == .answered, "\(cluster.logs())") }
        try cluster.network.mend(former)
        for node in cluster.network.nodes { try cluster.waitUntilWell(node) }
        #expect(!cluster.logs().contains("small packets"), "a pulled cable loses packets of all sizes")
        try waitUntilKnown(clients.count, by: next, cluster)
        // The node could not reach the backends either, and has to detect that they are up again.
        let own = try #require(SocketAddress("\(VirtualNetwork.address(of: former)):8080"))
        let reaches = eventually {
            var client = KeepAliveClient(to: own, number: 900)
            return client?.ask(.small) == .answered ? true : nil
        }
        try #require(reaches == true, "\(cluster.logs())")
        try cluster.order(["leader", "transfer", "--to", "gw\(former)"], at: next)
        #expect(try cluster.holder(otherThan: next) == former)
        for client in clients.indices { #expect(clients[client].ask(.small) == .answered, "\(cluster.logs())") }
        #expect(backend.problems == [])
    }

    /// The machine dies after executing a request, and neither the response nor the TCP acknowledgement reaches the
    /// client. The client retransmits the request to a machine that cannot know whether it was executed.
    @Test func noRequestIsCarriedOutTwice() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        var clients = try Self.connect(40, without: nil)
        let former = try holderThatIsKnownToServe(clients.count, cluster)
        try cluster.network.loseWhatIsSent(by: former, from: Self.addresses)
        for client in clients.indices { clients[client].send(client < 20 ? .order : .small) }
        #expect(eventually { backend.carriedOut.count == 20 ? true : nil } == true)
        try cluster.crash(former)
        _ = try cluster.holder(otherThan: former)
        let outcomes = clients.indices.map { clients[$0].receive() }
        print(OutcomeSummary(outcomes, clients.map(\.waited)))
        #expect(outcomes[..<20].allSatisfy { $0 == .ended }, "an order that nobody may repeat\n\(cluster.logs())")
        #expect(outcomes[20...].allSatisfy { $0 == .answered || $0 == .ended }, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// On these connections, the latest request arrived after the last record was shared.
    @Test func whoWaitsForAnAnswerIsToldThatNoneComes() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        var clients = try Self.connect(20, without: nil)
        let former = try holderThatIsKnownToServe(clients.count, cluster)
        Self.orderInVain(&clients, backend)
        try cluster.crash(former)
        _ = try cluster.holder(otherThan: former)
        let outcomes = clients.indices.map { clients[$0].receive() }
        print(OutcomeSummary(outcomes, clients.map(\.waited)))
        #expect(outcomes.allSatisfy { $0 == .ended }, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// The next holder's packets to the clients are lost, and it hands the addresses over while it is still trying to
    /// reset the connections.
    @Test func whoDidNotHearOfTheEndIsToldByTheHolderAfterTheNext() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster.forLastingConnections()
        var clients = try Self.connect(20, without: nil)
        let former = try holderThatIsKnownToServe(clients.count, cluster)
        Self.orderInVain(&clients, backend)
        for node in cluster.network.nodes where node != former {
            try cluster.network.loseWhatIsSent(by: node, from: Self.addresses)
        }
        try cluster.crash(former)
        // The next holder has the addresses, but its packets are dropped, so it can be found only by its interface.
        let address = Self.addresses[0].ip.description
        let found = eventually {
            cluster.network.nodes.first { $0 != former && (try? cluster.network.holds($0, address)) == true }
        }
        let next = try #require(found, "\(cluster.logs())")
        let hasEnded = eventually { cluster.endedConnections(of: next) == clients.count ? true : nil }
        try #require(hasEnded == true, "\(cluster.logs())")
        for node in cluster.network.nodes where node != former && node != next {
            try cluster.network.loseNothing(by: node)
        }
        try cluster.transfer(from: next)
        _ = try cluster.holder(otherThan: next)
        let outcomes = clients.indices.map { clients[$0].receive() }
        print(OutcomeSummary(outcomes, clients.map(\.waited)))
        #expect(outcomes.allSatisfy { $0 == .ended }, "\(cluster.logs())")
        #expect(backend.problems == [])
    }

    /// Sends a POST on every connection, and waits until the backend has executed them all without responding.
    private static func orderInVain(_ clients: inout [KeepAliveClient], _ backend: NumberedBackend) {
        backend.isSilent = true
        for client in clients.indices { clients[client].send(.order) }
        let count = clients.count
        #expect(eventually { backend.carriedOut.count == count ? true : nil } == true)
    }

    /// Connects clients to the addresses in turn, and completes one request on each connection.
    private static func connect(_ count: Int, without setting: String?) throws -> [KeepAliveClient] {
        if let setting { try set(setting, "0") }
        defer { if let setting { try? set(setting, "1") } }
        return try (0..<count).map { try answered(UInt32($0), at: addresses[$0 % addresses.count]) }
    }

    /// Returns a client that has completed one request, sent promptly after connecting. If the connection were idle for
    /// longer before that, the holder would share a record that the test cannot tell from a later one.
    private static func answered(_ number: UInt32, at address: SocketAddress) throws -> KeepAliveClient {
        let found = eventually { () -> KeepAliveClient? in
            let began = Instant.now()
            guard var client = KeepAliveClient(to: address, number: number) else { return nil }
            client.send(.small)
            let wasSoon = .now() - began < .milliseconds(100)
            return client.receive() == .answered && wasSoon ? client : nil
        }
        return try #require(found)
    }

    private static func set(_ setting: String, _ value: String) throws {
        try #require(Program.run("sysctl", ["-w", "net.ipv4.\(setting)=\(value)"]).succeeded)
    }

    /// Waits until the other nodes have records of the holder's `count` connections, and returns the holder.
    private func holderThatIsKnownToServe(_ count: Int, _ cluster: NetworkCluster) throws -> Int {
        let holder = try cluster.holder()
        try waitUntilKnown(count, by: holder, cluster)
        return holder
    }

    /// Waits until all other nodes have records of at least `count` connections to `holder`.
    private func waitUntilKnown(_ count: Int, by holder: Int, _ cluster: NetworkCluster) throws {
        let isKnown = eventually {
            cluster.network.nodes.allSatisfy { $0 == holder || (cluster.knownConnections(of: $0) ?? 0) >= count }
                ? true : nil
        }
        try #require(isKnown == true, "\(count) connections are known\n\(cluster.logs())")
    }
}

private struct OutcomeSummary: CustomStringConvertible {
    let description: String

    init(_ outcomes: [KeepAliveClient.Outcome], _ waited: [Nanoseconds]) {
        func count(_ outcome: KeepAliveClient.Outcome) -> Int { outcomes.count { $0 == outcome } }
        description =
            "after the death of a machine \(count(.answered)) of \(outcomes.count) requests were answered, "
            + "\(count(.ended)) connections ended, \(count(.silent)) were silent; longest wait \(waited.max() ?? .zero)"
    }
}
