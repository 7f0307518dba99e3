import Admin
import FoundationEssentials
import Posix

/// Merges the events of backends that go up or down together, as at a start, or when a server of many upstreams dies.
package enum HealthEventBursts {
    private struct Change {
        let index: Int
        let time: Date
        let server: Substring
        let verdict: Substring
        let reason: Substring

        /// The API has these parts only as the text `backend UPSTREAM SERVER VERDICT: REASON`.
        init?(index: Int, event: EventsDocument.Event) {
            let words = event.text.split(separator: " ", maxSplits: 4)
            guard event.kind == "backend-health-changed", words.count == 5, words[3].hasSuffix(":"),
                let time = try? Date.ISO8601FormatStyle(includingFractionalSeconds: true).parse(event.at)
            else { return nil }
            (self.index, self.time) = (index, time)
            (server, verdict, reason) = (words[2], words[3].dropLast(), words[4])
        }
    }

    private static let maxSeconds: Double = 5
    private static let minEvents: Int = 3
    private static let maxNamedServers: Int = 2

    /// Replaces each burst with one event, at the position of its first.
    package static func merged(_ events: [EventsDocument.Event]) -> [EventsDocument.Event] {
        var merged: [EventsDocument.Event?] = events
        for burst in bursts(in: events) where burst.count >= minEvents {
            for change in burst.dropFirst() { merged[change.index] = nil }
            let servers = Set(burst.map(\.server)).sorted()
            merged[burst[0].index]?.text = text(of: burst, servers)
            merged[burst[0].index]?.subject = servers.joined(separator: " ")
        }
        return merged.compactMap(\.self)
    }

    private static func bursts(in events: [EventsDocument.Event]) -> [[Change]] {
        var bursts: [[Change]] = []
        for change in events.enumerated().compactMap(Change.init) {
            if let first = bursts.last?.first, first.verdict == change.verdict,
                change.time.timeIntervalSince(first.time) <= maxSeconds
            {
                bursts[bursts.count - 1].append(change)
            } else {
                bursts.append([change])
            }
        }
        return bursts
    }

    private static func text(of burst: [Change], _ servers: [Substring]) -> String {
        let first = burst[0]
        if servers.count == 1 {
            return "backend \(first.server) \(first.verdict) in \(burst.count) upstreams: \(first.reason)"
        }
        let place =
            servers.count > maxNamedServers ? counted(servers.count, "server") : servers.joined(separator: " and ")
        return "\(burst.count) backends \(first.verdict), on \(place)"
    }
}
