import Model
import Node
import Posix
import Raft

/// Implements `gwnode force-new-cluster`, which makes a stopped node or a lone holder the only member of its cluster
/// after quorum is lost.
enum ForceNewClusterCommand {
    static func run(configPath: String, isConfirmed: Bool, client: ClusterAdminClient?) throws(CommandError) -> ExitCode
    {
        let stopped = try OfflineDataDirectory(configPath: configPath)
        let node = stopped.configuration.node
        guard OfflineDataDirectory.hasNodeData(stopped.directory) else {
            throw CommandError(
                .failure, "\(stopped.directory) has no node data; check dataDirectory in \(configPath)")
        }
        let rollback = RollbackFile(dataDirectory: stopped.directory)
        if let intact = rollback.load() {
            throw CommandError(
                .failure,
                "the data of \(node.name) was rolled back, and this would expel \(intact), which has the newer data; "
                    + "follow `gwnode status` on \(intact). Only if its data is lost for good, delete \(rollback.path) "
                    + "and repeat this command")
        }
        if let client, let holder = LoneHolderRecovery(stopped.configuration, client) {
            return try holder.run(isConfirmed: isConfirmed)
        }
        var report = ""
        try stopped.forceNewCluster { recovered throws(CommandError) in
            let plan = try ForcedClusterPlan(recovered, for: node.id, in: stopped.directory)
            guard isConfirmed else {
                throw CommandError(
                    .failure,
                    "would make node \(node.id) (\(node.name)) the only member of cluster "
                        + "\(stopped.configuration.cluster), with \(plan.stateSummary), and remove \(plan.removedNodes) for good. "
                        + "Changes that only they had are lost, and they must never run again. Add --yes to confirm")
            }
            let incarnation = ClusterIncarnation.random()
            report = """
                node \(node.id) (\(node.name)) is the only member of cluster \(stopped.configuration.cluster), \
                with \(plan.stateSummary), incarnation \(incarnation); \(plan.removedNodes) removed
                Next: start this node, then add new nodes (\(stopped.configuration.peers.isEmpty ? "gwnode join-tokens create" : "gwnode members add"))

                """
            return OfflineDataDirectory.ForcedClusterChange(commands: plan.commands, cluster: incarnation)
        }
        Terminal.write(report)
        return .success
    }
}
