import Admin
import Node
import Posix
import Testing
import VirtualIP

@Suite struct GuardMonitorTests {
    @Test func onlyAGuardThatStaysAwayIsACondition() {
        var monitor = GuardMonitor()
        let report = LocalNodeVitals(pid: 1)
        let isMissing = [false, true, false, false, false, true].enumerated().map { step, isRunning in
            monitor.update(report, isRunning: isRunning, at: .zero + .seconds(2 * UInt64(step)))
            return report.current.impairments.contains(.missingGuard)
        }
        #expect(isMissing == [false, false, false, false, true, false])
    }
}
