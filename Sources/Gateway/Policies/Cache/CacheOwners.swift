import Posix
import Raft
import TLS

/// The nodes that bring each other what their caches have.
package struct CacheNodes: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        package var id: UInt64
        /// Of its Raft port.
        package var address: SocketAddress
        /// Knows the secret by which that node lets others in.
        package var client: TLSClient

        package init(id: UInt64, address: SocketAddress, client: TLSClient) {
            self.id = id
            self.address = address
            self.client = client
        }
    }

    package var own: UInt64
    /// Those that can be asked, also this one.
    package var members: [Member]

    package init(own: UInt64, members: [Member]) {
        self.own = own
        self.members = members
    }

    package static let none = CacheNodes(own: 0, members: [])
}

/// Which node fetches what, in plain memory of a routing table.
///
/// Each address belongs to the node that has the highest weight for it (rendezvous hashing). So all nodes choose the same one
/// without a word, and the others keep theirs when one comes or goes.
package struct CacheOwners {
    struct Node {
        var id: UInt64
        var isOwn: Bool
        /// Whose requests its connections are for: see `ListenerSettings.name`.
        var listener: UInt64
        var backend: BackendSlot
        /// How a connection to it begins.
        var greeting: UnsafeRawBufferPointer
    }

    private let own: UInt64
    let nodes: UnsafeBufferPointer<Node>

    /// - Parameter register: gives a backend its counters and its number.
    init(
        _ nodes: CacheNodes, of configuration: GatewayConfiguration, in memory: PlanMemory,
        register: (BackendKey) -> (BackendCountersReference, UInt32)
    ) {
        own = nodes.own
        let listeners = configuration.routes.contains { $0.behavior.cache != nil } ? configuration.listeners : []
        self.nodes = memory.copy(
            listeners.flatMap { listener -> [Node] in
                nodes.members.map { node -> Node in
                    // No upstream has such a name.
                    let key = BackendKey(upstream: "cache of \(listener.name)", address: node.address)
                    let (counters, id) = register(key)
                    let name = StableHash.hash(listener.name)
                    let backend = BackendSlot(
                        address: node.address, weight: 1, isUsable: true, isBackup: false, counters: counters,
                        security: Unmanaged.passUnretained(node.client), version: .http1, runtimeID: id)
                    let greeting = UnsafeRawBufferPointer(memory.copy(VisitorGreeting.bytes(name)))
                    return Node(
                        id: node.id, isOwn: node.id == nodes.own, listener: name, backend: backend, greeting: greeting)
                }
            })
    }

    private init() {
        own = 0
        nodes = UnsafeBufferPointer(start: nil, count: 0)
    }

    /// This node fetches everything by itself.
    static var none: CacheOwners { CacheOwners() }

    /// The place of the other node that fetches what has this key; nil: this one does.
    func owner(of key: UnsafeRawBufferPointer, listener: UInt64, at now: Instant) -> Int? {
        let hash = StableHash.hash(key)
        let others = able(listener: listener, at: now).filter { !nodes[$0].isOwn }
        let owner = Self.owner(of: hash, among: [own] + others.map { nodes[$0].id })
        return others.first { nodes[$0].id == owner }
    }

    /// The place of this node.
    func own(listener: UInt64, at now: Instant) -> Int? {
        able(listener: listener, at: now).first { nodes[$0].isOwn }
    }

    private func able(listener: UInt64, at now: Instant) -> [Int] {
        nodes.indices.filter {
            nodes[$0].listener == listener && !nodes[$0].backend.counters.pointee.isPassedOver(at: now)
        }
    }

    package static func owner(of key: UInt64, among nodes: [UInt64]) -> UInt64? {
        nodes.max { mix(mix($0) ^ key) < mix(mix($1) ^ key) }
    }
}
