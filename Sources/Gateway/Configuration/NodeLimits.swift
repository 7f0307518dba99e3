package struct NodeLimits: Equatable, Sendable {
    /// The maximum number of client connections across all workers. Excess connections are reset.
    package var connections: Int
    /// The maximum number of backend connections across all workers, including idle ones. Requests that would exceed it
    /// get 502.
    package var backendConnections: Int
    /// The listen backlog of each worker. The kernel caps it at net.core.somaxconn.
    package var backlog: Int
    /// The capacity of the response cache in bytes.
    package var cacheBytes: Int

    package init(
        connections: Int = 65_536, backendConnections: Int = 65_536, backlog: Int = 4096,
        cacheBytes: Int = ResponseCache.defaultMemoryLimit
    ) {
        self.connections = connections
        self.backendConnections = backendConnections
        self.backlog = backlog
        self.cacheBytes = cacheBytes
    }

    package static let standard = NodeLimits()
}

extension ProxyLimits {
    /// Derives the proxy's limits from the node's. Backend connections are divided evenly, because each worker has its
    /// own pool.
    package init(_ limits: NodeLimits, workers: Int) {
        self.init(
            clients: limits.connections,
            backendConnections: (limits.backendConnections + workers - 1) / workers,
            idlePerBackend: ProxyLimits.standard.idlePerBackend, backlog: Int32(limits.backlog))
    }
}

extension Schema where Value == NodeLimits {
    static let nodeLimits = object(
        .optional(
            "connections", .integer(1...1_000_000), default: Value.standard.connections,
            "Maximum number of client connections. Excess connections are reset."),
        .optional(
            "backendConnections", .integer(1...1_000_000), default: Value.standard.backendConnections,
            "Maximum number of backend connections, including idle ones."),
        .optional(
            "backlog", .integer(1...65_535), default: Value.standard.backlog,
            "Listen backlog of each worker. The kernel limits it to net.core.somaxconn."),
        .optional(
            "cacheBytes", .size(0...(1 << 40)), default: Value.standard.cacheBytes,
            "Maximum memory for the response cache."),
        make: NodeLimits.init)
}
