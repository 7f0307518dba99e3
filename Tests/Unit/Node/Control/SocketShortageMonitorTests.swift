import Admin
import Glibc
import Model
import Node
import Posix
import Testing

@Suite struct SocketShortageMonitorTests {
    @Test(arguments: [(EMFILE, "open files"), (EADDRNOTAVAIL, "local port")])
    func aShortageIsReportedUntilItHasBeenOverForTenSeconds(code: Int32, resource: String) {
        var monitor = SocketShortageMonitor()
        let report = LocalNodeVitals(pid: 1)
        monitor.update(report, refusal: code, at: .zero + .seconds(100))
        monitor.update(report, refusal: nil, at: .zero + .seconds(109))
        #expect(report.current.problems.all.map { $0.summary.contains(resource) } == [true])
        monitor.update(report, refusal: nil, at: .zero + .seconds(110))
        #expect(report.current.problems.all.isEmpty)
    }
}
