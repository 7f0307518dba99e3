import Posix
import Raft
import Testing
import Waiting

/// Takes the place of a killed node, and tells the others what no sound node would.
final class FaultyNode {
    /// Of that node when it was killed.
    let term: Term
    private let poller: SharedPoller
    private let transport: Transport

    init(_ id: Int, of cluster: TestCluster) throws {
        var recovered = NodeStorage<FileSystem>.Recovered()
        let incarnation = try cluster.storage(of: id, into: &recovered).identity.incarnation
        term = recovered.hardState.term
        poller = try SharedPoller()
        transport = try Transport(
            local: .init(cluster: ClusterTitle("test"), id: NodeID(UInt64(id)), incarnation: incarnation),
            listener: try Socket.listen(on: SocketAddress("127.0.0.1:0")!), registry: recovered.peers, poller: poller,
            firstToken: 1, resolve: { _ in true })
        transport.connect(to: cluster.nodes.map { PeerAddress(id: NodeID(UInt64($0.id)), address: "\($0.raft)") })
    }

    /// Repeats `message` to all that run, until each has logged `complaint`.
    func tell(_ message: Message, to cluster: TestCluster, until complaint: String) throws {
        let isHeard = eventually(every: 20) { () -> Bool? in
            let now = Instant.now()
            transport.tick(at: now)
            for event in (try? poller.poll()) ?? [] {
                transport.handle(token: event.token, readiness: event.readiness, at: now)
            }
            for node in cluster.running { transport.send(message, to: NodeID(UInt64(node.id))) }
            transport.flush(at: now)
            _ = transport.takeEvents()
            return cluster.running.allSatisfy { cluster.log(of: $0.id).contains(complaint) } ? true : nil
        }
        try #require(isHeard == true, "\(cluster.logs())")
    }
}

extension TestCluster {
    /// Of a node that does not run.
    func storage(
        of id: Int, into recovered: inout NodeStorage<FileSystem>.Recovered
    ) throws -> NodeStorage<FileSystem> {
        let owner = NodeStorage<FileSystem>.Owner(
            cluster: "test", node: NodeID(UInt64(id)), newIncarnation: 1, created: "now")
        return try NodeStorage.open("\(directory)/data/gw\(id)", disk: FileSystem(), owner: owner, into: &recovered)
    }
}
