import Glibc
import HTTP
import Model
import Posix

/// Assigns each client to one of several upstreams by weight, identically on every node.
///
/// This is weighted rendezvous hashing: each upstream draws an exponentially distributed time for the client, at a rate
/// proportional to its weight, and the shortest time wins. Raising one weight therefore moves clients only to that
/// upstream, never between the others.
struct WeightedSplit {
    private struct Share {
        var seed: UInt64
        var weight: Double
        var target: Int32
    }

    private let shares: UnsafeBufferPointer<Share>
    /// The name of the cookie that identifies a client, or empty if its address does.
    private let cookie: UnsafeRawBufferPointer

    /// Compiles a route's traffic split between weighted upstreams.
    ///
    /// - Parameter targets: The index in `RoutingTable.targets` of each upstream, in the order of `shares`.
    init(_ shares: [WeightedUpstream], targets: [Int32], cookie: String?, in arena: MemoryArena) {
        self.cookie = arena.copy(cookie ?? "")
        self.shares = arena.copy(
            zip(shares, targets).map { share, target in
                Share(seed: StableHash.hash(share.upstream), weight: Double(share.weight), target: target)
            })
    }

    var usesCookie: Bool { !cookie.isEmpty }

    /// Returns the number that identifies the request's client, or nil if it does not have the cookie yet.
    func clientID(
        _ client: IPAddress, _ head: RequestHead, of source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> UInt64? {
        guard usesCookie else { return Self.clientID(of: client) }
        return head.cookie(cookie, in: source, fields).map { StickyToken($0)?.number ?? StableHash.hash($0) }
    }

    /// Only the /64 prefix of an IPv6 address counts, because a host can change the rest at will.
    static func clientID(of address: IPAddress) -> UInt64 {
        address.isIPv4 ? StableHash.hash(address) : mix(address.high)
    }

    /// Returns an ID whose last 40 bits are a checksum, which tells it from an application's session of the same name.
    static func newClientID(_ random: UInt64) -> UInt64 { (random >> 40) << 40 | mix(~(random >> 40)) >> 24 }

    static func isOwn(clientID: UInt64) -> Bool { newClientID(clientID) == clientID }

    /// Writes the cookie that gives a new client its ID for 30 days. It does not name the upstream, so the weights stay
    /// in control.
    func writeCookie(_ id: UInt64, isSecure: Bool, to output: inout HeadWriter) {
        output.write("Set-Cookie: ")
        output.write(cookie)
        output.write("=")
        output.write(hexadecimal: id)
        output.write("; Path=/; Max-Age=2592000; HttpOnly")
        output.write(StickySessionSettings.defaultAttributes(isHTTPS: isSecure))
        output.write("\r\n")
    }

    func target(for clientID: UInt64) -> Int32 {
        var best = (target: Int32(-1), time: Double.infinity)
        for share in shares where share.weight > 0 {
            let draw = (Double(mix(clientID ^ share.seed) >> 11) + 0.5) * 0x1p-53
            let time = -log(draw) / share.weight
            if time < best.time { best = (share.target, time) }
        }
        return best.target
    }

    /// Returns where a request goes that `previous` has assigned to `upstream`, if that has no weight any more.
    /// The request was written under the previous route's policies, so only an upstream of that route may get it.
    func replacement(for upstream: String, assignedBy previous: WeightedSplit, clientID: UInt64) -> Int32? {
        let assigned: UInt64 = StableHash.hash(upstream)
        if shares.contains(where: { share in share.seed == assigned && share.weight > 0 }) { return nil }
        let chosen: Int32 = target(for: clientID)
        let seed: UInt64? = shares.first { share in share.target == chosen }?.seed
        return previous.shares.contains { share in share.seed == seed } ? chosen : nil
    }
}
