import Posix

/// Compares lists of allowed and denied networks. Many routes may share long lists, so each result is remembered.
final class NetworkRuleComparison {
    private let ownAddresses: [IPAddress]
    private var known: [AnyHashable: [String]] = [:]

    init(near ownAddresses: [IPAddress]) { self.ownAddresses = ownAddresses }

    /// Returns who loses access or is no longer banned, as sentences without their subject.
    func losses<List: Collection<IPNetwork> & Hashable>(allow: Versions<List>, deny: Versions<List>) -> [String] {
        guard allow.old != allow.new || deny.old != deny.new else { return [] }
        let key = AnyHashable([allow.old, allow.new, deny.old, deny.new])
        if let losses = known[key] { return losses }
        let denied: String? = loss(deny: deny.map { Array($0) }, beside: Array(allow.new))
        let deniesMost: Bool = denied != nil && deny.new.contains(where: \.isVast)
        let losses: [String] = [deniesMost ? nil : loss(allow: allow.map { Array($0) }), denied].compactMap(\.self)
        known[key] = losses
        return losses
    }

    private func loss(allow: Versions<[IPNetwork]>) -> String? {
        if allow.old == allow.new || allow.new.isEmpty { return nil }
        if allow.old.isEmpty { return "will refuse all clients outside \(listing(allow.new))" }
        let lost = allow.uncovered
        return lost.isEmpty ? nil : "will refuse the clients in \(listing(lost))"
    }

    /// Blocking and unblocking some clients is routine, so only sweeping changes count.
    private func loss(deny: Versions<[IPNetwork]>, beside allow: [IPNetwork]) -> String? {
        if deny.new.isEmpty, deny.old.count > 1 || deny.old.contains(where: { $0.prefixLength < 32 }) {
            return "will no longer refuse \(listing(deny.old))"
        }
        let allowed = Set(allow)
        let sweeping = deny.added.filter { network in
            allowed.contains(network) || network.isVast || ownAddresses.contains { network.contains($0) }
        }
        return sweeping.isEmpty ? nil : "will refuse all clients in \(listing(sweeping))"
    }
}

extension Versions<[IPNetwork]> {
    /// The old networks that are not within a new one.
    var uncovered: [IPNetwork] {
        let kept = Set(new.map { $0.leadingBits($0.bitCount) })
        let bitCounts = Set(new.map(\.bitCount))
        return removed.filter { network in
            !bitCounts.contains { $0 <= network.bitCount && kept.contains(network.leadingBits($0)) }
        }
    }
}

extension IPNetwork {
    fileprivate struct Prefix: Hashable {
        var bits: UInt128
        var count: Int
    }

    /// Whether the network is larger than any organisation's, including `10.0.0.0/8` and `fc00::/7`.
    var isVast: Bool { prefixLength < 7 }

    /// The prefix length within the 128 bits that also hold IPv4 addresses.
    fileprivate var bitCount: Int { address.isIPv4 ? prefixLength + 96 : prefixLength }

    fileprivate func leadingBits(_ count: Int) -> Prefix {
        let bits = UInt128(address.high) << 64 | UInt128(address.low)
        return Prefix(bits: bits >> (128 - count), count: count)
    }
}
