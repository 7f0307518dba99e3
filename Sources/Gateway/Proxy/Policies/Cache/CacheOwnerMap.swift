import HTTP
import Model
import Posix
import Raft
import TLS

/// The cluster nodes that fetch cached responses from each other.
package struct CachePeers: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        package var id: UInt64
        /// The address of the peer's Raft port, which also accepts peer cache connections.
        package var address: SocketAddress
        /// The TLS client that holds the pre-shared key for connecting to this peer.
        package var tlsClient: TLSClientContext

        package init(id: UInt64, address: SocketAddress, tlsClient: TLSClientContext) {
            self.id = id
            self.address = address
            self.tlsClient = tlsClient
        }
    }

    package var localID: UInt64
    /// The other nodes that can serve cached responses.
    package var members: [Member]

    package init(localID: UInt64, members: [Member]) {
        self.localID = localID
        self.members = members
    }

    package static let none = CachePeers(localID: 0, members: [])
}

/// Maps each URL to the node that fetches it from the backend for the whole cluster. The routing table owns the memory.
///
/// A URL belongs to the node with the highest hash for it (rendezvous hashing). All nodes therefore choose the same
/// owner without coordination, and other URLs keep their owners when a node joins or leaves.
package struct CacheOwnerMap {
    struct Node {
        var id: UInt64
        /// The name hash of the listener for whose clients responses are fetched from this peer's cache. Each pair of
        /// peer and listener has its own connections.
        var listener: UInt64
        var backend: CompiledBackend
        /// The `NonRaftConnectionPreface` that is sent first on a new connection to the peer's cache.
        var preface: UnsafeRawBufferPointer
    }

    private let localID: UInt64
    let nodes: UnsafeBufferPointer<Node>

    /// Builds the table of nodes whose caches this node can fetch from.
    ///
    /// - Parameter register: Returns the counters and the connection pool ID for a peer, which is treated like a
    ///   backend.
    init(
        _ nodes: CachePeers, for listeners: [Listener], in arena: MemoryArena,
        register: (BackendKey) -> (BackendCountersReference, UInt32)
    ) {
        localID = nodes.localID
        self.nodes = arena.copy(
            listeners.flatMap { listener -> [Node] in
                nodes.members.map { node -> Node in
                    // A peer's cache is tracked like a backend of a pseudo-upstream, whose name cannot collide with
                    // that of a configured upstream.
                    let key = BackendKey(upstream: "cache of \(listener.name)", address: node.address)
                    let (counters, id) = register(key)
                    let name = StableHash.hash(listener.name)
                    let backend = CompiledBackend(
                        address: .tcp(node.address), weight: 1, isUsable: true, isBackup: false, counters: counters,
                        tlsClient: Unmanaged.passUnretained(node.tlsClient), version: .http1, runtimeID: id)
                    let preface = UnsafeRawBufferPointer(arena.copy(NonRaftConnectionPreface.bytes(name)))
                    return Node(id: node.id, listener: name, backend: backend, preface: preface)
                }
            })
    }

    private init() {
        localID = 0
        nodes = UnsafeBufferPointer(start: nil, count: 0)
    }

    /// A table without cache peers, with which this node fetches everything from the backends itself.
    static var none: CacheOwnerMap { CacheOwnerMap() }

    /// Returns the index in `nodes` of the peer that owns a cache key, or nil if the local node owns it.
    func owner(of key: UnsafeRawBufferPointer, listener: UInt64, at now: Instant) -> Int? {
        if nodes.isEmpty { return nil }
        let hash = StableHash.hash(key)
        let others = availableNodes(listener: listener, at: now)
        let owner = Self.owner(of: hash, among: [localID] + others.map { nodes[$0].id })
        return others.first { nodes[$0].id == owner }
    }

    private func availableNodes(listener: UInt64, at now: Instant) -> [Int] {
        nodes.indices.filter {
            nodes[$0].listener == listener && !nodes[$0].backend.counters.pointee.isAvoided(at: now)
        }
    }

    package static func owner(of key: UInt64, among nodes: [UInt64]) -> UInt64? {
        nodes.max { mix(mix($0) ^ key) < mix(mix($1) ^ key) }
    }
}
