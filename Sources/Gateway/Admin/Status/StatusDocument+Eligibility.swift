import Model
import Posix
import Raft
import State

extension StatusDocument {
    package var eligibility: LeaderEligibility {
        var capabilities: [NodeID: NodeCapabilities] = [:]
        for node in nodes {
            guard let level = node.featureLevel else { continue }
            capabilities[NodeID(node.id)] = NodeCapabilities(
                newestLevel: level, canHoldAddresses: node.canHoldAddresses, isWitness: node.witness == true)
        }
        return LeaderEligibility(
            capabilities, level: featureLevel ?? Int(FeatureLevel.released.rawValue),
            hasAddresses: !virtualAddresses.isEmpty)
    }

    /// Returns whether `node` is eligible to lead. Witnesses, which cannot hold virtual addresses, and nodes below the
    /// cluster's feature level are not.
    package func isEligible(_ node: Node) -> Bool { !eligibility.ineligible.contains(NodeID(node.id)) }

    package func isWitness(_ node: Node) -> Bool { eligibility.witnesses.contains(NodeID(node.id)) }
}
