/// The bucket layout of latency histograms: eight equal-width buckets per power of two from 4 µs to 69 s, plus an
/// underflow and an overflow bucket. A quantile computed from them is at most 12.5% too high.
public enum LatencyBuckets {
    private static let firstExponent = 12
    private static let endExponent = 36
    private static let bucketsPerOctaveLog2 = 3

    public static let count = 2 + (endExponent - firstExponent) << bucketsPerOctaveLog2

    @inline(__always)
    static func index(of duration: Nanoseconds) -> Int {
        let exponent = 63 - duration.count.leadingZeroBitCount
        if exponent < firstExponent { return 0 }
        if exponent >= endExponent { return count - 1 }
        let subBucket = Int(duration.count >> UInt64(exponent - bucketsPerOctaveLog2)) & (1 << bucketsPerOctaveLog2 - 1)
        return 1 + (exponent - firstExponent) << bucketsPerOctaveLog2 + subBucket
    }

    /// Returns the exclusive upper bound of a bucket, or nil for the overflow bucket.
    public static func upperBound(_ index: Int) -> Nanoseconds? {
        if index == 0 { return Nanoseconds(1 << UInt64(firstExponent)) }
        if index >= count - 1 { return nil }
        let (octave, subBucket) = (index - 1).quotientAndRemainder(dividingBy: 1 << bucketsPerOctaveLog2)
        let subBuckets = UInt64(1 << bucketsPerOctaveLog2 + subBucket + 1)
        return Nanoseconds(subBuckets << UInt64(octave + firstExponent - bucketsPerOctaveLog2))
    }
}

public struct LatencyHistogram: Equatable, Sendable {
    /// The number of samples in each bucket of `LatencyBuckets`.
    public private(set) var counts: [UInt64]
    public private(set) var sum: Nanoseconds

    public init() {
        counts = [UInt64](repeating: 0, count: LatencyBuckets.count)
        sum = .zero
    }

    public init(counts: [UInt64], sum: Nanoseconds) {
        precondition(counts.count == LatencyBuckets.count, "expected one count per bucket")
        self.counts = counts
        self.sum = sum
    }

    public var total: UInt64 { counts.reduce(0, &+) }

    public mutating func record(_ duration: Nanoseconds) {
        counts[LatencyBuckets.index(of: duration)] += 1
        sum = Nanoseconds(sum.count &+ duration.count)
    }

    public mutating func add(_ other: LatencyHistogram) {
        for index in counts.indices { counts[index] &+= other.counts[index] }
        sum = Nanoseconds(sum.count &+ other.sum.count)
    }

    /// Returns the samples recorded since `earlier`, an older copy of this histogram. Returns all samples if the counts
    /// were reset in between.
    public func since(_ earlier: LatencyHistogram) -> LatencyHistogram {
        var difference = self
        for index in counts.indices {
            guard counts[index] >= earlier.counts[index] else { return self }
            difference.counts[index] -= earlier.counts[index]
        }
        difference.sum = sum - earlier.sum
        return difference
    }

    /// Returns the lowest bucket bound that at least `fraction` (0 to 1) of the samples are below, or nil if the
    /// histogram is empty.
    public func quantile(_ fraction: Double) -> Nanoseconds? {
        let total = total
        guard total > 0 else { return nil }
        let rank = max(1, UInt64((Double(total) * fraction).rounded(.up)))
        var cumulative: UInt64 = 0
        for (index, count) in counts.enumerated() {
            cumulative += count
            if cumulative >= rank { return LatencyBuckets.upperBound(index) ?? LatencyBuckets.upperBound(index - 1) }
        }
        return LatencyBuckets.upperBound(counts.count - 2)
    }
}
