import Admin
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct LastReportTests {
    private typealias LastReport = ClusterStatusInputs.LastReport

    private let report = Sample.report(.follower, pid: 7, applied: 1)

    @Test func capabilitiesAreUnknownUntilTheProcessHasSentThem() {
        var last = LastReport(report: report, at: .zero)
        #expect(!last.hasVitals && last.capabilities == nil)
        let sent = NodeVitals(pid: 7)
        last.vitals = sent
        #expect(last.hasVitals && last.capabilities == sent.capabilities)
        let later = LastReport(report: report, at: .zero + .seconds(60), after: last, vitals: sent)
        #expect(later.capabilities == sent.capabilities)
        let restarted = Sample.report(.follower, pid: 8, applied: 1)
        #expect(LastReport(report: restarted, at: later.at, after: later, vitals: sent).capabilities == nil)
    }
}
