import Gateway
import Posix
import Raft
import TLS

/// Knows which nodes can be asked for what their caches have. Confined to the control thread.
final class CacheNeighbours {
    private let own: NodeID
    /// By which this node lets others in; nil: it does not.
    private let secret: SharedSecret?
    /// Of the Raft ports.
    private let addresses: () -> [NodeID: SocketAddress]
    /// Made of the secret that each has told last.
    private var clients: [NodeID: (secret: SharedSecret, client: TLSClient)] = [:]

    init(of own: NodeID, secret: SharedSecret?, addresses: @escaping () -> [NodeID: SocketAddress]) {
        self.own = own
        self.secret = secret
        self.addresses = addresses
    }

    /// This one and those with an open connection, if they take such questions.
    func nodes(in view: ClusterView) -> CacheNodes {
        let addresses = addresses()
        let members = Set(view.connected).union([own]).compactMap { node -> CacheNodes.Member? in
            guard let secret = node == own ? secret : view.sightings[node]?.supplement.cacheSecret,
                let address = addresses[node], let client = client(of: node, secret)
            else { return nil }
            return CacheNodes.Member(id: node.number, address: address, client: client)
        }
        return CacheNodes(own: own.number, members: members.sorted { $0.id < $1.id })
    }

    /// Connections to a node are good for as long as this stays the same.
    private func client(of node: NodeID, _ secret: SharedSecret) -> TLSClient? {
        if let known = clients[node], known.secret == secret { return known.client }
        let client = try? TLSClient(secret)
        clients[node] = client.map { (secret, $0) }
        return client
    }
}
