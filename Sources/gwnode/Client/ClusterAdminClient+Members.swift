import Admin
import Glibc
import Model
import Node
import Posix
import VirtualIP

extension ClusterAdminClient {
    private static var pollIntervalMilliseconds: Int32 { 50 }
    /// The time to wait for a leadership transfer. It includes the time that in-flight requests get to finish first.
    private static let transferTimeout = NodeConfiguration.maxMoveTimeout + .seconds(5)
    /// The maximum number of attempts at a leadership transfer. An attempt can fail because another node wins the
    /// election, or because the target resigns immediately.
    private static let maxTransferAttempts = 3
    private static let reportTimeout = Nanoseconds.seconds(2)

    /// Looks up a cluster member by name, or else by ID.
    package func member(_ nameOrID: String) throws(CommandError) -> StatusDocument.Node {
        let nodes = try status().nodes
        if let node = nodes.first(where: { $0.name == nameOrID }) ?? nodes.first(where: { "\($0.id)" == nameOrID }) {
            return node
        }
        let known = nodes.map { "\($0.name) (\($0.id))" }.joined(separator: ", ")
        throw CommandError(
            .failure, printable("no node \(nameOrID) in this cluster; its nodes are \(known)"))
    }

    /// Transfers leadership and waits until `target` is the leader. If `target` is nil, any leader other than the one
    /// in `before` will do.
    func transferLeadership(
        from before: StatusDocument, to target: UInt64?
    ) throws(CommandError) -> (leader: StatusDocument.Node, StatusDocument) {
        var latest = before
        for _ in 0..<Self.maxTransferAttempts {
            _ = try send(.post("/v1/leader/transfer", MemberCommands.encoded(LeadershipMoveDocument(to: target))))
            let term = latest.term
            let isElected = try wait(Self.transferTimeout) { status in
                latest = status
                return status.leader != nil && status.term > term
            }
            guard isElected, let leader = latest.nodes.first(where: { $0.id == latest.leader }) else { break }
            if target == nil ? leader.id != before.leader : leader.id == target { return (leader, latest) }
        }
        let state = latest.leader.map { "node \($0) leads" } ?? "there is no leader"
        throw CommandError(.failure, "leadership did not move: \(state); try again")
    }

    /// Returns a line that says how many requests `node` has cut since this status of it, or nothing if it has cut none. Call it
    /// after a planned move away from that node.
    func cutRequestsNotice(of node: StatusDocument.Node) -> String {
        var latest: StatusDocument.Node?
        // The new leader can be known before the report in which the former one counts the move.
        _ = try? wait(Self.reportTimeout) { status in
            latest = status.nodes.first { $0.id == node.id }
            return latest?.role != .leader
        }
        guard let before = node.movedConnections?.lost, let after = latest?.movedConnections?.lost, after > before
        else { return "" }
        let count = after - before
        return "the move cut \(count) \(count == 1 ? "request" : "requests") in flight; to wait longer, raise "
            + "moveTimeout in the node file of \(printable(node.name))\n"
    }

    /// Waits until the node is no member any more. Returns false on timeout.
    func waitForRemoval(of id: UInt64, _ timeout: Nanoseconds) throws(CommandError) -> Bool {
        do { return try wait(timeout) { status in !status.nodes.contains { $0.id == id } } } catch {
            // A node that removes itself learns of its success when its certificate is refused.
            guard error.lines.contains(where: { $0.contains(AdminAccessControl.refusal(ofRemovedNode: id)) }) else {
                throw error
            }
            return true
        }
    }

    /// Polls the cluster status until there is a quorum and `condition` holds. Returns false on timeout.
    func wait(
        _ timeout: Nanoseconds, until condition: (StatusDocument) -> Bool
    ) throws(CommandError) -> Bool {
        let deadline = Instant.now() + timeout
        while true {
            let status = try status()
            if status.quorum, condition(status) { return true }
            if Instant.now() > deadline { return false }
            _ = poll(nil, 0, Self.pollIntervalMilliseconds)
        }
    }
}
