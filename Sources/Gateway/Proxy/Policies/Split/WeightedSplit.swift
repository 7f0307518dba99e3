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

    /// Compiles a route's traffic split between weighted upstreams.
    ///
    /// - Parameter targets: The index in `RoutingTable.targets` of each upstream, in the order of `shares`.
    init(_ shares: [WeightedUpstream], targets: [Int32], in arena: MemoryArena) {
        self.shares = arena.copy(
            zip(shares, targets).filter { $0.0.weight > 0 }.map { share, target in
                Share(seed: StableHash.hash(share.upstream), weight: Double(share.weight), target: target)
            })
    }

    func target(for client: IPAddress) -> Int32 {
        // Hash only the /64 prefix of an IPv6 address, because a host can change the rest at will.
        let hash = client.isIPv4 ? StableHash.hash(client) : mix(client.high)
        var best = (target: Int32(-1), time: Double.infinity)
        for share in shares {
            let draw = (Double(mix(hash ^ share.seed) >> 11) + 0.5) * 0x1p-53
            let time = -log(draw) / share.weight
            if time < best.time { best = (share.target, time) }
        }
        return best.target
    }
}
