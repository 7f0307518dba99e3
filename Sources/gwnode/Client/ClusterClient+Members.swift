import Gateway
import Glibc
import Posix

extension ClusterClient {
    private static var pauseMilliseconds: Int32 { 50 }
    /// The time to wait for a leadership transfer. It includes the time that in-flight requests get to finish first.
    private static let transferTime = NodeConfiguration.longestMoveTimeout + .seconds(5)
    /// A transfer is retried because another node can win the election, or the target can resign immediately.
    private static let transferAttempts = 3

    /// Looks up a cluster member by name, or else by ID.
    package func member(_ text: String) throws(CommandError) -> StatusDocument.Node {
        let nodes = try status().nodes
        if let node = nodes.first(where: { $0.name == text }) ?? nodes.first(where: { "\($0.id)" == text }) {
            return node
        }
        let known = nodes.map { "\($0.name) (\($0.id))" }.joined(separator: ", ")
        throw CommandError(
            .failure, printable("no node \(text) in this cluster; its nodes are \(known)"))
    }

    /// Transfers leadership and waits until `target` is the leader. If `target` is nil, any leader other than the one
    /// in `before` will do.
    func transferLeadership(
        from before: StatusDocument, to target: UInt64?
    ) throws(CommandError) -> (leader: StatusDocument.Node, StatusDocument) {
        var present = before
        for _ in 0..<Self.transferAttempts {
            _ = try ask(.post("/v1/leader/transfer", MemberCommands.encoded(LeadershipMoveDocument(to: target))))
            let term = present.term
            let isElected = try wait(Self.transferTime) { status in
                present = status
                return status.leader != nil && status.term > term
            }
            guard isElected, let leader = present.nodes.first(where: { $0.id == present.leader }) else { break }
            if target == nil ? leader.id != before.leader : leader.id == target { return (leader, present) }
        }
        let state = present.leader.map { "node \($0) leads" } ?? "there is no leader"
        throw CommandError(.failure, "leadership did not move: \(state); try again")
    }

    /// Polls the cluster status until there is a quorum and `condition` holds. Returns false on timeout.
    func wait(
        _ limit: Nanoseconds, until isAsWanted: (StatusDocument) -> Bool
    ) throws(CommandError) -> Bool {
        let deadline = Instant.now() + limit
        while true {
            let status = try status()
            if status.quorum, isAsWanted(status) { return true }
            if Instant.now() > deadline { return false }
            _ = poll(nil, 0, Self.pauseMilliseconds)
        }
    }
}
