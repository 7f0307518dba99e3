import Model
import Posix
import State

/// Adds up the episodes of causes that keep returning, but never last long enough to be reported.
struct ProblemRecurrence: Sendable {
    private static let window: Nanoseconds = .seconds(300)
    private static let toleratedOutages: Int = 2
    /// A few deployments in a row, during which clients are served, are no problem.
    private static let toleratedLesserEpisodes: Int = 5

    private var episodes: [ProblemCause: [(end: Instant, duration: Nanoseconds)]] = [:]

    mutating func record(_ cause: ProblemCause, from start: Instant, to end: Instant) {
        episodes[cause, default: []].append((end, end - start))
    }

    /// Drops the episodes that are old, or whose cause has been reported.
    mutating func prune(reported: Set<ProblemCause>, at now: Instant) {
        for (cause, all) in episodes {
            let recent = all.filter { episode in now - episode.end < Self.window }
            episodes[cause] = recent.isEmpty || reported.contains(cause) ? nil : recent
        }
    }

    /// Returns how much of the delay of `change` has already passed in earlier episodes.
    func elapsed(before change: ProblemChange) -> Nanoseconds {
        let tolerated = change.problem.severity == .outage ? Self.toleratedOutages : Self.toleratedLesserEpisodes
        let frequent = change.causes.compactMap { cause in episodes[cause] }.filter { all in all.count >= tolerated }
        return frequent.map { all in all.reduce(Nanoseconds.zero) { sum, episode in sum + episode.duration } }.max()
            ?? .zero
    }
}
