import Model
import Node
import Posix
import State
import Testing

@Suite struct UnappliedEditDetectorTests {
    @Test func onlyLaterDifferingEditCountsAsUnapplied() {
        let record = CommittedConfiguration(
            revision: ConfigurationRevision(3), source: "{}", virtualAddresses: [], author: "eva",
            at: WallTime(millisecondsSince1970: 1000))
        func isUnapplied(_ text: String, _ time: Int64) -> Bool {
            UnappliedConfigEditDetector.isUnappliedEdit(
                Array(text.utf8), editedAt: WallTime(millisecondsSince1970: time), record)
        }
        #expect(isUnapplied("{ }", 2000))
        #expect(!isUnapplied("{ }", 500), "another text was applied since")
        #expect(!isUnapplied("{}", 2000))
    }
}
