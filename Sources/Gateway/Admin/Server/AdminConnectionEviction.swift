import Posix

/// Chooses the connections to close when the admin server is full, so that clients that merely hold connections open
/// cannot lock others out.
package enum AdminConnectionEviction {
    /// An open connection that is considered for eviction.
    package struct Candidate: Sendable {
        /// The key by which connections are grouped per client: an IPv4 address, an IPv6 /64, or nil for local users.
        package var origin: IPAddress?
        package var isKnown: Bool
        /// The time since which the connection has been idle, or nil while a request is in flight.
        package var restsSince: Instant?

        package init(origin: IPAddress?, isKnown: Bool, restsSince: Instant?) {
            self.origin = origin
            self.isKnown = isKnown
            self.restsSince = restsSince
        }
    }

    /// The maximum number of unauthenticated connections to evict at once. They are evicted in batches because a scan
    /// takes longer than an accept.
    private static let strangersAtOnce = 32

    /// Returns the connections to close to make room for new ones. The result is empty if there is room, or if all
    /// connections are authenticated and busy.
    ///
    /// Unauthenticated connections are evicted from the client prefix that has the most, so a client that opens many
    /// connections displaces its own.
    package static func leavers(among guests: [UInt64: Candidate]) -> [UInt64] {
        let strangers = guests.filter { !$0.value.isKnown }
        guard guests.count >= AdminLimits.connections || strangers.count >= AdminLimits.strangers else { return [] }
        if strangers.count < AdminLimits.strangers {
            let resting = guests.filter { $0.value.isKnown && $0.value.restsSince != nil }
            if !resting.isEmpty { return longestResting(resting, 1) }
        }
        let counts = strangers.values.reduce(into: [IPAddress?: Int]()) { $0[$1.origin, default: 0] += 1 }
        guard let most = counts.values.max() else { return [] }
        return longestResting(
            strangers.filter { counts[$0.value.origin] == most }, min(strangersAtOnce, (most + 1) / 2))
    }

    private static func longestResting(_ guests: [UInt64: Candidate], _ count: Int) -> [UInt64] {
        let order = guests.map { ($0.value.restsSince ?? .distantFuture, $0.key) }
        return order.sorted { $0 < $1 }.prefix(count).map { $0.1 }
    }
}

extension IPAddress {
    /// The smallest address range that a single client can be assumed to control: an IPv4 address, or an IPv6 /64.
    package var origin: IPAddress { isIPv4 ? self : IPAddress(high: high, low: 0) }
}
