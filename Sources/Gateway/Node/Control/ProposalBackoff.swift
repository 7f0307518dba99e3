import Posix
import State

/// Slows down automatic proposals that keep being committed without effect.
///
/// Each commit wakes the control thread, which would find the same proposal due again. Without a backoff, all nodes
/// would write and sync hundreds of entries per second.
package struct ProposalBackoff<Key: Hashable & Sendable>: Sendable {
    /// A proposal can be repeated harmlessly before the control thread sees its effect.
    package static var toleratedRepeats: Int { 8 }
    package static var delay: Nanoseconds { .seconds(1) }
    private static var retention: Nanoseconds { .seconds(10) }

    private var repeats: [Key: (count: Int, lastAt: Instant)] = [:]

    package init() {}

    package func isDelaying(_ key: Key, at now: Instant) -> Bool {
        guard let (count, lastAt) = repeats[key] else { return false }
        return count >= Self.toleratedRepeats && now < lastAt + Self.delay
    }

    /// Returns true if the backoff begins with this outcome.
    package mutating func record(_ outcome: StateCommandOutcome, for key: Key, at now: Instant) -> Bool {
        repeats = repeats.filter { entry in now < entry.value.lastAt + Self.retention }
        switch outcome {
        case .applied, .configured, .keyChanged:
            repeats[key] = nil
            return false
        case .unchanged, .refused:
            let count: Int = (repeats[key]?.count ?? 0) + 1
            repeats[key] = (count, now)
            return count == Self.toleratedRepeats
        }
    }
}
