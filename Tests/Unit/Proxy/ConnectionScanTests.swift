import Posix
import Proxy
import Testing
import VirtualIP

@Suite struct StoredConnectionStateTests {
    @Test func isIdleOnlyAfterTwoScansWithoutARequest() {
        var state = StoredConnectionState()
        var results = [state.confirmIdle()]
        state.markBusy()
        results += [state.confirmIdle(), state.confirmIdle()]
        #expect(results == [false, false, true])
        #expect(!state.isUpToDate(with: 1) && !state.isStored(by: 1) && !state.isGuarded)
    }

    @Test func guardKeepsTheDescriptorDuringARequest() {
        var state = StoredConnectionState()
        state.markGuarded(as: 7, by: 1)
        #expect(state.isGuarded && state.isUpToDate(with: 1))
        state.markBusy()
        #expect(!state.isGuarded && !state.isUpToDate(with: 1))
        #expect(state.isStored(by: 1) && state.generation == 7)
    }

    @Test(arguments: [true, false])
    func newGuardNeedsAnotherLookButNoSecondWait(wasGuarded: Bool) {
        var state = StoredConnectionState()
        if wasGuarded { state.markGuarded(as: 7, by: 1) } else { state.markIneligible(for: 1) }
        #expect(state.isUpToDate(with: 1) && state.isStored(by: 1) == wasGuarded)
        #expect(!state.isUpToDate(with: 2) && !state.isStored(by: 2))
        let isIdle = state.confirmIdle()
        #expect(isIdle)
    }
}

@Suite struct PublishedConnectionStateTests {
    private let start = Instant.zero + .seconds(100)
    private let first = Instant.zero + .seconds(1)
    private let second = Instant.zero + .seconds(2)

    @Test func idleConnectionIsPublishedAfterTwoScansWithoutARequest() {
        var state = PublishedConnectionState()
        let results = [first, second, second].map { state.needsIdleRecord(lastRequestAt: $0, generation: 1, at: start) }
        #expect(results == [false, false, true])
    }

    @Test func idleRecordLastsUntilARequestANewPeerOrItsRenewal() {
        var published = PublishedConnectionState()
        published.markPublished(idleSince: first, generation: 1, at: start)
        func isPublishedAgain(lastRequestAt: Instant, generation: UInt32 = 1, at now: Instant) -> Bool {
            var state = published
            _ = state.needsIdleRecord(lastRequestAt: lastRequestAt, generation: generation, at: now)
            return state.needsIdleRecord(lastRequestAt: lastRequestAt, generation: generation, at: now)
        }
        let renewal = start + ConnectionRebuildPublisher.resendInterval
        #expect(!isPublishedAgain(lastRequestAt: first, at: renewal - .milliseconds(1)))
        #expect(isPublishedAgain(lastRequestAt: first, at: renewal))
        #expect(isPublishedAgain(lastRequestAt: second, at: start))
        #expect(isPublishedAgain(lastRequestAt: first, generation: 2, at: start))
    }

    @Test(arguments: [true, false])
    func busyConnectionIsSkippedOnceUnlessItHasLasted(isLongLived: Bool) {
        var state = PublishedConnectionState()
        if isLongLived { state.markLongLived() }
        let results = (0..<2).map { _ in state.needsBusyRecord(generation: 1, at: start) }
        #expect(results == [isLongLived, true])
    }

    @Test func busyRecordIsReplacedAsSoonAsTheConnectionIsIdle() {
        var state = PublishedConnectionState()
        state.markLongLived()
        state.markPublished(idleSince: nil, generation: 1, at: start)
        let isBusyRecordDue = state.needsBusyRecord(generation: 1, at: start)
        let results = (0..<2).map { _ in state.needsIdleRecord(lastRequestAt: first, generation: 1, at: start) }
        #expect(!isBusyRecordDue && results == [false, true])
    }
}
