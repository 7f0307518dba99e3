import Posix
import Synchronization

/// Histograms of disk sync times and peer round-trip times, for monitoring. Any thread may read them.
package final class RaftLatencyStats: Sendable {
    /// The time that each log batch takes to be written and synced. The disk thread records it.
    package let syncs = SharedHistogram()
    private let byPeer = Lock<[NodeID: SharedHistogram]>([:])

    init() {}

    /// The heartbeat round-trip times to each peer, measured while this node was the leader.
    package var roundTrips: [NodeID: LatencyHistogram] { byPeer.withLock { $0.mapValues(\.snapshot) } }

    /// Records the round-trip time of one heartbeat. Only the consensus thread may call this.
    func recordRoundTrip(_ stamp: HeartbeatStamp, from peer: NodeID, at now: Instant) {
        let histogram = byPeer.withLock { peers in
            if let known = peers[peer] { return known }
            let new = SharedHistogram()
            peers[peer] = new
            return new
        }
        histogram.record(now - stamp.sentAt)
    }
}
