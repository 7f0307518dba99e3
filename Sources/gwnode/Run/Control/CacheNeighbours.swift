import Gateway
import Posix
import Raft
import TLS

/// Knows which other nodes can be asked for what their caches have. Confined to the control thread.
final class CacheNeighbours {
    private let own: NodeID
    /// Where Raft reaches the others.
    private let addresses: () -> [NodeID: SocketAddress]
    /// Made of the secret that each has told last.
    private var clients: [NodeID: (secret: SharedSecret, client: TLSClient)] = [:]

    init(of own: NodeID, addresses: @escaping () -> [NodeID: SocketAddress]) {
        self.own = own
        self.addresses = addresses
    }

    /// Those with an open connection that take such questions.
    func nodes(in view: ClusterView) -> CacheNodes {
        let addresses = addresses()
        let others = view.connected.compactMap { node -> CacheNodes.Other? in
            guard let secret = view.sightings[node]?.supplement.cacheSecret, let address = addresses[node],
                let client = client(of: node, secret)
            else { return nil }
            return CacheNodes.Other(id: node.number, address: address, client: client)
        }
        return CacheNodes(own: own.number, others: others.sorted { $0.id < $1.id })
    }

    /// Connections to a node are good for as long as this stays the same.
    private func client(of node: NodeID, _ secret: SharedSecret) -> TLSClient? {
        if let known = clients[node], known.secret == secret { return known.client }
        let client = try? TLSClient(secret)
        clients[node] = client.map { (secret, $0) }
        return client
    }
}
