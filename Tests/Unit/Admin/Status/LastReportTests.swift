import Admin
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct LastReportTests {
    private typealias LastReport = ClusterStatusInputs.LastReport

    private let report = Sample.report(.follower, pid: 7, applied: 1)
    private let firstRelease = NodeCapabilities(newestLevel: 1)

    /// Returns the last report after `duration`, during which reports arrive without a new extension.
    private func reporting(for duration: Nanoseconds, after start: LastReport) -> LastReport {
        var lastReport = start
        while lastReport.at - start.at < duration {
            let time = lastReport.at + .milliseconds(100)
            lastReport = LastReport(
                report: report, at: time, after: lastReport, reportExtension: lastReport.reportExtension)
        }
        return lastReport
    }

    @Test func processWithoutExtensionsCountsAsFirstReleaseAfterTimeout() {
        let start = LastReport(report: report, at: .zero)
        #expect(reporting(for: .seconds(2), after: start).capabilities == nil)
        let old = reporting(for: LastReport.firstExtensionTimeout, after: start)
        #expect(old.capabilities == firstRelease)
        let restarted = Sample.report(.follower, pid: 8, applied: 1)
        #expect(LastReport(report: restarted, at: old.at, after: old).capabilities == nil)
    }

    @Test func extensionExpiresOnlyWhileReportsArrive() {
        let reportExtension = NodeReportExtension(pid: 7)
        let start = LastReport(report: report, at: .zero, reportExtension: reportExtension)
        #expect(reporting(for: LastReport.extensionLifetime, after: start).capabilities == firstRelease)
        var renewed = reporting(for: .seconds(9), after: start)
        renewed.reportExtension = reportExtension
        #expect(reporting(for: .seconds(9), after: renewed).capabilities == reportExtension.capabilities)
        let reconnected = LastReport(
            report: report, at: .zero + .seconds(60), after: start, reportExtension: reportExtension)
        #expect(reconnected.capabilities == reportExtension.capabilities)
    }
}
