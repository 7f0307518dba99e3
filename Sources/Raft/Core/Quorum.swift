/// Quorum calculations. During joint consensus, a quorum needs a majority of both the new and the outgoing voters (Raft
/// thesis section 4.3).
extension Membership {
    package var isJoint: Bool { !outgoingVoters.isEmpty }

    package func isVoter(_ node: NodeID) -> Bool { voters.contains(node) || outgoingVoters.contains(node) }

    package func contains(_ node: NodeID) -> Bool { allMembers.contains(node) }

    /// The sorted IDs of all voters, including outgoing ones.
    package var allVoters: [NodeID] {
        isJoint ? Set(voters).union(outgoingVoters).sorted() : voters
    }

    /// The sorted IDs of all nodes that receive the log, whether or not they vote.
    package var allMembers: [NodeID] { Set(voters).union(outgoingVoters).union(learners).union(joining).sorted() }

    /// Returns whether `agrees` holds for a quorum. A membership without voters never has one.
    package func hasMajority(where agrees: (NodeID) -> Bool) -> Bool {
        func majority(of nodes: [NodeID]) -> Bool { nodes.count(where: agrees) > nodes.count / 2 }
        return majority(of: voters) && (!isJoint || majority(of: outgoingVoters))
    }

    /// Returns the highest value that a quorum has reached, or nil if there are no voters.
    package func majorityValue<Value: Comparable>(_ value: (NodeID) -> Value) -> Value? {
        func reached(by nodes: [NodeID]) -> Value {
            // Quorum values are computed several times per heartbeat, so allocate the buffer on the stack.
            withUnsafeTemporaryAllocation(of: Value.self, capacity: nodes.count) { values in
                defer { values.deinitialize() }
                // Use insertion sort. There are few voters, and the standard library's sort would pull far more code
                // into the CPU cache on every heartbeat.
                for (count, node) in nodes.enumerated() {
                    values.initializeElement(at: count, to: value(node))
                    var slot = count
                    while slot > 0, values[slot - 1] < values[slot] {
                        values.swapAt(slot - 1, slot)
                        slot -= 1
                    }
                }
                return values[nodes.count / 2]
            }
        }
        if voters.isEmpty { return nil }
        return isJoint ? min(reached(by: voters), reached(by: outgoingVoters)) : reached(by: voters)
    }
}
