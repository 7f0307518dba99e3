import Admin
import Model
import Node
import Posix
import Raft

/// Implements `gwnode force-new-cluster` for a running node that holds the virtual addresses alone. An upgrade in place
/// provides the moment in which no process uses the log, while addresses and connections stay.
struct LoneHolderRecovery {
    private let node: NodeConfiguration
    private let client: ClusterAdminClient
    private let status: StatusDocument

    /// Returns nil unless the process that uses the node's data directory responds and holds addresses alone.
    init?(_ node: NodeConfiguration, _ client: ClusterAdminClient) {
        guard let pid = NodeInstallation.runningPID(of: node), let status = try? client.status(.stale),
            status.loneHolders.contains(where: { $0.id == node.node.id.number && $0.pid == pid })
        else { return nil }
        (self.node, self.client, self.status) = (node, client, status)
    }

    func run(isConfirmed: Bool) throws(CommandError) {
        let others = printable(status.nodes.filter { $0.id != node.node.id.number }.map(\.name).joined(separator: ", "))
        let result = "the only member of cluster \(node.cluster), with configuration \(status.revision)"
        guard isConfirmed else {
            throw CommandError(
                .failure,
                "would make \(node.node.name), which keeps serving, \(result), and remove \(others) for good. "
                    + "Changes that only they had are lost, and they must never run again. Add --yes to confirm")
        }
        let request = ForceNewClusterRequest(dataDirectory: node.dataDirectory)
        try OfflineDataDirectory.asOwner(of: node.dataDirectory) {
            try ForceNewClusterRequest(dataDirectory: $0).write()
        }
        defer { request.remove() }
        do throws(CommandError) {
            _ = try client.send(expecting: UpgradeDocument.self, .post("/v1/node/upgrade", []))
        } catch {
            // A new process that fails later has already changed the members.
            if request.exists { throw error }
            Terminal.writeNotice("warning: the upgrade in place did not complete; see `gwnode status`")
        }
        guard !request.exists else {
            throw CommandError(.failure, "nothing was changed, because a majority has returned; see `gwnode status`")
        }
        Terminal.write("\(node.node.name) is \(result); \(others) removed\n")
        Terminal.write("Next: \(ForceNewClusterCommand.nextStep(for: node))\n")
    }
}
