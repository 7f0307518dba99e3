import Posix

/// Ramps up traffic to a recovered backend, so that its cold caches and JIT compilers do not get the full load at once.
package enum SlowStart {
    private static let initialPercent = 10

    /// Decides whether a backend that recovered `elapsed` ago accepts a request for which the balancer picked it. The
    /// decision is random, so it works with every algorithm. If `random` is seeded from the client's hash, the same
    /// clients are always admitted first.
    package static func admits(
        after elapsed: Nanoseconds, of duration: Nanoseconds, _ random: inout RandomSource
    ) -> Bool {
        if elapsed >= duration { return true }
        let share = max(UInt64(initialPercent), elapsed.count * 100 / duration.count)
        return random.below(100) < share
    }
}
