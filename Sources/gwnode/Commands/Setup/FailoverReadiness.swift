import Admin
import Configuration
import Model
import Posix
import Raft
import State

/// Whether a cluster survives the failure of a machine, as `init` and `join` report it.
struct FailoverReadiness: CustomStringConvertible {
    let description: String
    /// Whether enough members are running, so that the answer changes once the leader promotes one.
    let awaitsPromotion: Bool

    /// Returns nil while the node is catching up, or a promotion that changes the answer is about to happen.
    init?(_ status: StatusDocument, of node: NodeID, holdsWithoutQuorum: Bool) {
        let members = status.nodes.filter { $0.transition != .leaving }
        guard status.quorum, let own = members.first(where: { $0.id == node.number }), own.transition == nil,
            !status.nodes.contains(where: { $0.transition == .leaving || $0.transition == .joining && $0.alive })
        else { return nil }
        let voters = members.filter { $0.member == .voter }
        let (needed, running) = (holdsWithoutQuorum ? 2 : 3, members.count(where: \.alive))
        if own.member == .learner, running >= needed, voters.count < NodeConfiguration.maximumPeers { return nil }
        let tolerated = ClusterAvailability(status).spareVoters
        awaitsPromotion = running >= needed && voters.count < needed
        let down = members.filter { !$0.alive }.map(\.name).joined(separator: ", ")
        description =
            if tolerated > 0 {
                "Failover works: the cluster tolerates \(counted(tolerated, "failed machine"))."
            } else if holdsWithoutQuorum, voters.count(where: \.alive) >= 2 {
                "Failover works: without a quorum, the remaining machine holds the address."
            } else if members.count < needed {
                "Failover does not work yet: it needs \(counted(needed - members.count, "more machine"))."
            } else {
                "Failover does not work yet: " + (down.isEmpty ? "too few members vote." : "it needs \(down).")
            }
    }

    static func holdsWithoutQuorum(_ gatewayFile: AdminClientResponse) -> Bool {
        (try? GatewayConfiguration.load(gatewayFile.body, file: "the gateway file", as: .stored))?.value.withoutQuorum
            == .hold
    }
}
