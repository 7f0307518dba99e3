import Posix
import Testing
import gwnode

@Suite struct DrillReportTests {
    private static func times(_ milliseconds: UInt64...) -> [Nanoseconds] { milliseconds.map { .milliseconds($0) } }

    @Test func computesMinimumMedianAndMaximum() {
        #expect(DrillDurationSummary([]) == nil)
        let one = DrillDurationSummary(Self.times(7))
        #expect(one?.minimum == .milliseconds(7) && one?.median == .milliseconds(7) && one?.maximum == .milliseconds(7))
        let four = DrillDurationSummary(Self.times(40, 10, 30, 20))
        #expect(four?.minimum == .milliseconds(10) && four?.maximum == .milliseconds(40))
        #expect(four?.median == .milliseconds(20), "the lower one in the middle")
        #expect(DrillDurationSummary(Self.times(3, 1, 2))?.median == .milliseconds(2))
    }

    @Test func histogramUsesOneTwoFiveBuckets() {
        let histogram = DrillHistogram(Self.times(0, 1, 2, 4, 5, 19, 20, 9999, 10_000, 70_000))
        #expect(histogram.counts == [1, 1, 2, 1, 1, 1, 0, 0, 0, 0, 0, 0, 1, 2])
    }

    @Test func histogramShowsEmptyInnerBuckets() {
        #expect(
            DrillHistogram(Self.times(6, 7, 30)).lines == [
                "5 to 10           2  ########################################",
                "10 to 20          0",
                "20 to 50          1  ####################",
            ])
        #expect(DrillHistogram([]).lines.isEmpty)
    }

    @Test func summarizesAllRounds() {
        var report = FailoverDrillFormatter()
        report.add(
            FailoverDrillRoundResult(
                detection: .milliseconds(8), election: .milliseconds(12), address: .microseconds(12_340),
                firstResponse: .milliseconds(15), lost: 2))
        report.add(FailoverDrillRoundResult(firstResponse: .milliseconds(25), lost: 1))
        #expect(
            report.summary == [
                "",
                "2 rounds, 3 requests lost",
                "minimum       8.0 ms       12.0 ms       12.3 ms       15.0 ms",
                "median        8.0 ms       12.0 ms       12.3 ms       15.0 ms",
                "maximum       8.0 ms       12.0 ms       12.3 ms       25.0 ms",
                "",
                "first answer, ms",
                "10 to 20          1  ########################################",
                "20 to 50          1  ########################################",
            ])
    }

    @Test func reportsEachListener() {
        var round = FailoverDrillRoundResult(detection: .milliseconds(8), firstResponse: .milliseconds(1500), lost: 12)
        round.listeners = [
            .init(
                name: "web", usesTLS: false, firstResponse: .milliseconds(1500), lost: 12,
                openConnections: .init(survived: 10)),
            .init(
                name: "shop", usesTLS: true, firstResponse: .milliseconds(40), lost: 2,
                openConnections: .init(survived: 1, closed: 6, timedOut: 2)),
        ]
        #expect(
            [FailoverDrillFormatter().heading] + FailoverDrillFormatter().lines(3, round, leaders: "gw1 -> gw2") == [
                "ROUND      DETECTION      ELECTION       ADDRESS  FIRST ANSWER          LOST  SURVIVED  LEADER",
                "3             8.0 ms             -             -     1500.0 ms            12     10/10  gw1 -> gw2",
                " HTTPS                                                 40.0 ms             2       1/9",
            ])
        var report = FailoverDrillFormatter()
        report.add(round)
        report.add(round)
        #expect(
            Array(report.summary.suffix(5)) == [
                "  open connections: 20 of 20 survived", "", "HTTPS, listener shop",
                "  new connections: 4 lost, first answer after 40.0 ms (at most 40.0 ms)",
                "  open connections: 2 of 18 survived, 12 closed or reset, 4 timed out",
            ])
        #expect(report.explanationOfLosses(at: IPAddress("127.0.0.100")!).joined().contains("real network interface"))
        #expect(report.explanationOfLosses(at: IPAddress("192.0.2.10")!).isEmpty)
    }

    @Test func emptyReportSaysNoRoundSucceeded() {
        #expect(FailoverDrillFormatter().summary == ["no round succeeded"])
    }
}
