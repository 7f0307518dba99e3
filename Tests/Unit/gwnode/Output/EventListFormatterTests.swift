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
}
