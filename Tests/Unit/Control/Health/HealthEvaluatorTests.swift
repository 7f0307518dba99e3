import Control
import Glibc
import Model
import Posix
import TLS
import Testing

@Suite struct HealthEvaluatorTests {
    private static let good = HealthProbeResult.connected
    private static let bad = HealthProbeResult.failed(ECONNREFUSED)
    private static let inconclusive = HealthProbeResult.inconclusive(EMFILE)

    /// In the results, `+` is a success, `-` a failure and `?` inconclusive. The verdict after each is `u` (up), `d`
    /// (down) or `.` (none).
    @Test(arguments: [
        (1, 1, "+", "u"), (1, 1, "-", "d"), (1, 1, "+-+-", "udud"),
        (2, 2, "+-+-+--", "uuuuuud"), (2, 3, "+----", "uuudd"), (2, 3, "-+-++", "ddddu"),
        (3, 3, "--+++", "ddddu"), (2, 2, "?", "."), (2, 2, "?+-?-", ".uuud"),
    ])
    func verdictNeedsConsecutiveResults(rise: Int, fall: Int, results: String, expected: String) {
        var evaluator = HealthEvaluator(rise: rise, fall: fall)
        var verdicts = ""
        for result in results {
            let before = evaluator.verdict?.status
            let changed = evaluator.record(result == "+" ? Self.good : result == "-" ? Self.bad : Self.inconclusive)
            #expect(changed == (evaluator.verdict?.status != before))
            verdicts += evaluator.verdict.map { $0.status == .up ? "u" : "d" } ?? "."
        }
        #expect(verdicts == expected)
    }

    @Test func reasonIsThatOfTheDecidingResult() {
        var evaluator = HealthEvaluator(rise: 1, fall: 2)
        _ = evaluator.record(.status(200, isExpected: true))
        #expect(evaluator.verdict == HealthVerdict(.up, reason: "status 200"))
        _ = evaluator.record(.failed(ECONNREFUSED))
        _ = evaluator.record(.status(503, isExpected: false))
        _ = evaluator.record(.timedOut(after: .milliseconds(500)))
        #expect(evaluator.verdict == HealthVerdict(.down, reason: "status 503"))
    }

    /// For example, a backend may come back after a crash with an expired certificate.
    @Test func updatesReasonWhileBackendStaysDown() {
        let expired = HealthProbeResult.tlsFailed(.expired(atSeconds: 1_767_312_000))
        let (refused, expiredReason) = ("connect refused", "its certificate expired on 2026-01-02")
        // A new reason needs two consecutive results. Only inconclusive results may come between them.
        let steps: [(HealthProbeResult, changes: Bool, reason: String)] = [
            (.failed(ECONNREFUSED), true, refused), (expired, false, refused), (.failed(ECONNREFUSED), false, refused),
            (expired, false, refused), (.notHTTP, false, refused), (expired, false, refused),
            (.inconclusive(EMFILE), false, refused), (expired, true, expiredReason), (expired, false, expiredReason),
            // The reason does not change while the backend is up.
            (.connected, false, expiredReason), (.connected, true, "connected"),
            (.status(204, isExpected: true), false, "connected"), (.status(204, isExpected: true), false, "connected"),
        ]
        var evaluator = HealthEvaluator(rise: 2, fall: 2)
        for (index, step) in steps.enumerated() {
            let changes = evaluator.record(step.0)
            #expect(changes == step.changes, "step \(index)")
            #expect(evaluator.verdict?.reason == step.reason, "step \(index)")
        }
    }

    @Test(arguments: [
        (HealthProbeResult.connected, "connected"), (.status(503, isExpected: false), "status 503"),
        (.failed(ECONNREFUSED), "connect refused"), (.failed(ECONNRESET), "connection reset"),
        (.failed(EHOSTUNREACH), "no route to host"), (.timedOut(after: .milliseconds(500)), "timed out after 500 ms"),
        (.closedWithoutResponse, "closed without a response"), (.notHTTP, "no HTTP response"),
    ])
    func reasonsAreHumanReadable(result: HealthProbeResult, text: String) { #expect(result.description == text) }
}
