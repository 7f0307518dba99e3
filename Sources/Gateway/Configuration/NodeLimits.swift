/// How many connections a machine is to bear.
package struct NodeLimits: Equatable, Sendable {
    /// Of clients, over all workers; further ones are reset.
    package var connections: Int
    /// To backends, over all workers, idle ones included. Beyond it requests are answered with 502.
    package var backendConnections: Int
    /// Connections that may wait in the kernel for one worker. The kernel bounds it by net.core.somaxconn.
    package var backlog: Int
    /// Of memory for what routes keep for others.
    package var cacheBytes: Int

    package init(
        connections: Int = 65_536, backendConnections: Int = 65_536, backlog: Int = 4096,
        cacheBytes: Int = AnswerStore.standardBytes
    ) {
        self.connections = connections
        self.backendConnections = backendConnections
        self.backlog = backlog
        self.cacheBytes = cacheBytes
    }

    package static let standard = NodeLimits()
}

extension ProxyLimits {
    /// Connections to backends are shared out evenly, for each worker has a pool of its own.
    package init(_ limits: NodeLimits, workers: Int) {
        self.init(
            clients: limits.connections,
            upstreamConnections: (limits.backendConnections + workers - 1) / workers,
            idlePerBackend: ProxyLimits.standard.idlePerBackend, backlog: Int32(limits.backlog))
    }
}

extension Schema where Value == NodeLimits {
    /// The `limits` object of a node file.
    static let nodeLimits = object(
        .optional(
            "connections", .integer(1...1_000_000), default: Value.standard.connections,
            "Maximum client connections. Further ones are reset."),
        .optional(
            "backendConnections", .integer(1...1_000_000), default: Value.standard.backendConnections,
            "Maximum backend connections, including idle ones."),
        .optional(
            "backlog", .integer(1...65_535), default: Value.standard.backlog,
            "Listen backlog of each worker. The kernel limits it to net.core.somaxconn."),
        .optional(
            "cacheBytes", .size(0...(1 << 40)), default: Value.standard.cacheBytes,
            "Memory for the responses that routes cache."),
        make: NodeLimits.init)
}
