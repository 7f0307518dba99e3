import Posix

/// Chooses the connections to close when the admin server is full, so that clients that merely hold connections open
/// cannot lock others out.
package enum AdminConnectionEviction {
    /// An open admin API connection that may be closed to make room for a new one.
    package struct Candidate: Sendable {
        /// The key by which connections are grouped per client: an IPv4 address, an IPv6 /64, or nil for local users.
        package var clientPrefix: IPAddress?
        package var isAuthenticated: Bool
        /// The time since which the connection has been idle, or nil while a request is in flight.
        package var idleSince: Instant?

        package init(clientPrefix: IPAddress?, isAuthenticated: Bool, idleSince: Instant?) {
            self.clientPrefix = clientPrefix
            self.isAuthenticated = isAuthenticated
            self.idleSince = idleSince
        }
    }

    /// The maximum number of unauthenticated admin connections to evict at once. They are evicted in batches because
    /// scanning all connections for victims takes longer than an accept.
    private static let maxVictimsPerScan = 32

    /// Returns the connections to close to make room for new ones. The result is empty if there is room, or if all
    /// connections are authenticated and busy.
    ///
    /// Unauthenticated connections are evicted from the client prefix that has the most, so a client that opens many
    /// connections displaces its own.
    package static func victims(among candidates: [UInt64: Candidate]) -> [UInt64] {
        let unauthenticated = candidates.filter { !$0.value.isAuthenticated }
        guard
            candidates.count >= AdminLimits.maxConnections
                || unauthenticated.count >= AdminLimits.maxUnauthenticatedConnections
        else { return [] }
        if unauthenticated.count < AdminLimits.maxUnauthenticatedConnections {
            let idle = candidates.filter { $0.value.isAuthenticated && $0.value.idleSince != nil }
            if !idle.isEmpty { return longestIdle(idle, 1) }
        }
        let counts = unauthenticated.values.reduce(into: [IPAddress?: Int]()) { $0[$1.clientPrefix, default: 0] += 1 }
        guard let highestCount = counts.values.max() else { return [] }
        return longestIdle(
            unauthenticated.filter { counts[$0.value.clientPrefix] == highestCount },
            min(maxVictimsPerScan, (highestCount + 1) / 2))
    }

    private static func longestIdle(_ candidates: [UInt64: Candidate], _ count: Int) -> [UInt64] {
        let order = candidates.map { ($0.value.idleSince ?? .distantFuture, $0.key) }
        return order.sorted { $0 < $1 }.prefix(count).map { $0.1 }
    }
}

extension IPAddress {
    /// The smallest address range that a single client can be assumed to control: an IPv4 address, or an IPv6 /64.
    package var clientPrefix: IPAddress { isIPv4 ? self : IPAddress(high: high, low: 0) }
}
