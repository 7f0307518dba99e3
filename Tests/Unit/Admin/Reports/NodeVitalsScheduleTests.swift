import Admin
import Posix
import Raft
import Testing

@Suite struct NodeVitalsScheduleTests {
    @Test func onlyASeriesOfChangesIsDelayed() {
        var schedule = NodeVitalsSchedule()
        func sends(served: UInt64, connections: UInt64 = 1, at milliseconds: UInt64) -> Bool {
            var report = NodeVitals(pid: 1)
            report.promptlyServedChange = LogIndex(served)
            return schedule.recordIfDue(
                report, openedConnections: connections, at: Instant.zero + .milliseconds(milliseconds))
        }
        #expect([sends(served: 1, at: 0), sends(served: 2, at: 10), sends(served: 2, at: 100)] == [true, false, true])
        #expect(
            [sends(served: 2, at: 2000), sends(served: 2, at: 2100), sends(served: 3, at: 2101)] == [false, true, true])
        #expect([sends(served: 0, at: 2102), sends(served: 0, connections: 2, at: 2103)] == [true, true])
    }
}
