import Posix
import Raft

/// Keeps restarts as far apart as the operator has put them. A node that waits for its clients goes down later than it
/// was told to, which could be just when another voter is down.
package struct StopDelay: Sendable {
    private let node: NodeID
    private let voters: [NodeID]
    private let connected: [NodeID]
    /// How long the stop of each peer has taken so far, or took before the peer left.
    private let stops: [NodeID: Nanoseconds]

    package init(of node: NodeID, voters: [NodeID], connected: [NodeID], stops: [NodeID: Nanoseconds]) {
        self.node = node
        self.voters = voters
        self.connected = connected
        self.stops = stops
    }

    /// Returns how long this node may wait for another voter to return, after waiting `drainTime` for its own clients.
    /// That is zero if the quorum does not need it, or if waiting cannot save the quorum.
    package func limit(afterDraining drainTime: Nanoseconds) -> Nanoseconds {
        let majority: Int = voters.count / 2 + 1
        let others: [NodeID] = voters.filter { voter in voter != node }
        let hasQuorum: Bool = others.count(where: connected.contains) + 1 >= majority
        guard voters.contains(node), others.count >= majority, hasQuorum else { return .zero }
        // Of two stopping nodes, the one with the lower ID leaves first.
        let absent: [NodeID] = others.filter { voter in
            !connected.contains(voter) || (stops[voter] != nil && voter < node)
        }
        if others.count - absent.count >= majority { return .zero }
        return absent.compactMap { voter in stops[voter] }.reduce(drainTime, max)
    }
}
