import Admin
import Model
import Posix
import Testing

@Suite struct OverloadProblemsTests {
    @Test func reportsTheWorstActionOfEachResourceForAWhile() {
        var (problems, statistics) = (OverloadProblems(), OverloadStatistics())
        statistics.shed = [.idleForConnections: 1, .idleForMemory: 1, .refusedForMemory: 1, .queueDelay: 0]
        for seconds: UInt64 in [1, 9] {
            let current = problems.update(statistics, at: .zero + .seconds(seconds), wallTime: .now())
            #expect(current.map(\.subject) == ["overload connections", "overload memory"])
            #expect(current.map(\.severity) == [.warning, .degraded])
        }
        #expect(problems.update(statistics, at: .zero + .seconds(11), wallTime: .now()).isEmpty)
        statistics.memoryStage = .shrinking
        #expect(problems.update(statistics, at: .zero + .seconds(12), wallTime: .now()).map(\.severity) == [.warning])
    }

    @Test func namesTheKernelsLimitAlsoIfOtherProgramsFillIt() {
        var (problems, statistics) = (OverloadProblems(), OverloadStatistics())
        let cases: [(OverloadStage, [ShedReason: UInt64], ClusterProblem.Severity)] = [
            (.shrinking, [:], .warning), (.aborting, [:], .degraded),
            (.shrinking, [.refusedForTCPMemory: 1], .degraded),
        ]
        for (stage, shed, severity) in cases {
            (statistics.tcpMemoryStage, statistics.shed) = (stage, shed)
            let current = problems.update(statistics, at: .zero, wallTime: .now())
            #expect(current.map(\.severity) == [severity])
            #expect(current.first?.summary.contains("net.ipv4.tcp_mem") == true)
        }
    }
}
