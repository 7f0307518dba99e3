import Gateway
import Posix
import Testing
import gwnode

@Suite struct UnappliedEditDetectorTests {
    @Test func onlyALaterEditIsForgotten() {
        let record = ConfigurationRecord(
            revision: Revision(3), source: "{}", virtualAddresses: [], author: "eva",
            at: WallTime(millisecondsSince1970: 1000))
        func isForgotten(_ text: String, _ time: Int64) -> Bool {
            UnappliedEditDetector.isForgotten(Array(text.utf8), editedAt: WallTime(millisecondsSince1970: time), record)
        }
        #expect(isForgotten("{ }", 2000))
        #expect(!isForgotten("{ }", 500), "another text was applied since")
        #expect(!isForgotten("{}", 2000))
    }
}
