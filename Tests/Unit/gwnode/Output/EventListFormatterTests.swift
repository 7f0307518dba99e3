import Admin
import FoundationEssentials
import Testing
import gwnode

@Suite struct EventListFormatterTests {
    @Test func foldsRepeatsIntoTheNewest() throws {
        let subjects: [String?] = ["a", "a", "a", nil, "b", "b", "a", nil, nil, nil]
        let objects = subjects.enumerated().map { index, subject in
            let member = subject.map { #","subject":"\#($0)""# } ?? ""
            return #"{"sequence":\#(index),"at":"T\#(index)","kind":"k","text":"e"\#(member)}"#
        }
        let text = "[\(objects.joined(separator: ","))]"
        let events = try JSONDecoder().decode([EventsDocument.Event].self, from: Data(text.utf8))
        #expect(
            EventListFormatter.lines(events) == [
                "T3  e", "T4  e", "T5  e", "T6  e (4 events since T0)", "T7  e", "T8  e", "T9  e",
            ])
    }

    @Test func mergesBackendsThatChangeTogether() throws {
        let changes: [(second: Int, text: String)] = [
            (10, "a x:1 up"), (10, "b y:1 up"), (11, "c z:1 up"), (12, "a x:1 down"), (12, "d x:1 down"),
            (13, "e x:1 down"), (40, "b y:1 down"),
        ]
        let objects = changes.map { second, text in
            #"{"sequence":1,"at":"2026-11-22T13:07:\#(second).000Z","kind":"backend-health-changed","#
                + #""text":"backend \#(text): a reason"}"#
        }
        let text = "[\(objects.joined(separator: ","))]"
        let events = try JSONDecoder().decode([EventsDocument.Event].self, from: Data(text.utf8))
        #expect(
            HealthEventBursts.merged(events).map(\.text) == [
                "3 backends up, on 3 servers", "backend x:1 down in 3 upstreams: a reason",
                "backend b y:1 down: a reason",
            ])
    }
}
