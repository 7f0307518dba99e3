import Posix
import Raft

extension AddressView {
    /// Returns how long this node may wait for another voter to return, after waiting `drainTime` for its own clients.
    /// A node that has waited goes down later than it was told to, which could be just when another voter is down.
    /// The result is zero if the quorum does not need this node, or if waiting cannot save the quorum.
    package func stopDelay(afterDraining drainTime: Nanoseconds) -> Nanoseconds {
        let majority: Int = raft.membership.voters.count / 2 + 1
        let others: [NodeID] = raft.membership.voters.filter { voter in voter != raft.id }
        let hasQuorum: Bool = others.count(where: connectedPeers.contains) + 1 >= majority
        guard raft.membership.voters.contains(raft.id), others.count >= majority, hasQuorum else { return .zero }
        // Of two stopping nodes, the one with the lower ID leaves first.
        let absent: [NodeID] = others.filter { voter in
            !connectedPeers.contains(voter) || (stops[voter] != nil && voter < raft.id)
        }
        if others.count - absent.count >= majority { return .zero }
        // A voter that is still draining goes down only later, so the two delays add up.
        return drainTime.asStopTime + (absent.compactMap { voter in stops[voter] }.max() ?? .zero)
    }
}

extension Nanoseconds {
    /// With whole seconds, reports are rare, and a prompt stop delays nobody.
    package var asStopTime: Nanoseconds { .seconds(UInt64(seconds.rounded())) }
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
