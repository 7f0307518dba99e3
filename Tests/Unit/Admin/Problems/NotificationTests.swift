import Admin
import HTTP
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

    private func body(_ changes: [ProblemChange], for url: String) throws -> JSONValue {
        let message = NotificationDocument(changes, dropped: 0, cluster: "shop", node: "gw1")
        let format = WebhookFormat(try #require(HTTPURL(url)))
        return try #require(JSONValue(format.body(for: message).body))
    }

    @Test(arguments: ["a.b.environment.api.powerplatform.com:443", "prod-1.westus.logic.azure.com"])
    func teamsGetsACardWithoutMarkdown(host: String) throws {
        let json = try body([change(.started, "[a](b)")], for: "https://\(host)/workflows/1")
        let attachment = try #require(json["attachments"]?.elements.first)
        #expect(json["type"]?.string == "message" && json["changes"]?.elements.count == 1)
        #expect(attachment["contentType"]?.string == "application/vnd.microsoft.card.adaptive")
        let run = attachment["content"]?["body"]?.elements.first?["inlines"]?.elements.first
        #expect(run?["type"]?.string == "TextRun" && run?["text"]?.string == "OUTAGE in cluster shop: [a](b)")
    }

    @Test(arguments: [("", "content"), ("/slack?wait=true", "text")])
    func discordGetsWholeLinesWithinItsLimit(suffix: String, key: String) throws {
        let changes = (0..<8).map { change(.started, id: $0, String(repeating: "a", count: 390)) }
        let json = try body(changes, for: "https://discord.com/api/webhooks/1/a\(suffix)")
        let text = try #require(json[key]?.string)
        #expect(text.hasPrefix("OUTAGE") && text.hasSuffix("for the rest.") && text.utf16.count <= 2000)
        #expect(text.count { $0 == "`" }.isMultiple(of: 2))
        #expect(try body(changes, for: "https://notdiscord.com/api/webhooks/1/a")["node"]?.string == "gw1")
    }

    @Test func onlyAMessageThatIsItselfRefusedIsDropped() {
        let final = (400..<600).filter { DeliveryFailure(status: $0, retryAfter: nil, hasMessage: true).isFinal }
        #expect(final == [400, 413, 422] && !DeliveryFailure(status: 400, retryAfter: nil, hasMessage: false).isFinal)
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
