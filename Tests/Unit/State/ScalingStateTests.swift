import Model
import Posix
import Raft
import State
import Testing

@Suite struct ScalingStateTests {
    private let timestamp = WallTime(millisecondsSince1970: 1_700_000_000_000)

    private func decision(_ desired: Int, of upstream: String = "app", replaces: UInt64) -> ClusterStateCommand {
        .decideScaling(
            ScalingDecisionCommand(
                upstream: upstream, desired: desired, replaces: replaces, term: Term(3), at: timestamp))
    }

    private func acknowledgement(_ number: UInt64, _ upstream: String = "app") -> ClusterStateCommand {
        .acknowledgeScaling(
            ScalingHookResultCommand(
                upstream: upstream, number: number, result: ScalingHookResult(hasSucceeded: true, text: "done"),
                at: timestamp))
    }

    @Test func decisionAppliesOnceAndOnlyAfterItsPredecessor() {
        var state = ClusterState()
        #expect(state.apply(decision(5, replaces: 0)) == .applied)
        // A stale decision, from a previous leader or proposed twice, changes nothing.
        #expect(state.apply(decision(7, replaces: 0)) == .unchanged)
        #expect(state.apply(decision(5, replaces: 1)) == .unchanged)
        #expect(state.apply(decision(2, of: "other", replaces: 0)) == .applied)
        #expect(state.apply(decision(6, replaces: 1)) == .applied)
        #expect(
            state.scaling.entries["app"] == ScalingDecisionRecord(desired: 6, number: 3, term: Term(3), at: timestamp))
        #expect(state.journal.entries.map(\.event.kind) == Array(repeating: "scaling-decided", count: 3))
    }

    @Test func acknowledgementAppliesOnlyToItsDecision() {
        var state = ClusterState()
        #expect(state.apply(acknowledgement(1)) == .unchanged)
        _ = state.apply(decision(5, replaces: 0))
        #expect(state.apply(acknowledgement(1, "other")) == .unchanged)
        #expect(state.apply(acknowledgement(1)) == .applied)
        #expect(state.apply(acknowledgement(1)) == .unchanged)
        #expect(state.scaling.entries["app"]?.hook?.text == "done")
        _ = state.apply(decision(6, replaces: 1))
        #expect(state.scaling.entries["app"]?.hook == nil)
        #expect(state.apply(acknowledgement(1)) == .unchanged)
    }

    @Test func stateAndCommandsRoundTrip() throws {
        var state = ClusterState()
        for command in [decision(5, replaces: 0), acknowledgement(1), decision(0, of: "other", replaces: 0)] {
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
            _ = state.apply(command)
        }
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }

    @Test func evictsOldestUpstreamAtLimit() {
        var state = ClusterState()
        for number in 0...GatewayConfiguration.Limit.upstreams {
            _ = state.apply(decision(1, of: "u\(number)", replaces: 0))
        }
        #expect(state.scaling.entries.count == GatewayConfiguration.Limit.upstreams)
        #expect(state.scaling.entries["u0"] == nil && state.scaling.entries["u1"] != nil)
    }
}
