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
        var monitor = SocketShortageMonitor(openFileLimit: 1024)
        let report = LocalNodeReportExtension(pid: 1)
        monitor.update(report, refusal: code, openFileLimit: 1024, at: .zero + .seconds(100))
        monitor.update(report, refusal: nil, openFileLimit: 1024, at: .zero + .seconds(109))
        #expect(report.current.problems.all.map { $0.summary.contains(resource) } == [true])
        monitor.update(report, refusal: nil, openFileLimit: 1024, at: .zero + .seconds(110))
        #expect(report.current.problems.all.isEmpty)
    }

    @Test(arguments: [
        (EMFILE, 64, [100, 101, 102, 103], true), (ENFILE, 1024, [100, 102, 104], true),
        (EMFILE, 64, [100, 101, 102], false), (EMFILE, 64, [100, 104, 108], false),
        (EMFILE, 1024, [100, 102, 104], false), (EADDRNOTAVAIL, 64, [100, 102, 104], false),
        (ENOMEM, 1024, [100, 102, 104], false),
    ])
    func onlyALastingFaultOfTheMachineMovesAddresses(code: Int32, limit: Int, seconds: [UInt64], moves: Bool) {
        var monitor = SocketShortageMonitor(openFileLimit: 1024)
        let report = LocalNodeReportExtension(pid: 1)
        for second in seconds {
            monitor.update(report, refusal: code, openFileLimit: limit, at: .zero + .seconds(second))
        }
        #expect(report.current.impairments.contains(.socketShortage) == moves)
        monitor.update(report, refusal: nil, openFileLimit: 1024, at: .zero + .seconds(120))
        #expect(report.current.impairments.all.isEmpty)
    }
}
