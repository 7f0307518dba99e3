import Admin
import Model
import Posix
import State
import Testing

@Suite struct NotificationTests {
    private func change(_ kind: ProblemChange.Kind, id: UInt64 = 0, _ summary: String) -> ProblemChange {
        let time = WallTime(secondsSince1970: 0)
        let problem = ClusterProblem("a", .outage, summary: summary, effect: "503", command: "ls", since: time)
        return ProblemChange(kind, id: id, problem, causes: [ProblemCause("a")], at: time)
    }

    @Test func foreignTextCannotLeaveItsCodeSpan() {
        let changes = [change(.started, "`\n@all <!channel>")]
        let expected = """
            OUTAGE in cluster `shop`: `'\\u{a}@all ‹!channel>`
            Since: 1970-01-01 00:00:00 UTC
            Effect: `503`
            Try: `ls`
            """
        #expect(NotificationDocument(changes, dropped: 0, cluster: "shop", node: "gw1").text == expected)
    }

    @Test func aBacklogDoesNotAnnounceWhatHasEnded() {
        let changes = [change(.started, "a"), change(.ended, "a")]
        let message = NotificationDocument(changes, dropped: 0, cluster: "shop", node: "gw1")
        #expect(message.changes.count == 2 && !message.text.contains("OUTAGE"))
    }

    @Test func retriesBackOffAndHonourTheServersDelay() {
        var schedule = DeliverySchedule(interval: .seconds(5))
        var attempts: [UInt64] = []
        for second in UInt64(0)..<260 where schedule.start(at: .zero + .seconds(second)) {
            attempts.append(second)
            let failure = DeliveryFailure("429", retryAfter: second == 6 ? .seconds(100) : nil)
            schedule.finish(failure, at: .zero + .seconds(second))
        }
        #expect(attempts == [0, 2, 6, 106, 122, 154, 214] && schedule.lastingFailure == "429")
    }

    @Test func theHistoryIsBoundedAndSurvivesASnapshot() throws {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(.fifth, author: "a", at: WallTime(secondsSince1970: 0)))
        for version in UInt64(0)..<300 {
            let update = ProblemHistory.Update(
                version: version, changes: [change(.started, id: version, "a")], delivered: ["chat": 0])
            let command = try ClusterStateCommand(decoding: ClusterStateCommand.updateProblems(update).encoded())
            #expect(state.apply(command) == .applied)
            #expect(state.apply(command) == .unchanged)
        }
        #expect(state.problems.undelivered.count == 128 && state.problems.count(after: 0) == 300)
        #expect(try ClusterState(decoding: state.encoded()) == state)
    }
}
