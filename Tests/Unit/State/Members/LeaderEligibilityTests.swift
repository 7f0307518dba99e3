import Model
import Posix
import Raft
import State
import Testing

private let (one, two, three) = (NodeID(1), NodeID(2), NodeID(3))
private let gateway = NodeCapabilities(newestLevel: 6, canHoldAddresses: true)
private let witness = NodeCapabilities(newestLevel: 6, canHoldAddresses: false)

/// Returns the eligibility of nodes 1, 2 and 3.
private func cluster(_ nodes: NodeCapabilities?..., hasAddresses: Bool = true) -> LeaderEligibility {
    let known = Dictionary(uniqueKeysWithValues: zip([one, two, three], nodes)).compactMapValues(\.self)
    return LeaderEligibility(known, hasAddresses: hasAddresses)
}

private func state(_ requests: MemberChangeCommand.Request...) -> ClusterState {
    var state = ClusterState()
    let time = WallTime(millisecondsSince1970: 0)
    for id in [one, two, three] {
        let record = MemberRecord(id: id, name: "gw\(id)", raft: "10.0.0.\(id):1", admin: "10.0.0.\(id):2", version: "")
        _ = state.apply(.describeMember(record, at: time))
    }
    for request in requests { _ = state.apply(.changeMember(MemberChangeCommand(request, author: "eva", at: time))) }
    return state
}

/// Returns the Raft status of node 1.
private func raft(leader: NodeID = one, matched: [UInt64] = [9, 8]) -> RaftCoreStatus {
    let recovered = RecoveredRaftState(initialMembership: Membership(voters: [one, two, three]))
    var status = Raft(RaftSettings(id: one, seed: 1), recovered: recovered, at: .zero).status
    (status.leader, status.role) = (leader, leader == one ? .leader : .follower)
    status.peers = zip([two, three], matched).map {
        PeerReplicationStatus(id: $0, matched: LogIndex($1), lastContact: .zero, isReceivingSnapshot: false)
    }
    return status
}

@Suite struct LeaderEligibilityTests {
    @Test func aNodeIsAWitnessOnlyIfAnotherCanHoldAnAddress() {
        #expect(cluster(witness, gateway, gateway).witnesses == [one])
        #expect(cluster(witness, witness, gateway).witnesses == [one, two])
        #expect(cluster(witness, gateway, gateway, hasAddresses: false).witnesses == [])
        #expect(cluster(witness, witness, witness).witnesses == [])
        #expect(cluster(witness, witness, nil).witnesses == [])
    }

    @Test func lastResortsRankBelowTheBestSuccessor() {
        func lastResorts(_ eligibility: LeaderEligibility, drained: Set<NodeID> = []) -> Set<NodeID> {
            eligibility.lastResorts(avoiding: drained, successors: [two, three])
        }
        #expect(lastResorts(cluster(gateway, gateway, gateway), drained: [two, three]) == [two, three])
        #expect(lastResorts(cluster(gateway, witness, gateway), drained: [one]) == [one, two])
        #expect(lastResorts(cluster(gateway, witness, gateway), drained: [three]) == [two])
        #expect(lastResorts(cluster(gateway, witness, witness)) == [two, three])
    }

    private func successor(
        _ eligibility: LeaderEligibility, _ state: ClusterState = state(), _ raft: RaftCoreStatus = raft(),
        reachable: Set<NodeID> = [two, three]
    ) -> NodeID? {
        eligibility.successor(ofWitness: raft, state, reachable: reachable)
    }

    @Test func aWitnessHandsOverToANodeThatCanHoldAddresses() {
        let usual = cluster(witness, gateway, gateway)
        #expect(successor(usual) == two)
        #expect(successor(usual, reachable: [three]) == three)
        #expect(successor(usual, state(.drain(two))) == three)
        #expect(successor(usual, state(.remove(two))) == three)
        #expect(successor(usual, state(.drain(two)), reachable: [two]) == two)
        #expect(successor(cluster(witness, witness, gateway)) == three)
        #expect(successor(cluster(witness, nil, gateway)) == three)
    }

    @Test func aWitnessKeepsLeadershipThatNoNodeCanUse() {
        #expect(successor(cluster(witness, witness, witness)) == nil)
        #expect(successor(cluster(gateway, witness, gateway)) == nil)
        #expect(successor(cluster(witness, gateway, gateway), state(), raft(leader: two)) == nil)
        #expect(successor(cluster(witness, gateway, witness), state(), raft(matched: [0, 8])) == nil)
    }

    @Test func lastRunningGatewayStays() {
        func step(_ nodes: LeaderEligibility, _ request: MemberChangeCommand.Request) -> MembershipReconcileStep? {
            MembershipReconcileStep.next(
                for: state(request), leader: raft(), reachable: [two, three], eligibility: nodes)
        }
        #expect(step(cluster(gateway, gateway, witness), .remove(two)) == .change(.remove(two)))
        #expect(step(cluster(witness, gateway, witness), .remove(two)) == nil)
        #expect(step(cluster(gateway, witness, witness), .remove(one)) == nil)
    }

    @Test func plannedHandoverSkipsAWitness() {
        func step(_ state: ClusterState, able: Set<NodeID> = [two, three]) -> MembershipReconcileStep? {
            MembershipReconcileStep.next(
                for: state, leader: raft(), reachable: able, eligibility: cluster(gateway, witness, gateway))
        }
        #expect(step(state(.drain(one))) == .handOver(to: three))
        #expect(step(state(.drain(one)), able: [two]) == nil)
        #expect(step(state(.remove(one), .drain(three))) == .handOver(to: three))
    }
}
