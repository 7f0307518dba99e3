import Posix
import Raft
import State
import TLS
import Testing

@Suite struct EncryptionKeyPlanTests {
    private static let voters = [1, 2, 3].map { NodeID($0) }

    private func state(current: UInt64?, next: UInt64? = nil) -> ClusterState {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.third, author: "a", at: ClusterState.testTime))
        if let current { state.change(.activateKey(current)) }
        if let next { state.change(.introduceKey(next)) }
        return state
    }

    /// Each element of `keys` lists the keys of one voter, the main one first, or is nil if the voter is down.
    private func plan(_ state: ClusterState, _ keys: [UInt64]?...) -> EncryptionKeyPlan {
        var nodes: [NodeID: EncryptionKeyPlan.NodeKeys] = [:]
        for (node, ids) in zip(Self.voters, keys) {
            nodes[node] = ids.map { .init(main: $0.first, others: Set($0.dropFirst())) }
        }
        return EncryptionKeyPlan(state, nodes: nodes, voters: Self.voters, leader: Self.voters[0])
    }

    @Test func firstKeyWaitsForAMajority() {
        #expect(plan(state(current: nil), [], [], []).needsFirstKey)
        #expect(plan(state(current: nil), [], [], [7]).candidate == 7, "a key that an operator has placed is used")
        #expect(plan(state(current: nil), [5], [], [7]).change == nil)
        #expect(plan(state(current: nil), [5], [5], []).change == .activateKey(5))
        #expect(plan(state(current: nil), [5], [5], []).sealingKey == nil, "the log has to name it first")
        #expect(plan(state(current: 5), [5], [5], []).sealingKey == 5)
    }

    @Test func replacementWaitsForEveryRunningNode() {
        let state = state(current: 5, next: 6)
        #expect(plan(state, [5, 6], [5, 6], [5]).change == nil)
        #expect(plan(state, [5, 6], [5, 6], [5]).mainKey == 5)
        #expect(plan(state, [5, 6], nil, nil).change == nil)
        #expect(plan(state, [5, 6], [5, 6], nil).change == .activateKey(6))
    }

    @Test func lostKeyIsReplacedOnlyIfNoVoterCanHaveIt() {
        let state = state(current: 5)
        #expect(plan(state, [], [], []).isCurrentMissing && !plan(state, [], [], []).needsFirstKey)
        #expect(plan(state, [9], [], nil).candidate == nil)
        #expect(plan(state, [9], [9], [5]).candidate == nil)
        #expect(plan(state, [], [9], []).candidate == 9)
        #expect(plan(state, [9], [9], []).change == .introduceKey(9))
        #expect(plan(self.state(current: 5, next: 9), [9], [9], []).change == .activateKey(9))
    }
}
