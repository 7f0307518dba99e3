import Posix

/// Restores a dead machine's tunnels, and holds back those in which an end has yet to retransmit what the other lacks.
///
/// A sender keeps everything from its first unacknowledged byte on, so a tunnel is complete as soon as the first missing
/// byte has arrived. If that does not happen in time, the dead machine had acknowledged it, and both ends are reset.
struct TunnelProbation: ~Copyable {
    /// A sender doubles its retransmission timeout during the outage, and one retransmission may be lost.
    private static let timeout = Nanoseconds.seconds(3)
    private static let pollInterval = Nanoseconds.milliseconds(2)

    private struct Entry {
        var tunnel: MigratedTunnel
        var awaited: [Int32]
        var deadline: Instant
    }

    private let host: any ConnectionMigrationDelegate
    private let stats: ConnectionRebuildStats
    private var entries: [Entry] = []
    private var unrestored: [ConnectionRebuildRecord.Flow] = []

    init(_ host: any ConnectionMigrationDelegate, stats: ConnectionRebuildStats) {
        self.host = host
        self.stats = stats
    }

    deinit { for entry in entries { entry.tunnel.reset() } }

    var nextDeadline: Instant? { entries.isEmpty ? nil : .now() + Self.pollInterval }

    mutating func restore(_ restoration: TunnelRebuildStateMachine.Restoration) {
        guard let tunnel = RepairedTunnel(restoring: restoration.image)?.resume() else {
            unrestored += restoration.image.flows
            return
        }
        let awaited = zip(tunnel.descriptors, [restoration.awaitsClient, restoration.awaitsBackend]).filter(\.1)
        entries.append(Entry(tunnel: tunnel, awaited: awaited.map(\.0), deadline: .now() + Self.timeout))
    }

    /// Passes the complete tunnels to the workers, and has both ends of the failed ones reset.
    mutating func turn(_ resetter: inout ConnectionResetter) {
        if entries.isEmpty, unrestored.isEmpty { return }
        let now = Instant.now()
        var (complete, failed): ([MigratedTunnel], [ConnectionRebuildRecord.Flow]) = ([], unrestored)
        unrestored = []
        entries.removeAll { entry in
            if entry.awaited.allSatisfy(Self.isReadable) {
                complete.append(entry.tunnel)
            } else if now >= entry.deadline {
                Log.debug("vip: the tunnel of \(entry.tunnel.client.peer) lacks bytes that were not retransmitted")
                entry.tunnel.reset()
                failed += entry.tunnel.flows
            } else {
                return false
            }
            return true
        }
        if !complete.isEmpty { host.adopt(tunnels: complete) }
        if !failed.isEmpty { resetter.add(ConnectionRebuildRecord.all(of: failed)) }
        var outcome = ConnectionRebuildOutcome()
        (outcome.restored, outcome.ended) = (complete.count, failed.count / 2)
        stats.add(outcome)
    }

    /// Drops the tunnels of all other addresses silently, and returns their connections. No worker has shared them, so
    /// their next holder may not know of them.
    mutating func retain(for addresses: Set<IPAddress>) -> [ConnectionRebuildRecord.Flow] {
        let lost: [MigratedTunnel] = entries.map(\.tunnel).filter { !addresses.contains($0.client.local.ip) }
        entries.removeAll { !addresses.contains($0.tunnel.client.local.ip) }
        for tunnel in lost { tunnel.abandon() }
        return lost.flatMap(\.flows)
    }

    private static func isReadable(_ descriptor: Int32) -> Bool {
        !Poll.wait(for: descriptor, until: .zero).isEmpty
    }
}
