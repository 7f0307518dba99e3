import Proxy
import Testing

@Suite struct UploadRateCheckTests {
    @Test(arguments: [([1, 101, 1, 101], true), ([1, 100], false), ([101, 0], false), ([0], false)])
    func onlyOneSlowWindowInARowPasses(windows: [Int], continues: Bool) {
        var check = UploadRateCheck()
        let verdicts = windows.map { bytes in check.endWindow(bytes: bytes, minimum: 100) }
        #expect(verdicts == Array(repeating: true, count: windows.count - 1) + [continues])
    }
}
