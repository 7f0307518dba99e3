import Model
import Posix
import Raft
import State

/// The Raft log commands with which `force-new-cluster` removes all other members, and descriptions of the
/// recovered state for the operator.
package struct ForcedClusterPlan {
    /// The state to which the commands apply, if this node's own removal had to be cancelled.
    package var amendedState: [UInt8]?
    package var commands: [[UInt8]]
    package var removedNodes: String
    package var stateSummary: String
    package var otherMembers: [MemberRecord]
    package var virtualAddresses: [IPAddress]

    package init(
        _ recovered: NodeStorage<PosixFileSystem>.Recovered, for node: NodeID, in directory: String
    ) throws(CommandError) {
        guard recovered.snapshot != nil || !recovered.entries.isEmpty else {
            throw CommandError(
                .failure, "\(directory) has no cluster state yet; choose a node that has served clients")
        }
        var log = ReplicatedStateMachine()
        do throws(BinaryDecodingError) {
            if let snapshot = recovered.snapshot {
                log = try ReplicatedStateMachine(snapshot: snapshot.state, through: snapshot.index)
            }
            try log.apply(recovered.entries)
        } catch {
            throw CommandError(
                .failure,
                "\(directory): cannot read the state (\(error)); was it written by a newer version of gwnode?")
        }
        var state: ReplicatedState = log.state
        var membership = recovered.snapshot?.membership ?? Membership(voters: [])
        for entry in recovered.entries {
            if case .membership(let newer) = entry.payload { membership = newer }
        }
        if state.cluster.desiredRoles[node] == .removed {
            // The founders of a cluster that was set up by hand are only in the node file, until one is changed.
            guard membership.contains(node) || membership.voters.isEmpty else {
                throw CommandError(
                    .failure,
                    "node \(node) was removed from its cluster; choose another node. If none is left, start it, run "
                        + "`gwnode snapshot save --stale FILE --passphrase-file FILE`, and restore that with `gwnode init --from`"
                )
            }
            state.cancelRemoval(of: node)
            amendedState = try CommandError.wrap { try state.checkedEncoding() }
        }
        let list = state.commands(leaving: node, of: membership, at: .now())
        commands = list.map { $0.encoded() }
        let removed = list.compactMap { command -> String? in
            guard case .changeMember(let change) = command, case .remove(let other) = change.request else {
                return nil
            }
            return "node \(other)"
        }
        removedNodes = removed.isEmpty ? "no other node" : removed.joined(separator: ", ")
        otherMembers = state.cluster.members.values.filter { $0.id != node }.sorted { $0.id < $1.id }
        virtualAddresses = state.cluster.configuration?.virtualAddresses ?? []
        let keys = state.keys.records.count
        stateSummary = "configuration \(state.cluster.revision) and \(counted(keys, "key"))"
    }
}
