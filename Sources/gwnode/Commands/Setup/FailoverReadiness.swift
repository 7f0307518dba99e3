import Admin
import Model
import Posix
import Raft
import State

/// Whether a cluster survives the failure of a machine, and what is wrong with its new node, as `init` and `join` report it.
package struct FailoverReadiness: Equatable, CustomStringConvertible {
    package let description: String
    /// Whether the answer may improve by itself, once the leader promotes a node, or reports and keys have arrived.
    package let mayImprove: Bool

    /// Returns nil while the node is catching up, or another membership change is in progress.
    package init?(_ status: StatusDocument, of node: NodeID) {
        guard status.quorum, let own = status.nodes.first(where: { $0.id == node.number }), own.transition == nil,
            !status.nodes.contains(where: { $0.transition == .leaving || $0.transition == .joining && $0.alive })
        else { return nil }
        let availability = ClusterAvailability(status)
        let failover = availability.failover()
        let problems = ClusterHealth(status).problems.filter {
            $0.severity != ClusterProblem.Severity.warning.name && $0.hasSubject(startingWith: "\(own.name) ")
        }
        let voters = availability.voters.count
        let awaitsPromotion =
            own.member == .learner && voters < NodeConfiguration.maximumPeers
            || voters < status.nodes.count && failover.toleratedFailures == 0
        let hasEnoughMembers = status.nodes.count >= (status.withoutQuorum == nil ? 3 : 2)
        mayImprove = awaitsPromotion && hasEnoughMembers || !problems.isEmpty || status.nodes.contains { !$0.alive }
        let verdict = failover.toleratedFailures > 0 ? "Failover works" : "Failover does not work yet"
        description =
            ([printable("\(verdict): \(failover.summary).")]
            + ClusterProblemFormatter.lines(problems, coloured: false, width: 80))
            .joined(separator: "\n")
    }
}
