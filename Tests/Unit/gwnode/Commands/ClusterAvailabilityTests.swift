import Admin
import State
import Testing

@Suite struct ClusterAvailabilityTests {
    @Test(arguments: [nil, "hold"] as [String?]) func onlyTheDeadVoterOfThreeCanBeRemoved(policy: String?) throws {
        var status = try SampleStatus.degraded()
        status.withoutQuorum = policy
        let availability = ClusterAvailability(status)
        #expect(availability.refusal(ofRemoving: 2) == .endsQuorum(name: "gw2", unreachable: ["gw3"]))
        #expect(availability.refusal(ofRemoving: 3) == nil)
        #expect(availability.singlePointsOfFailure.map(\.name) == (policy == nil ? ["gw1", "gw2"] : []))
    }

    @Test func lastGatewayBesideAWitnessStays() throws {
        var status = try SampleStatus.healthy()
        (status.nodes[2].witness, status.nodes[2].featureLevel) = (true, 3)
        #expect(ClusterAvailability(status).refusal(ofRemoving: 1) == nil)
        status.nodes[1].transition = .leaving
        #expect(ClusterAvailability(status).refusal(ofRemoving: 1) == .endsService(name: "gw1"))
        #expect(ClusterAvailability(status).refusal(ofRemoving: 3) == nil)
        (status.nodes[1].transition, status.nodes[1].member) = (nil, .learner)
        #expect(ClusterAvailability(status).refusal(ofRemoving: 1) == .endsService(name: "gw1"))
        status.anycast = true
        #expect(ClusterAvailability(status).refusal(ofRemoving: 1) == nil, "a learner announces too")
    }
}
