import Admin
import FoundationEssentials
import Node
import Posix
import State

enum MemberCommands {
    private static let removalTimeout = Nanoseconds.seconds(10)

    static func list(_ client: ClusterAdminClient, _ format: OutputFormat) throws(CommandError) -> ExitCode {
        let members = try client.status().nodes
        switch format {
        case .json:
            let document = MembersDocument(members: members)
            Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
        case .table:
            let lines = MemberListFormatter.table(members).lines(coloured: Terminal.isColoured)
            Terminal.write(lines.map { $0 + "\n" }.joined())
        }
        return .success
    }

    static func add(
        _ client: ClusterAdminClient, id: UInt64, _ document: NewMemberDocument
    ) throws(CommandError) -> ExitCode {
        _ = try client.send(.put("/v1/members/\(id)", encoded(document)))
        let name = printable(document.name)
        let futureRole = document.votes ? "becomes a voter once it has started and caught up" : "stays a learner"
        Terminal.write("\(name) (\(id)) was added to the cluster; it \(futureRole)\n")
        Terminal.write("Its node file needs `join: true` and these peers:\n")
        Terminal.write(MemberListFormatter.peers(try client.status().nodes))
        return .success
    }

    static func promote(_ client: ClusterAdminClient, _ node: String) throws(CommandError) -> ExitCode {
        let member = try client.member(node)
        guard member.member != .voter || member.transition != nil else {
            Terminal.write("\(printable(member.name)) (\(member.id)) is already a voter\n")
            return .success
        }
        _ = try client.send(.put("/v1/members/\(member.id)/vote", []))
        Terminal.write("\(printable(member.name)) (\(member.id)) becomes a voter once it has caught up\n")
        return .success
    }

    /// Removes a node from the cluster and waits until it is no longer a member.
    static func remove(
        _ client: ClusterAdminClient, _ node: String, isConfirmed: Bool, isForced: Bool
    ) throws(CommandError) -> ExitCode {
        let member = try client.member(node)
        let status = try client.status()
        // The node checks this too, but only after the prompt, and not if it runs an older version.
        let refusal = status.quorum ? ClusterAvailability(status).refusal(ofRemoving: member.id) : nil
        if let refusal, !isForced { throw CommandError(.failure, printable("\(refusal)")) }
        try ConfirmationPrompt.require(
            for: "Permanently remove \(member.name)",
            ClientDisruptionWarnings.removingMember(member, from: status),
            isConfirmed: isConfirmed)
        let name = "\(printable(member.name)) (\(member.id))"
        _ = try client.send(.delete("/v1/members/\(member.id)" + (isForced ? "?force=true" : "")))
        if case .endsQuorum = refusal {
            Terminal.write("\(name) will be removed once the other running voters are a majority\n")
            return .success
        }
        let isRemoved = try client.waitForRemoval(of: member.id, removalTimeout)
        guard isRemoved else {
            throw CommandError(
                .failure,
                "the removal of \(name) has started but is not finished; it waits while the other running voters are "
                    + "no majority; see `gwnode members list`")
        }
        Terminal.write("\(name) was removed; its process stops, and its id can never be used again\n")
        return .success
    }

    static func encoded(_ document: some Encodable) -> [UInt8] {
        guard let data = try? JSONEncoder().encode(document) else {
            preconditionFailure("documents contain only values that JSON can encode")
        }
        return Array(data)
    }
}

enum LeaderCommands {
    /// Transfers leadership and waits until `node` is the leader, or any other node if `node` is nil.
    static func transfer(_ client: ClusterAdminClient, to node: String?) throws(CommandError) -> ExitCode {
        let before = try client.status()
        var target: StatusDocument.Node?
        if let node { target = try client.member(node) }
        if let target, target.id == before.leader {
            Terminal.write("\(printable(target.name)) (\(target.id)) is already the leader\n")
            return .success
        }
        let (leader, after) = try client.transferLeadership(from: before, to: target?.id)
        Terminal.write("\(printable(leader.name)) (\(leader.id)) leads, term \(after.term)\n")
        if let former = before.nodes.first(where: { $0.id == before.leader }) {
            Terminal.write(client.cutRequestsNotice(of: former))
        }
        return .success
    }
}
