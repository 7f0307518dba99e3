import Posix

/// Consistent hashing with an even spread and one array access per lookup (Eisenbud et al., "Maglev", NSDI 2016,
/// section 3.4). The same backends, in any order, give the same table on every node, so a client keeps its backend when
/// another gateway takes over. Adding or removing a backend moves few of the other backends' slots.
package enum MaglevTable {
    /// Returns a prime size for the Maglev hash table with about 100 slots or more per backend, so that each backend's
    /// share of traffic is within 1 % of what its weight calls for.
    package static func size(backendCount: Int) -> Int {
        if backendCount <= 10 { return 1021 }
        if backendCount <= 40 { return 4093 }
        if backendCount <= 160 { return 16381 }
        return 65521
    }

    /// Builds the Maglev lookup table, whose entries are indices into `keys`, the hashes that identify the backends.
    /// Each backend gets slots in proportion to its weight, and none for weight 0. The table is empty if all weights
    /// are 0.
    package static func build(keys: [UInt64], weights: [Int]) -> [UInt16] {
        precondition(
            keys.count == weights.count && keys.count <= Int(UInt16.max), "expected one weight per key, 65,535 at most")
        // Backends claim slots of the Maglev table in the order of their hashes, so that their order in the
        // configuration does not matter.
        let order = keys.indices.filter { weights[$0] > 0 }.sorted { keys[$0] < keys[$1] }
        guard let maxWeight = weights.max(), maxWeight > 0 else { return [] }
        let size = size(backendCount: order.count)
        let unset = UInt16.max
        var table = [UInt16](repeating: unset, count: size)
        var permutations = keys.map { Permutation(key: $0, size: size) }
        var credit = [Int](repeating: 0, count: keys.count)
        var free = size
        while free > 0 {
            for backend in order {
                credit[backend] += weights[backend]
                guard credit[backend] >= maxWeight else { continue }
                credit[backend] -= maxWeight
                var slot = permutations[backend].next()
                while table[slot] != unset { slot = permutations[backend].next() }
                table[slot] = UInt16(backend)
                free -= 1
                if free == 0 { break }
            }
        }
        return table
    }

    /// The order in which one backend claims table slots: offset + k × skip. The sequence visits every slot because the
    /// table size is prime.
    private struct Permutation {
        private var slot: Int
        private let skip: Int
        private let size: Int

        init(key: UInt64, size: Int) {
            self.size = size
            slot = Int(mix(key) % UInt64(size))
            skip = Int(mix(key ^ 0x6d61_676c_6576_0001) % UInt64(size - 1)) + 1
        }

        mutating func next() -> Int {
            defer { slot = (slot + skip) % size }
            return slot
        }
    }
}
