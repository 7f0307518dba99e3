import Admin
import Posix
import Proxy
import Raft
import TLS

/// Tracks the nodes from whose caches this node can fetch responses. Confined to the control thread.
package final class CachePeerTracker {
    private let localID: NodeID
    /// Returns the address of each node's Raft port, which also accepts peer cache connections.
    private let addresses: () -> [NodeID: SocketAddress]
    /// The TLS client context for each node, built from the secret that the node last announced.
    private var clients: [NodeID: (secret: PreSharedKey, client: TLSClientContext)] = [:]

    package init(of localID: NodeID, addresses: @escaping () -> [NodeID: SocketAddress]) {
        self.localID = localID
        self.addresses = addresses
    }

    /// Returns the connected peers that serve cache fetches.
    package func nodes(in view: ClusterStateView) -> CachePeers {
        let addresses = addresses()
        let members = Set(view.connected).subtracting([localID]).compactMap { node -> CachePeers.Member? in
            guard let secret = view.lastReports[node]?.vitals.cacheSecret,
                let address = addresses[node], let client = client(of: node, secret)
            else { return nil }
            return CachePeers.Member(id: node.number, address: address, tlsClient: client)
        }
        return CachePeers(localID: localID.number, members: members.sorted { $0.id < $1.id })
    }

    /// Returns the TLS client context for a node. It is cached, because pooled connections to the node are valid only
    /// while it stays the same.
    private func client(of node: NodeID, _ secret: PreSharedKey) -> TLSClientContext? {
        if let cached = clients[node], cached.secret == secret { return cached.client }
        let client = try? TLSClientContext(secret)
        clients[node] = client.map { (secret, $0) }
        return client
    }
}
