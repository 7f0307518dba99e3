import Model
import Posix

/// Finds the standbys of one upstream that have stopped responding together with the selected backend.
///
/// After a reboot of a switch, chance decides which backend is seen first. That must not replace a primary.
struct SharedOutage: Sendable {
    /// A standby that has been down for longer is one that listens only once it is promoted.
    private static let window: Nanoseconds = .seconds(10)

    private var unresponsiveSince: [BackendAddress: Instant] = [:]
    private var affected: [BackendAddress] = []
    private var deferredUntil: [BackendAddress: Instant] = [:]

    /// Whether the selected backend still has time to return before `standby` may replace it.
    func defers(_ standby: BackendAddress) -> Bool { deferredUntil[standby] != nil }

    mutating func update(unresponsive: [BackendAddress], selected: BackendAddress, grace: Nanoseconds, at now: Instant)
    {
        unresponsiveSince = Dictionary(unresponsive.map { ($0, unresponsiveSince[$0] ?? now) }, uniquingKeysWith: min)
        deferredUntil = deferredUntil.filter { now < $0.value }
        for standby in affected { deferredUntil[standby] = now + grace }
        affected = unresponsiveSince.compactMap { standby, since in
            guard standby != selected, let start = unresponsiveSince[selected] else { return nil }
            return max(since, start) - min(since, start) <= Self.window ? standby : nil
        }
    }
}

extension Upstream {
    /// How long backends that have failed together get to follow the first one back.
    var recoveryGrace: Nanoseconds { .seconds(5) + (health.map { $0.interval * UInt64($0.rise) } ?? .zero) }
}
