import Posix
import Testing
import VirtualIP

@Suite struct GateTimeoutTests {
    private let now = Instant.zero + .seconds(1)

    /// The kernel rounds a shorter timeout up to one tick, which would close the gate too late.
    @Test func neverRequestsATimeoutShorterThanATick() {
        let timeouts = NftablesGateTimeout(tick: .milliseconds(4))
        #expect(timeouts.milliseconds(from: now, until: now + .milliseconds(4)) == 4)
        #expect(timeouts.milliseconds(from: now, until: now + .microseconds(3999)) == nil)
        #expect(timeouts.milliseconds(from: now, until: now + .microseconds(19_999)) == 19)
        #expect(timeouts.milliseconds(from: now + .seconds(1), until: now) == nil)
    }

    @Test(arguments: [(1000, 4), (300, 7), (250, 8)]) func aPermitLastsTwoTicks(hertz: UInt64, milliseconds: UInt64) {
        #expect(
            NftablesGateTimeout(tick: Nanoseconds(1_000_000_000 / hertz)).permitDuration == .milliseconds(milliseconds))
    }

    @Test func aCoarseClockHasNoPermits() {
        #expect(NftablesGateTimeout(tick: .milliseconds(10)).permitDuration == nil)
    }

    /// The gate may close early by one tick, plus the tolerance for submitting the update, plus the truncation to whole
    /// milliseconds.
    @Test func computesHowEarlyTheGateMayClose() {
        #expect(
            NftablesGateTimeout(tick: .milliseconds(4), tolerance: .milliseconds(1)).maxEarlyClose == .milliseconds(6))
        #expect(NftablesGateTimeout(tick: .milliseconds(10), tolerance: .milliseconds(1)).maxEarlyClose == nil)
    }

    @Test func thisKernelHasATick() {
        #expect(NftablesLeaseGate.tick() >= .milliseconds(1) && NftablesLeaseGate.tick() <= .milliseconds(10))
    }
}
