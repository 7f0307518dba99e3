import Posix
import Raft

/// Keeps restarts as far apart as the operator has put them. A node that waits for its clients goes down later than it
/// was told to, which could be just when another voter is down.
package struct StopDelay: Sendable {
    private let node: NodeID
    private let voters: [NodeID]
    private let connected: [NodeID]
    private let stops: [NodeID: Nanoseconds]

    package init(of node: NodeID, voters: [NodeID], connected: [NodeID], stops: [NodeID: Nanoseconds]) {
        self.node = node
        self.voters = voters
        self.connected = connected
        self.stops = stops
    }

    init(_ cluster: AddressView) {
        self.init(
            of: cluster.raft.id, voters: Array(cluster.raft.membership.voters), connected: cluster.connectedPeers,
            stops: cluster.stops)
    }

    /// With whole seconds, reports are rare, and a prompt stop delays nobody.
    package static func rounded(_ duration: Nanoseconds) -> Nanoseconds { .seconds(UInt64(duration.seconds.rounded())) }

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
        // A voter that is still draining goes down only later, so the two delays add up.
        return Self.rounded(drainTime) + (absent.compactMap { voter in stops[voter] }.max() ?? .zero)
    }
}

extension RaftCoreStatus {
    /// With one or two voters, any stop ends the quorum, so there is none to protect.
    package var survivesAStop: Bool { membership.voters.count > 2 }

    /// The nodes that should lead only as a last resort while some are stopping.
    package func leavingNodes(stopping: [NodeID], among successors: [NodeID], connected: [NodeID]) -> [NodeID] {
        guard survivesAStop, !stopping.isEmpty else { return [] }
        // A stopping node must not rank below one that is already down.
        return stopping + successors.filter { voter in voter != id && !connected.contains(voter) }
    }
}
