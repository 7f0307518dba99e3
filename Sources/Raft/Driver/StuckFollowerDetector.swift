import Posix

/// Detects members that reply to the leader's heartbeats but do not accept the entries that they lack.
package struct StuckFollowerDetector {
    private static let patience = Nanoseconds.seconds(3)
    /// A member counts as alive if it has replied within this time.
    private static let silence = Nanoseconds.seconds(1)

    private var marks: [NodeID: (matched: LogIndex, since: Instant)] = [:]

    package init() {}

    /// Returns the live members whose match index has been stuck for `stuckTimeout`. Call this about once per second.
    package mutating func stuck(_ status: RaftCoreStatus, at now: Instant) -> [NodeID] {
        guard status.role == .leader else {
            marks = [:]
            return []
        }
        var stuck: [NodeID] = []
        for peer in status.peers where status.membership.contains(peer.id) {
            let isWaiting =
                peer.matched < status.last.index && marks[peer.id]?.matched == peer.matched && !peer.receivesSnapshot
                && now <= peer.lastContact + Self.silence
            if !isWaiting { marks[peer.id] = (peer.matched, now) }
            if let mark = marks[peer.id], now >= mark.since + Self.patience { stuck.append(peer.id) }
        }
        return stuck
    }
}
