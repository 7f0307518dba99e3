import Gateway
import Posix
import Testing

@Suite struct LastReportTests {
    private typealias LastReport = StatusSources.LastReport

    private let report = Sample.report(.follower, pid: 7, applied: 1)
    private let first = NodeCapabilities(newestLevel: 1)

    /// Returns the last report after `duration`, during which reports arrive without a new extension.
    private func reporting(for duration: Nanoseconds, after start: LastReport) -> LastReport {
        var sighting = start
        while sighting.at - start.at < duration {
            let time = sighting.at + .milliseconds(100)
            sighting = LastReport(report: report, at: time, after: sighting, supplement: sighting.supplement)
        }
        return sighting
    }

    @Test func aProcessWithoutSupplementsCountsAsTheFirstReleaseAfterATimeout() {
        let start = LastReport(report: report, at: .zero)
        #expect(reporting(for: .seconds(2), after: start).capabilities == nil)
        let old = reporting(for: LastReport.firstSupplementTimeout, after: start)
        #expect(old.capabilities == first)
        let restarted = Sample.report(.follower, pid: 8, applied: 1)
        #expect(LastReport(report: restarted, at: old.at, after: old).capabilities == nil)
    }

    @Test func aSupplementExpiresOnlyWhileReportsArrive() {
        let supplement = ReportExtension(pid: 7)
        let start = LastReport(report: report, at: .zero, supplement: supplement)
        #expect(reporting(for: LastReport.supplementLifetime, after: start).capabilities == first)
        var renewed = reporting(for: .seconds(9), after: start)
        renewed.supplement = supplement
        #expect(reporting(for: .seconds(9), after: renewed).capabilities == supplement.capabilities)
        let reconnected = LastReport(report: report, at: .zero + .seconds(60), after: start, supplement: supplement)
        #expect(reconnected.capabilities == supplement.capabilities)
    }
}
