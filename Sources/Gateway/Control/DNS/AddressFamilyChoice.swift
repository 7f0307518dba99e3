import Posix

/// The health verdicts on the addresses of a DNS name that has a failing backend.
package struct DNSNameHealth: Equatable, Sendable {
    /// Whether at least one address of the family passes its check.
    package var isIPv4Up: Bool
    package var isIPv6Up: Bool

    package init(isIPv4Up: Bool, isIPv6Up: Bool) {
        self.isIPv4Up = isIPv4Up
        self.isIPv6Up = isIPv6Up
    }
}

/// The address families to look up for a host. The other family is used if the preferred one has no address.
enum AddressFamilies: Sendable {
    case preferIPv4
    case preferIPv6
    case both

    func select(from addresses: [IPAddress]) -> [IPAddress] {
        let preferred = self == .both ? addresses : addresses.filter { $0.isIPv4 == (self == .preferIPv4) }
        return preferred.isEmpty ? addresses : preferred
    }
}

/// Chooses the address family of one name's backends. With both, a dual-stack machine would count as two backends, so
/// both are used only while it is unknown which of them works.
struct AddressFamilyChoice: Sendable {
    /// The time for which only IPv6 must work before IPv4 is given up. After a restart of a dual-stack backend, either
    /// family may pass its check first.
    private static let switchDelay = Nanoseconds.seconds(10)

    private var prefersIPv6: Bool
    private var onlyIPv6UpSince: Instant?
    /// A new leader looks a name up before it has passed on its verdicts.
    private var startsWithBoth: Bool

    /// Continues with the family of the addresses that are in use, which an earlier leader may have chosen.
    init(inUse addresses: [IPAddress]) {
        prefersIPv6 = !addresses.isEmpty && !addresses.contains(where: \.isIPv4)
        startsWithBoth = Set(addresses.map(\.isIPv4)).count == 2
    }

    /// - Parameter health: The state of the name's backends, or nil if none of them is down.
    mutating func families(_ health: DNSNameHealth?, at now: Instant) -> AddressFamilies {
        let since = onlyIPv6UpSince.take() ?? now
        defer { startsWithBoth = false }
        if startsWithBoth, health == nil { return .both }
        guard let health else { return prefersIPv6 ? .preferIPv6 : .preferIPv4 }
        if health.isIPv4Up {
            prefersIPv6 = false
            return .preferIPv4
        }
        if health.isIPv6Up { onlyIPv6UpSince = since }
        prefersIPv6 = health.isIPv6Up && (prefersIPv6 || now - since >= Self.switchDelay)
        return prefersIPv6 ? .preferIPv6 : .both
    }
}
