import Model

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
