import Model

extension NodeLimits {
    /// The number of file descriptors reserved for the admin API, Raft, requests from other nodes, files, listeners and
    /// threads. Clients never get these.
    package static let reservedDescriptors = 1024
    private static let descriptorsPerWorker = 16

    /// Returns the connection limits, lowered to fit a process that may open `descriptors` file descriptors.
    ///
    /// Each client request also needs a backend connection, so clients get half of the unreserved descriptors. Idle
    /// clients then cannot lock out backends or operators. Clients get more than half if the limit on backend
    /// connections is lower.
    package func fitting(_ descriptors: Int, workers: Int) -> NodeLimits {
        let desiredReserve = Self.reservedDescriptors + workers * Self.descriptorsPerWorker
        let free = descriptors - min(desiredReserve, descriptors / 2)
        var limits = self
        limits.connections = min(connections, max(free / 2, free - backendConnections, 1))
        limits.backendConnections = min(backendConnections, max(free - limits.connections, 1))
        return limits
    }
}
