/// The schedule of nginx's smooth weighted round robin. Each backend appears in proportion to its weight, spread as
/// evenly as possible: every step adds each backend's weight to its current weight, picks the highest, and subtracts
/// the sum of all weights from it.
///
/// The whole period is precomputed, so a pick only advances a shared cursor.
package enum SmoothWeightedRoundRobin {
    /// The maximum length of a precomputed weighted round-robin schedule. Weights that need more are scaled down, which
    /// changes each backend's share by less than one pick per period.
    package static let maximumPeriod = 4096

    /// Returns one period of the weighted round-robin schedule as indices into `weights`. An index with weight 0 never
    /// appears, so the result is empty if all weights are 0.
    package static func period(weights: [Int]) -> [UInt16] {
        let scaled = normalized(weights)
        let total = scaled.reduce(0, +)
        // Backends of equal weight take turns, so a step compares only the next one of each weight. Otherwise the time
        // would grow with the square of the number of backends.
        var groups = Dictionary(grouping: scaled.indices.filter { scaled[$0] > 0 }) { scaled[$0] }.map {
            WeightGroup(weight: $0.key, members: $0.value)
        }
        return (0..<total).map { _ in
            var best = 0
            for index in groups.indices {
                groups[index].current += groups[index].weight
                if (groups[index].current, groups[best].next) > (groups[best].current, groups[index].next) {
                    best = index
                }
            }
            return UInt16(groups[best].pick(total: total))
        }
    }

    private struct WeightGroup {
        let weight: Int
        let members: [Int]
        /// The current weight of the members from `position` on. That of the earlier ones is lower by the total.
        var current = 0
        var position = 0

        var next: Int { members[position] }

        mutating func pick(total: Int) -> Int {
            let picked = next
            position = (position + 1) % members.count
            if position == 0 { current -= total }
            return picked
        }
    }

    /// Divides the weights by their greatest common divisor and scales them to fit `maximumPeriod`. A positive weight
    /// never becomes 0.
    private static func normalized(_ weights: [Int]) -> [Int] {
        let divisor = weights.reduce(0, greatestCommonDivisor)
        guard divisor > 0 else { return weights }
        let reduced = weights.map { $0 / divisor }
        let total = reduced.reduce(0, +)
        guard total > maximumPeriod else { return reduced }
        return reduced.map { $0 == 0 ? 0 : max(1, $0 * maximumPeriod / total) }
    }

    private static func greatestCommonDivisor(_ left: Int, _ right: Int) -> Int {
        right == 0 ? left : greatestCommonDivisor(right, left % right)
    }
}
