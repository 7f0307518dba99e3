import Model
import Posix
import Synchronization

/// The committed token changes whose response waits until they are in effect on this node, so that a client can use a
/// new token at once and a revoked one no longer. Each belongs to an admin connection, which bounds their number.
final class PendingTokenChanges: Sendable {
    private struct Entry {
        let change: AdminTokenChange
        let deadline: Instant
        let respond: @Sendable () -> Void
    }

    /// A later change of the same token can keep this one from ever being seen.
    private static let timeout = Nanoseconds.seconds(5)

    private let entries = Lock<[Entry]>([])

    func add(_ change: AdminTokenChange, respond: @escaping @Sendable () -> Void) {
        entries.withLock { $0.append(Entry(change: change, deadline: .now() + Self.timeout, respond: respond)) }
    }

    func complete(inEffectIn tokens: NamedAdminTokens, at now: Instant) {
        let due = entries.withLock { entries in
            let first = entries.partition { $0.deadline <= now || $0.change.isInEffect(in: tokens) }
            defer { entries.removeSubrange(first...) }
            return Array(entries[first...])
        }
        for entry in due { entry.respond() }
    }
}
