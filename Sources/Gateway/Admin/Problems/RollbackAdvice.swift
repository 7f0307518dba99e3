import Model
import Posix
import Raft
import State

/// Tells the operator how to replace a node whose data directory was rolled back. Only an intact node names the steps,
/// because the other's view of the cluster is outdated.
package struct RollbackAdvice {
    /// The subject of a node's own rollback, and the prefix of the subjects of its peers' rollbacks.
    package static let subject = "rollback"

    static func subject(ofPeer name: String) -> String { "\(subject) of \(name)" }

    private let directory: MemberDirectory
    private let raft: RaftCoreStatus
    private let joinsWithTokens: Bool
    private let configPath: String

    package init(_ directory: MemberDirectory, _ raft: RaftCoreStatus, joinsWithTokens: Bool, configPath: String) {
        self.directory = directory
        self.raft = raft
        self.joinsWithTokens = joinsWithTokens
        self.configPath = configPath
    }

    /// - Parameter intactNode: The name of the peer that has found this node rolled back, if any.
    package func problems(intactNode: String?, rolledBackPeers: [NodeID], at now: WallTime) -> [ClusterProblem] {
        if let intactNode {
            let host = directory.members.first { $0.name == intactNode }.flatMap {
                ClusterProblemEvaluator.host(of: $0.raft)
            }
            return [
                ClusterProblem(
                    Self.subject, .degraded,
                    summary: "its data was rolled back to an older copy; \(intactNode) has the newer data",
                    effect: "it has outdated routes and access rules, and holds no virtual address alone. Start "
                        + "\(intactNode) if it is down, and follow the status there. Until it runs, "
                        + "`gwnode address hold --config \(configPath)` serves the outdated state from here",
                    command: host.map { "ssh \($0) gwnode status" }, since: now)
            ]
        }
        // A learner's verdict lasts until the peer reconnects, although the voters may have taken it back already.
        let canHaveQuorum: Bool = raft.hasQuorum || raft.membership.hasMajority { !rolledBackPeers.contains($0) }
        return rolledBackPeers.compactMap { directory[$0]?.name }.map { name in
            let (steps, command) = replacement(of: name, canHaveQuorum: canHaveQuorum)
            return ClusterProblem(
                Self.subject(ofPeer: name), .degraded,
                summary: "\(name) is refused, because its data was rolled back to an older copy",
                effect: "it cannot vote. \(steps)", command: command, since: now)
        }
    }

    private func replacement(of name: String, canHaveQuorum: Bool) -> (steps: String, command: String) {
        let rejoining = "run the `gwnode join` that `gwnode join-tokens create` prints on \(name), with --rejoin"
        let emptying = joinsWithTokens ? "" : "On \(name), stop gwnode, and empty the data directory. "
        let addition = joinsWithTokens ? rejoining : "add \(name) again with a new id (`gwnode members add`)"
        if canHaveQuorum, joinsWithTokens {
            return (
                "\(raft.hasQuorum ? "To replace it," : "Start the other voters, and") \(rejoining)",
                "gwnode join-tokens create"
            )
        }
        if canHaveQuorum {
            return (
                "\(emptying)\(raft.hasQuorum ? "Remove" : "Start the other voters, remove") it, and \(addition)",
                "gwnode members remove \(name)"
            )
        }
        let local = directory[raft.id]?.name ?? "this node"
        let step = raft.holdsAlone ? "run this command" : "stop gwnode, run this command, and start gwnode"
        // This node cannot see whether those that it refuses have formed a majority, which the command would not accept.
        let stopping: String = joinsWithTokens ? "Stop gwnode on \(name). " : emptying
        return (
            "If `gwnode status` on \(name) shows a quorum, it serves the older data, and you can keep that by replacing "
                + "\(local) instead. To continue from the newer data: \(stopping)On \(local), \(step). Then \(addition)",
            "gwnode force-new-cluster --config \(configPath)"
        )
    }
}
