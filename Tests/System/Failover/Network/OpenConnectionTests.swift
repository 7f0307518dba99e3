import Glibc
import Model
import Namespaces
import Posix
import Testing
import Waiting

/// Tests client connections that migrate away from the node that accepted them.
///
/// CI uses few connections. Set `GWNODE_CONNECTIONS=3000 GWNODE_CLIENTS=50 GWNODE_MOVES=50` for more.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct OpenConnectionTests {
    private static let addresses = [NetworkCluster.service, NetworkCluster.service6]
    private static let connections = environmentValue("GWNODE_CONNECTIONS") ?? 300
    private static let clients = environmentValue("GWNODE_CLIENTS") ?? 12
    private static let moves = environmentValue("GWNODE_MOVES") ?? 5

    private static func environmentValue(_ name: String) -> Int? { getenv(name).flatMap { Int(String(cString: $0)) } }

    @Test func idleConnectionsSurviveMove() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster(
            timing: .wan, moveTimeout: "20s", addresses: Self.addresses.map(\.ip.description),
            hasNumberedBackend: true)
        var clients = try IdleClients(Self.connections, to: Self.addresses)
        try #require(clients.requestOnAll() == [], "\(cluster.logs())")
        for _ in 0..<2 {
            let oldHolder = try cluster.waitForHolder()
            try cluster.transfer(from: oldHolder)
            _ = try cluster.waitForHolder(otherThan: oldHolder)
            #expect(clients.requestOnAll() == [], "\(cluster.logs())")
        }
        #expect(backend.problems == [])
    }

    /// The other machines each closed a connection with the same addresses and ports first, so they keep it in
    /// TIME-WAIT for a minute.
    @Test func connectionFromReusedPortMigratesOrIsReset() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster(timing: .wan, hasNumberedBackend: true)
        var holder = try cluster.waitForHolder()
        let others = cluster.network.nodes.filter { $0 != holder }
        var port: UInt16?
        for next in others + [holder] {
            port = try requestAndClose(from: port)
            try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(next)"], at: holder)
            #expect(try cluster.waitForHolder(otherThan: holder) == next)
            holder = next
        }
        let client = try #require(try connect(from: port), "the port is free again")
        try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(others[0])"], at: holder)
        let request = NumberedRequest(.small, 10)
        #expect(client.send(request.bytes))
        let response = try #require(client.receive(), "\(cluster.logs())")
        #expect(NumberedRequest.bytesEqual(response.body, request.responseBody))
        holder = try cluster.waitForHolder(otherThan: holder)
        // From here on, only the next holder can tell the client that the connection is gone.
        backend.withholdsResponses = true
        #expect(client.send(NumberedRequest(.order, 11).bytes))
        #expect(eventually { backend.executed.count == 1 ? true : nil } == true)
        try cluster.network.dropPacketsSent(by: holder, from: [NetworkCluster.service])
        cluster.signal(SIGKILL, holder)
        cluster.waitForExit(holder)
        #expect(client.receive() == nil && !client.hasTimedOut, "\(cluster.logs())")
    }

    /// Connects from `port` as soon as it is free. TCP timestamps are off, because they would distinguish the new
    /// connection from an earlier one.
    private func connect(from port: UInt16?) throws -> BlockingConnection? {
        try IdleClients.TCPVariant.withoutTimestamps.apply {
            eventually { BlockingConnection(to: NetworkCluster.service, from: port) }
        }
    }

    /// Sends one request, lets the gateway close the connection first, and returns the client's port.
    private func requestAndClose(from port: UInt16?) throws -> UInt16? {
        let connection = try #require(try connect(from: port))
        let request = String(decoding: NumberedRequest(.small, 1).bytes, as: UTF8.self)
        let closingRequest = request.replacing("\r\n\r\n", with: "\r\nConnection: close\r\n\r\n")
        #expect(connection.send(Array(closingRequest.utf8)))
        _ = try #require(connection.receive())
        #expect(connection.receive() == nil && !connection.hasTimedOut)
        return connection.port
    }

    /// The requests stay in flight for longer than `moveTimeout`.
    @Test func overdueRequestsGetAnError() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster(
            timing: .wan, moveTimeout: "100ms", addresses: Self.addresses.map(\.ip.description),
            hasNumberedBackend: true)
        var clients = try (0..<20).map { client in
            try #require(KeepAliveClient(to: Self.addresses[client % Self.addresses.count], number: UInt32(client)))
        }
        for client in clients.indices { #expect(clients[client].roundTrip(.small) == .responded) }
        backend.withholdsResponses = true
        for client in clients.indices where client < 10 { clients[client].send(.order) }
        #expect(eventually { backend.executed.count == 10 ? true : nil } == true)
        let oldHolder = try cluster.waitForHolder()
        try cluster.transfer(from: oldHolder)
        _ = try cluster.waitForHolder(otherThan: oldHolder)
        backend.withholdsResponses = false
        for client in clients.indices where client < 10 {
            #expect(clients[client].receive() == .interrupted, "\(cluster.logs())")
        }
        for client in clients.indices where client >= 10 {
            #expect(clients[client].roundTrip(.small) == .responded, "\(cluster.logs())")
        }
        #expect(backend.problems == [])
    }

    @Test func busyConnectionsSurviveManyMoves() throws {
        let backend = try NumberedBackend()
        defer { backend.stop() }
        let cluster = try NetworkCluster(
            timing: .wan, moveTimeout: "20s", addresses: Self.addresses.map(\.ip.description),
            hasNumberedBackend: true)
        let load = try NumberedLoad(clients: Self.clients, to: Self.addresses)
        var moves: [NumberedLoad.TimeSpan] = []
        var oldHolder = try cluster.waitForHolder()
        for _ in 0..<Self.moves where load.problems.isEmpty {
            #expect(eventually { load.hasProgressed() ? true : nil } == true)
            let start = Instant.now()
            try cluster.transfer(from: oldHolder)
            moves.append(.init(from: start, to: .now()))
            oldHolder = try cluster.waitForHolder(otherThan: oldHolder)
        }
        #expect(eventually { load.hasProgressed() ? true : nil } == true)
        load.stop()
        #expect(load.problems == [], "\(cluster.logs())")
        #expect(backend.problems == [])
        print(AddedLatency(of: load.timings, by: moves))
    }
}

/// The distribution of how much longer each client's slowest request during a move took than that client's median
/// request.
private struct AddedLatency: CustomStringConvertible {
    private var sorted: [Nanoseconds] = []

    init(of clients: [[NumberedLoad.TimeSpan]], by moves: [NumberedLoad.TimeSpan]) {
        for timings in clients {
            guard !timings.isEmpty else { continue }
            let median = timings.map { $0.to - $0.from }.sorted()[timings.count / 2]
            for move in moves {
                let overlapping = timings.filter { $0.to >= move.from && $0.from <= move.to }
                guard let longest = overlapping.map({ $0.to - $0.from }).max() else { continue }
                sorted.append(longest > median ? longest - median : .zero)
            }
        }
        sorted.sort()
    }

    var description: String {
        guard !sorted.isEmpty else { return "no request met a move" }
        func quantile(_ fraction: Double) -> Nanoseconds { sorted[Int(Double(sorted.count - 1) * fraction)] }
        return "latency added by a move to \(sorted.count) requests: median \(quantile(0.5)), "
            + "p90 \(quantile(0.9)), p99 \(quantile(0.99)), longest \(quantile(1))"
    }
}
