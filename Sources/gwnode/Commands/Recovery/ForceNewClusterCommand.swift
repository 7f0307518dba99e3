import Model
import Node
import Posix
import Raft
import State

struct ForceNewClusterCommand: Command {
    static let syntax = CommandSyntax(
        name: "force-new-cluster", section: .recover,
        options: [
            .value("--config", "FILE", "Node file of the surviving node."), .proceed,
            .flag("--ignore-conflicts", "Proceed although another cluster seems to be running."),
        ],
        summary: "Recovers from permanent loss of quorum using one node.",
        details: """
            The node must be stopped, unless it holds the virtual addresses alone; it then keeps serving through an \
            upgrade in place. It becomes the only member of the cluster. Choose the node with the highest APPLIED in \
            `gwnode status --stale --wide`. Changes that reached only the other nodes are lost. The command is refused \
            while another node answers and has a quorum, or another machine has a virtual address.

            The other nodes are removed permanently. Never start them again: they could still form a majority and \
            claim the virtual addresses. Afterwards start this node, and add new ones with `gwnode join`, or \
            with `gwnode members add` in a cluster that was set up by hand.
            """,
        examples: [
            ("gwnode force-new-cluster --config /etc/gwnode/node.json5 --yes", "After losing two of three nodes")
        ])

    private let configPath: String
    private let isConfirmed: Bool
    private let ignoresConflicts: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (configPath, isConfirmed) = (try arguments.nodeFile(), arguments.has("--yes"))
        ignoresConflicts = arguments.has("--ignore-conflicts")
    }

    static func nextStep(for node: NodeConfiguration) -> String {
        node.peers.isEmpty
            ? "add new nodes (gwnode join-tokens create); an expelled machine returns with `gwnode join --rejoin`"
            : "add new nodes (gwnode members add)"
    }

    func run() throws(CommandError) {
        let client = try? AdminClientOptions(addresses: nil, configPath: configPath).makeClient(singleNode: true)
        let stopped = try OfflineDataDirectory(configPath: configPath)
        let node = stopped.configuration.node
        guard OfflineDataDirectory.hasNodeData(stopped.directory) else {
            throw CommandError(
                .failure, "\(stopped.directory) has no node data; check dataDirectory in \(configPath)")
        }
        let rollback = RollbackFile(dataDirectory: stopped.directory)
        if let intact = rollback.load()?.intactNode {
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
        let check: ForcedStartCheck = ForcedStartCheck(stopped.configuration)
        var forced: (plan: ForcedClusterPlan, probe: RaftPortProbe, conflict: String?)?
        try stopped.forceNewCluster { recovered throws(CommandError) in
            let plan = try ForcedClusterPlan(recovered, for: node.id, in: stopped.directory)
            let probe: RaftPortProbe = RaftPortProbe(plan.otherMembers.map(\.raft))
            let conflict: MemberRecord? = plan.otherMembers.first { probe.hasQuorum($0.raft) }
            if let member = conflict, !ignoresConflicts {
                throw CommandError(
                    .failure,
                    "\(member.name) at \(member.raft) is running and has a quorum, so nothing was changed; start this node "
                        + "to let it catch up, or stop the other nodes first if you mean to discard their data. If that "
                        + "address now belongs to an unrelated cluster, add --ignore-conflicts")
            }
            if case .netlink(let interface, _) = stopped.configuration.virtualAddress, !ignoresConflicts {
                try MachineNetwork.requireUnused(
                    plan.virtualAddresses, on: interface,
                    advice: "nothing was changed. If that machine has replaced this cluster, join it with --rejoin. "
                        + "If it is another survivor that holds the address alone, or a router with proxy ARP, "
                        + "add --ignore-conflicts")
            }
            guard isConfirmed else {
                throw CommandError(
                    .failure,
                    "would make node \(node.id) (\(node.name)) the only member of cluster "
                        + "\(stopped.configuration.cluster), with \(plan.stateSummary), and remove \(plan.removedNodes) for good. "
                        + "Changes that only they had are lost, and they must never run again. Add --yes to confirm")
            }
            let incarnation = ClusterIncarnation.random()
            let next: String =
                conflict.map { "this node will not start yet, because \(check.explanation(of: $0.raft))" }
                ?? "start this node, then \(Self.nextStep(for: stopped.configuration))"
            report = """
                node \(node.id) (\(node.name)) is the only member of cluster \(stopped.configuration.cluster), \
                with \(plan.stateSummary), incarnation \(incarnation); \(plan.removedNodes) removed
                Next: \(next)

                """
            forced = (plan, probe, conflict?.raft)
            return OfflineDataDirectory.ForcedClusterChange(plan, cluster: incarnation)
        }
        if let (plan, probe, conflict) = forced { try check.schedule(after: plan, probe, conflict: conflict) }
        Terminal.write(report)
    }
}
