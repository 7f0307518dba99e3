import Posix
import Raft

/// Remembers where probes have reached a port, so that a restart of that node does not hide that the others block it.
package struct RecentlyOpenPorts: Sendable {
    private static let lifetime: Nanoseconds = .seconds(15)

    private var entries: [(result: ClientPortProbes.Result, at: Instant)] = []

    package init() {}

    /// Records `results`, and returns the recent steady successes on ports that have no result among them.
    package mutating func update(with results: [ClientPortProbes.Result], at now: Instant) -> [ClientPortProbes.Result]
    {
        entries.removeAll { entry in
            now - entry.at > Self.lifetime
                || results.contains { $0.node == entry.result.node && $0.service == entry.result.service }
        }
        defer { entries += results.filter(\.streak.passesSteadily).map { ($0, now) } }
        return entries.map { $0.result }
    }
}
