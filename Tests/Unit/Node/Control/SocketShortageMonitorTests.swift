import Admin
import Glibc
import Model
import Node
import Posix
import Testing
import VirtualIP

@Suite struct SocketShortageMonitorTests {
    @Test(arguments: [(EMFILE, "open files"), (EADDRNOTAVAIL, "local port")])
    func aShortageIsReportedUntilItHasBeenOverForTenSeconds(code: Int32, resource: String) {
        var monitor = SocketShortageMonitor()
        let report = LocalNodeReportExtension(pid: 1)
        monitor.update(report, refusal: code, at: .zero + .seconds(100))
        monitor.update(report, refusal: nil, at: .zero + .seconds(109))
        #expect(report.current.problems.all.map { $0.summary.contains(resource) } == [true])
        monitor.update(report, refusal: nil, at: .zero + .seconds(110))
        #expect(report.current.problems.all.isEmpty)
    }

    @Test(arguments: [
        (EMFILE, [100, 101, 102, 103], true), (ENFILE, [100, 102, 104], true), (EMFILE, [100, 101, 102], false),
        (EMFILE, [100, 104, 108], false), (EADDRNOTAVAIL, [100, 101, 102, 103], false),
    ])
    func onlyALastingLackOfSocketsMovesAddresses(code: Int32, seconds: [UInt64], moves: Bool) {
        var monitor = SocketShortageMonitor()
        let report = LocalNodeReportExtension(pid: 1)
        for second in seconds { monitor.update(report, refusal: code, at: .zero + .seconds(second)) }
        #expect(report.current.impairments.contains(.socketShortage) == moves)
        monitor.update(report, refusal: nil, at: .zero + .seconds(120))
        #expect(report.current.impairments.all.isEmpty)
    }
}
