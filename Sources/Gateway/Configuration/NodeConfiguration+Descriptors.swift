extension NodeLimits {
    /// Descriptors that clients never get: for the admin API, Raft, questions of other nodes, files, listeners and threads.
    package static let reservedDescriptors = 1024
    private static let descriptorsOfAWorker = 16

    /// What a process can bear that may open `descriptors`. Each client's request takes a connection to a backend, too, so
    /// that clients get half of what is not reserved: idle ones then keep neither backends nor operators out. They get more
    /// where backends are limited to less.
    package func fitting(_ descriptors: Int, workers: Int) -> NodeLimits {
        let wantedReserve = Self.reservedDescriptors + workers * Self.descriptorsOfAWorker
        let free = descriptors - min(wantedReserve, descriptors / 2)
        var limits = self
        limits.connections = min(connections, max(free / 2, free - backendConnections, 1))
        limits.backendConnections = min(backendConnections, max(free - limits.connections, 1))
        return limits
    }
}
