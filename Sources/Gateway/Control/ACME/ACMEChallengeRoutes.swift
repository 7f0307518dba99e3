import Model
import Posix

/// Decides when the routing table is rebuilt for http-01 challenges. Rebuilding costs in proportion to the number of
/// routes, so the challenges of many orders share one rebuild.
package struct ACMEChallengeRoutes {
    /// The pause after a rebuild, as a multiple of its duration.
    private static let pauseFactor: UInt64 = 4
    /// The challenge must be served well before the leader stops waiting for it.
    private static let maxPause = Nanoseconds.seconds(3)
    /// A finished challenge is harmless, so its removal waits for the next addition this long.
    private static let removalDelay = Nanoseconds.seconds(5)

    package private(set) var served: [ACMEChallenge] = []
    /// Whether `served` includes all challenges of the last update.
    package private(set) var isComplete = true
    private var changedAt = Instant.zero
    private var nextAddition = Instant.zero

    package init() {}

    /// Returns true if `served` has changed.
    package mutating func update(_ challenges: some Sequence<ACMEChallenge>, at now: Instant) -> Bool {
        let wanted = challenges.filter { $0.kind == .http }
        isComplete = wanted.allSatisfy(served.contains)
        let isDue =
            isComplete ? wanted.count < served.count && now >= changedAt + Self.removalDelay : now >= nextAddition
        if isDue { (served, isComplete, changedAt) = (wanted, true, now) }
        return isDue
    }

    package mutating func noteRebuilt(at now: Instant) {
        nextAddition = now + min((now - changedAt) * Self.pauseFactor, Self.maxPause)
    }
}
