import Posix
import Raft
import Testing

@Suite struct MTUBlackHoleDetectorTests {
    private var watch = MTUBlackHoleDetector()
    private var now = Instant.zero + .seconds(100)

    private var complains: Bool { watch.losesLargePackets(at: now) }

    private mutating func hear(seconds: UInt64, every pause: Nanoseconds = .milliseconds(200)) {
        let end = now + .seconds(seconds)
        while now < end {
            watch.heard(at: now)
            now = now + pause
        }
    }

    @Test(arguments: [Nanoseconds.milliseconds(200), .milliseconds(450)])
    mutating func aTimeoutWhileThePeerIsHeardIsRememberedForHalfAMinute(pause: Nanoseconds) {
        hear(seconds: 3, every: pause)
        #expect(!complains)
        watch.timedOut(at: now)
        hear(seconds: 29, every: pause)
        #expect(complains)
        hear(seconds: 2, every: pause)
        #expect(!complains)
    }

    /// The link recovers either after the timeout (0) or one second before it (1).
    @Test(arguments: [0, 1] as [UInt64]) mutating func aTimeoutInAnOutageSaysNothingAboutSizes(
        heardAgainSeconds: UInt64
    ) {
        hear(seconds: 10)
        now = now + .milliseconds(1400)
        hear(seconds: heardAgainSeconds)
        watch.timedOut(at: now)
        hear(seconds: 1)
        #expect(!complains)
    }

    @Test mutating func aPeerThatFallsSilentBeginsAnew() {
        hear(seconds: 3)
        watch.timedOut(at: now)
        now = now + .seconds(2)
        #expect(!complains, "small packets do not arrive either")
        hear(seconds: 3)
        #expect(!complains)
        watch.timedOut(at: now)
        #expect(complains)
    }
}
