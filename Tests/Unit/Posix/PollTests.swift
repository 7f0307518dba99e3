import Posix
import Testing

@Suite struct PollTests {
    @Test func reportsOnlyTheDescriptorsThatAreReady() throws {
        let quiet = try WakeEvent()
        let signalled = try WakeEvent()
        signalled.signal()
        #expect(Poll.wait(forInput: [quiet.raw, -1, signalled.raw]) == [[], [], .read])
        #expect(Poll.wait(for: [(quiet.raw, .write), (quiet.raw, .read)]) == [.write, []])
        #expect(Poll.wait(for: signalled.raw) == .read)
    }

    @Test func timesOutNoEarlierThanTheDeadline() throws {
        let quiet = try WakeEvent()
        #expect(Poll.wait(for: quiet.raw, until: .zero) == [])
        let deadline = Instant.now() + .microseconds(1500)
        #expect(Poll.wait(for: quiet.raw, until: deadline) == [])
        #expect(Instant.now() >= deadline)
    }

    @Test func sleepChecksItsConditionUntilItHoldsOrTheDeadlinePasses() {
        var checks = 0
        let didHold = sleep(until: .distantFuture, checkingEvery: .microseconds(1)) {
            checks += 1
            return checks == 3
        }
        #expect(didHold && checks == 3)
        #expect(sleep(until: .zero, checkingEvery: .seconds(3600)) { true })
        #expect(!sleep(until: .zero, checkingEvery: .seconds(3600)) { false })
    }
}
