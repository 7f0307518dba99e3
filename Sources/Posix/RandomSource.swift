/// The SplitMix64 generator (Steele, Lea and Flood, 2014). It has one word of state, takes a few instructions per
/// number and is reproducible from its seed.
public struct RandomSource: RandomNumberGenerator, Hashable, Sendable {
    @usableFromInline var state: UInt64

    @inlinable
    public init(seed: UInt64) { state = seed }

    @inlinable @inline(__always)
    public mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return mix(state)
    }

    /// Returns a number in `0..<bound` using Lemire's multiply-shift method. The bias is below 2⁻³² for 32-bit bounds.
    @inlinable @inline(__always)
    public mutating func below(_ bound: UInt32) -> UInt32 {
        UInt32(truncatingIfNeeded: ((next() >> 32) &* UInt64(bound)) >> 32)
    }
}

/// Applies the SplitMix64 finalizer, which spreads every input bit over all output bits. The result is identical on
/// every node and in every build.
@inlinable @inline(__always)
public func mix(_ value: UInt64) -> UInt64 {
    var z = value
    z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
    z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
    return z ^ (z >> 31)
}
