import Posix
import Testing

@Suite struct LogThrottleTests {
    private let start = Instant.zero + .seconds(100)

    @Test func throttlesEachSubjectSeparately() {
        var throttles: [String: LogThrottle] = [:]
        let suffixes = [
            throttles.next(for: "a", at: start), throttles.next(for: "a", at: start + .seconds(9)),
            throttles.next(for: "b", at: start + .seconds(9)), throttles.next(for: "a", at: start + .seconds(10)),
        ]
        #expect(suffixes == ["", nil, "", "; 1 similar messages suppressed"])
    }

    @Test func boundsTheNumberOfSubjects() {
        var throttles: [String: LogThrottle] = [:]
        let logged = (0..<1000).compactMap { throttles.next(for: "\($0)", at: start) }
        #expect(logged.count == 256 && throttles.count == 256)
        let later = throttles.next(for: "new", at: start + .seconds(10))
        #expect(later == "" && throttles.count == 1)
    }
}
