import Control
import Model
import Posix
import Raft
import State
import Testing

@Suite struct AbsentNodeTrackerTests {
    private let nodes = [NodeID(2), NodeID(3)]
    private let backend = BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!)

    private func state(reportsOf reporters: [NodeID]) -> ClusterState {
        let timestamp = WallTime(millisecondsSince1970: 0)
        var state = ClusterState()
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: "{}", backends: [backend], virtualAddresses: [], expectedRevision: nil, author: "test",
                    at: timestamp)))
        for node in reporters {
            let change = HealthReportChange.Change(backend, HealthVerdict(.down, reason: "connect refused"))
            _ = state.apply(.reportHealth(HealthReportChange(node: node, changes: [change], at: timestamp)))
        }
        return state
    }

    @Test func listsLongAbsentNodeWhileItsReportsRemain() {
        let start = Instant(nanoseconds: 1_000_000_000)
        var tracker = AbsentNodeTracker()
        tracker.update(for: nodes, present: nodes, now: start)
        let late = start + AbsentNodeTracker.absenceTimeout + .milliseconds(1)
        tracker.update(for: nodes, present: [NodeID(3)], now: late)
        #expect(
            tracker.absentNodesWithReports(in: state(reportsOf: nodes), now: start + AbsentNodeTracker.absenceTimeout)
                .isEmpty)
        #expect(tracker.absentNodesWithReports(in: state(reportsOf: nodes), now: late) == [NodeID(2)])
        #expect(tracker.absentNodesWithReports(in: state(reportsOf: [NodeID(3)]), now: late).isEmpty)
    }

    @Test func neverSeenNodeIsAbsentSinceFirstCheck() {
        let start = Instant(nanoseconds: 1_000_000_000)
        var tracker = AbsentNodeTracker()
        tracker.update(for: nodes, present: [], now: start)
        tracker.update(for: nodes, present: [], now: start + .seconds(4))
        #expect(tracker.absentNodesWithReports(in: state(reportsOf: nodes), now: start + .seconds(4)).isEmpty)
        #expect(tracker.absentNodesWithReports(in: state(reportsOf: nodes), now: start + .seconds(6)) == nodes)
    }
}
