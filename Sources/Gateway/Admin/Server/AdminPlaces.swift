import Posix

/// Who leaves an admin server that is full, so that nobody is shut out by those who only hold connections.
package enum AdminPlaces {
    /// One who has a connection.
    package struct Guest: Sendable {
        /// Connections of the same value share: an address (IPv6: its /64), or nil for users of this machine.
        package var origin: IPAddress?
        /// Whether it has shown what the server asks for.
        package var isKnown: Bool
        /// Since when it has been asked for nothing; nil while it waits for an answer, or gets one.
        package var restsSince: Instant?

        package init(origin: IPAddress?, isKnown: Bool, restsSince: Instant?) {
            self.origin = origin
            self.isKnown = isKnown
            self.restsSince = restsSince
        }
    }

    /// Strangers that leave together at most: looking for them takes longer than to accept a connection.
    private static let strangersAtOnce = 32

    /// The connections that are to be closed for the next ones. None when there is room, and when all are at work.
    ///
    /// Strangers are closed of the origin that has most of them: who opens many connections takes its own places.
    package static func leavers(among guests: [UInt64: Guest]) -> [UInt64] {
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

    private static func longestResting(_ guests: [UInt64: Guest], _ count: Int) -> [UInt64] {
        let order = guests.map { ($0.value.restsSince ?? .distantFuture, $0.key) }
        return order.sorted { $0 < $1 }.prefix(count).map { $0.1 }
    }
}

extension IPAddress {
    /// The least that a single client can be assumed to have: an IPv4 address, or a /64.
    package var origin: IPAddress { isIPv4 ? self : IPAddress(high: high, low: 0) }
}
