import Model
import Posix
import State

/// Decides when the tunnels to a backend are closed because it is lost: down, disabled, or replaced by another backend
/// of a `failover` upstream.
package struct TunnelClosingSchedule: Sendable {
    /// The tunnels of one backend that must be closed.
    package struct Cutoff: Equatable, Sendable {
        /// Tunnels that started before this time are closed.
        package var time: Instant
        package var includesWebSockets: Bool
        /// Whether a tunnel stays open while the backend's kernel answers on it. The old process of an upgrade ignores this.
        package var sparesLiveTunnels: Bool

        package init(time: Instant, includesWebSockets: Bool, sparesLiveTunnels: Bool = false) {
            self.time = time
            self.includesWebSockets = includesWebSockets
            self.sparesLiveTunnels = sparesLiveTunnels
        }

        package static let none = Cutoff(time: .zero, includesWebSockets: false)
    }

    private struct LostBackend: Sendable {
        var since: Instant
        var deadline: Instant
        var cutoff: Cutoff
    }

    private var lost: [BackendKey: LostBackend] = [:]
    private var sparedLastResorts: Set<BackendKey> = []
    package private(set) var cutoffs: [BackendKey: Cutoff] = [:]
    /// The last two selections of each upstream. The earlier one may have been removed from the configuration.
    private var recentSelections: [String: [BackendAddress]] = [:]
    /// The drained backends of each `failover` upstream, which stay here after their removal until they are cut off. They
    /// may have tunnels from a selection that this process has not seen.
    private var drained: [String: Set<BackendAddress>] = [:]

    /// The primaries of `failover` upstreams that were renamed, with the new name. Their tunnels still have the old one.
    private var renamed: [BackendKey: String] = [:]

    package init() {}

    /// The time at which `takeChanges` must next be called.
    package var nextDeadline: Instant {
        lost.lazy.filter { cutoffs[$0.key] == nil }.map(\.value.deadline).min() ?? .distantFuture
    }

    /// Finds the lost backends, including former primaries that `configuration` no longer has.
    package mutating func update(_ configuration: GatewayConfiguration, _ standings: BackendStandings, at now: Instant)
    {
        let (previous, previousSelections, previouslyDrained) = (lost, recentSelections, drained)
        let previouslySpared: Set<BackendKey> = sparedLastResorts
        (lost, recentSelections, drained, sparedLastResorts) = ([:], [:], [:], [])
        for upstream in configuration.upstreams {
            guard case .after(let delay) = upstream.tunnelClosing ?? .after(.zero) else { continue }
            let inUse = standings.selected[upstream.name]
            var recent = upstream.algorithm == .failover ? previousSelections[upstream.name] ?? [] : []
            if let inUse, inUse != recent.last { recent = recent.suffix(1) + [inUse] }
            if !recent.isEmpty { recentSelections[upstream.name] = recent }
            let wasDrained = previouslyDrained[upstream.name] ?? []
            for address in wasDrained.union(upstream.backends.map(\.address) + recent) {
                let key = BackendKey(upstream: upstream.name, address: address)
                let standing: BackendStanding? = standings.all[key]
                let isDrained: Bool = standing?.use == .withdrawn(.draining)
                if inUse != nil, isDrained || wasDrained.contains(address) && cutoffs[key] == nil {
                    drained[upstream.name, default: []].insert(address)
                }
                let sessions = standing?.sessions ?? (standings.isReplaced(key) ? .closed : .kept)
                if sessions == .keptAsLastResort { sparedLastResorts.insert(key) }
                guard sessions == .closed || sessions == .closedUnlessAlive else { continue }
                // Another backend has returned from the same outage, so this one is likely to follow.
                var since: Instant =
                    previous[key]?.since ?? now + (previouslySpared.contains(key) ? upstream.recoveryGrace : .zero)
                if standing?.use == .withdrawn(.disabled) { since = min(since, now) }
                // A last resort still gets new tunnels, and those must stay open.
                let cutoff: Cutoff = Cutoff(
                    time: standing?.use == .lastResort ? since + delay : .distantFuture,
                    includesWebSockets: upstream.closesWebSockets, sparesLiveTunnels: sessions == .closedUnlessAlive)
                lost[key] = LostBackend(since: since, deadline: since + delay, cutoff: cutoff)
            }
        }
        followRenames(in: configuration, after: previousSelections)
    }

    private mutating func followRenames(
        in configuration: GatewayConfiguration, after selections: [String: [BackendAddress]]
    ) {
        for (upstream, recent) in selections where recentSelections[upstream] == nil {
            for address in recent { renamed[BackendKey(upstream: upstream, address: address)] = upstream }
        }
        for (old, name) in renamed {
            let candidates: [String] = configuration.upstreams.filter { upstream in
                upstream.algorithm == .failover && upstream.backends.contains { $0.address == old.address }
            }.map(\.name)
            let successor: String? = candidates.contains(name) ? name : candidates.first { selections[$0] == nil }
            renamed[old] = configuration.upstreams.contains { $0.name == old.upstream } ? nil : successor
            if let new = renamed[old] { lost[old] = lost[BackendKey(upstream: new, address: old.address)] }
        }
    }

    /// Returns the cutoffs that have changed since the last call.
    package mutating func takeChanges(at now: Instant) -> [BackendKey: Cutoff] {
        let previous = cutoffs
        cutoffs = lost.filter { $0.value.deadline <= now }.mapValues(\.cutoff)
        var changes = cutoffs.filter { previous[$0.key] != $0.value }
        for key in previous.keys where cutoffs[key] == nil { changes[key] = Cutoff.none }
        return changes
    }

    // MARK: - The old process of an upgrade

    /// Takes the changes that a newer process has decided, and returns those to carry out.
    package mutating func follow(_ changes: [BackendKey: Cutoff]) -> [BackendKey: Cutoff] {
        let due = changes.filter { backend, cutoff in
            // Each new process finds a last resort down again, but the tunnels that it has got since must stay open.
            cutoff != .none && (cutoff.time == .distantFuture || cutoffs[backend] == nil)
        }
        for (backend, cutoff) in changes { cutoffs[backend] = cutoff == .none ? nil : cutoff }
        return due
    }

    /// Returns the cutoffs that have become due for backends that `configuration` no longer has, and of which a newer
    /// process therefore knows nothing.
    package mutating func takeCutoffs(ofBackendsRemovedFrom configuration: GatewayConfiguration, at now: Instant)
        -> [BackendKey: Cutoff]
    {
        var due = lost.filter { $0.value.deadline <= now }
        if due.isEmpty { return [:] }
        for backend in due.keys { lost[backend] = nil }
        for backend in configuration.backendKeys { due[backend] = nil }
        return due.mapValues { Cutoff(time: .distantFuture, includesWebSockets: $0.cutoff.includesWebSockets) }
    }

    /// The cutoffs for a process that will not learn of the next selection, and so cannot trust any primary.
    package static func cutoffsWithoutUpdates(_ configuration: GatewayConfiguration) -> [BackendKey: Cutoff] {
        var result: [BackendKey: Cutoff] = [:]
        for upstream in configuration.upstreams where upstream.algorithm == .failover {
            guard case .after = upstream.tunnelClosing ?? .after(.zero) else { continue }
            for backend in upstream.backends {
                result[BackendKey(upstream: upstream.name, address: backend.address)] =
                    Cutoff(time: .distantFuture, includesWebSockets: true)
            }
        }
        return result
    }
}
