import Admin
import Model
import Node
import Posix
import State

/// Implements `gwnode node drain` and `gwnode node undrain`.
enum NodeDrainCommands {
    /// The time to wait for a node to drain. It includes the time that in-flight requests get to finish first.
    private static let drainTimeout = NodeConfiguration.maxMoveTimeout + .seconds(5)

    /// Drains a node and waits until it neither leads nor holds a virtual address, or until no other node could take
    /// over.
    static func drain(_ client: ClusterAdminClient, _ node: String) throws(CommandError) -> ExitCode {
        let member = try client.member(node)
        _ = try client.send(.put("/v1/members/\(member.id)/drain", []))
        let name = "\(printable(member.name)) (\(member.id))"
        var last: StatusDocument?
        let isDrained = try client.wait(drainTimeout) { status in
            last = status
            let holders = Set(status.virtualAddresses.flatMap(\.allHolders))
            let isHolder = holders.contains(member.id)
            if status.anycast == true {
                let isWithdrawing = isHolder && status.nodes.contains { !$0.drained && holders.contains($0.id) }
                return !isWithdrawing && status.leader != nil
                    && (status.leader != member.id || !hasSuccessor(status, of: member.id))
            }
            let isDrained = status.leader != nil && status.leader != member.id && !isHolder
            return isDrained || !hasSuccessor(status, of: member.id)
        }
        guard isDrained, let last else {
            throw CommandError(.failure, "\(name) is drained but still leads or holds an address; see `gwnode status`")
        }
        if last.anycast == true {
            let isHolder = last.virtualAddresses.contains { $0.allHolders.contains(member.id) }
            Terminal.write(
                isHolder
                    ? "\(name) announces the virtual addresses until another node does\n"
                    : "\(name) has withdrawn the virtual addresses\n")
        }
        guard last.leader != member.id else {
            Terminal.write("\(name) is drained, but leads until another healthy voter can take over\n")
            return .success
        }
        let leader = last.nodes.first { $0.id == last.leader }
        let leaderName = leader.map { printable($0.name) } ?? "another node"
        Terminal.write("\(name) is drained; \(leaderName) leads, term \(last.term)\n")
        Terminal.write(client.cutRequestsNotice(of: member))
        return .success
    }

    static func undrain(_ client: ClusterAdminClient, _ node: String) throws(CommandError) -> ExitCode {
        let member = try client.member(node)
        _ = try client.send(.delete("/v1/members/\(member.id)/drain"))
        Terminal.write("\(printable(member.name)) (\(member.id)) is no longer drained\n")
        return .success
    }

    /// Returns whether a healthy voter other than `node` could become the leader.
    private static func hasSuccessor(_ status: StatusDocument, of node: UInt64) -> Bool {
        status.nodes.contains { candidate in
            candidate.id != node && candidate.member == .voter && candidate.alive && !candidate.drained
                && candidate.transition != .leaving && status.isEligible(candidate)
        }
    }
}
