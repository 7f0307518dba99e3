import Posix
import Raft
import Testing

struct StaleStateDetectorTests {
    /// Returns whether the node is stale after each step. The steps are half a second apart.
    private func staleness(_ steps: (served: UInt64, committed: UInt64)...) -> [Bool] {
        var detector = ApplyLagDetector(.lan)
        return steps.enumerated().map { number, step in
            let now = Instant.zero + .milliseconds(500 * UInt64(number))
            detector.update(served: LogIndex(step.served), committed: LogIndex(step.committed), at: now)
            return detector.isStale
        }
    }

    @Test func aNodeIsStaleFromTheTimeoutUntilItCatchesUp() {
        #expect(staleness((4, 5), (4, 6), (4, 7), (7, 7)) == [false, false, true, false])
    }

    @Test func nodeThatAlwaysLagsSlightlyIsNotStale() {
        #expect(staleness((1, 2), (2, 3), (3, 4), (4, 5)) == [false, false, false, false])
    }

    @Test func withoutALeaderOnlyTheLocalCommitIndexCounts() {
        #expect(staleness((4, 5), (4, 4), (4, 4), (4, 4)) == [false, false, false, false])
    }
}
