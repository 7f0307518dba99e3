import Posix
import Raft
import Testing
import Waiting

/// Impersonates a killed node and sends Raft messages that a correct node would never send.
final class FaultyNode {
    /// The term of the impersonated node when it was killed.
    let term: Term
    private let poller: SharedPoller
    private let transport: PeerTransport

    init(_ id: Int, of cluster: TestCluster) throws {
        var recovered = NodeStorage<PosixFileSystem>.Recovered()
        let incarnation = try cluster.storage(of: id, into: &recovered).identity.incarnation
        term = recovered.hardState.term
        poller = try SharedPoller()
        // A transport sends entries and snapshots only to a peer that has connected to it.
        let address = try #require(cluster.nodes.first { $0.id == id }).raft
        transport = try PeerTransport(
            local: .init(
                cluster: ClusterNameAndIncarnation("test"), id: NodeID(UInt64(id)), incarnation: incarnation,
                timing: LeaseTiming(.cautious)),
            listener: try Socket.listen(on: address), registry: recovered.peers, poller: poller,
            firstToken: 1, resolve: { _ in true })
        transport.connect(to: cluster.nodes.map { PeerAddress(id: NodeID(UInt64($0.id)), address: "\($0.raft)") })
    }

    /// Sends `message` to all running nodes repeatedly, until each has logged `logText`.
    func send(_ message: RaftMessage, to cluster: TestCluster, untilLogged logText: String) throws {
        let isLogged = eventually(every: 20) { () -> Bool? in
            let now = Instant.now()
            transport.tick(at: now)
            let events = (try? poller.poll()) ?? []
            for event in events where transport.priority(of: event.token) != .unauthenticated {
                transport.handle(token: event.token, readiness: event.readiness, at: now)
            }
            transport.serveUnauthenticated(events, at: now)
            for node in cluster.running { transport.send(message, to: NodeID(UInt64(node.id))) }
            transport.flush(at: now)
            _ = transport.drainEvents()
            return cluster.running.allSatisfy { cluster.log(of: $0.id).contains(logText) } ? true : nil
        }
        try #require(isLogged == true, "\(cluster.logs())")
    }
}

extension TestCluster {
    /// Opens the storage of a node, which must not be running.
    func storage(
        of id: Int, into recovered: inout NodeStorage<PosixFileSystem>.Recovered
    ) throws -> NodeStorage<PosixFileSystem> {
        let owner = NodeStorage<PosixFileSystem>.Owner(
            cluster: "test", node: NodeID(UInt64(id)), newIncarnation: 1, created: "now")
        return try NodeStorage.open(
            "\(directory)/data/gw\(id)", disk: PosixFileSystem(), owner: owner, into: &recovered)
    }
}
