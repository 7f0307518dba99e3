import Posix
import Raft
import Testing

struct HostTurnSchedulerTests {
    private let now = Instant(nanoseconds: 1_000_000_000)
    private let deadline = Instant(nanoseconds: 1_040_000_000)

    private func lease(until end: Instant) -> Lease { Lease(term: Term(3), validUntil: end, claimableFrom: .zero) }

    private func watch(isSettled: Bool = true) -> HostTurnScheduler {
        var watch = HostTurnScheduler()
        watch.saw(lease(until: deadline), 4, HostTurnResult(deadline: deadline, isSettled: isSettled), at: now)
        return watch
    }

    @Test func aLongerLeaseIsToldOnceAndWithoutATurn() {
        var watch = watch()
        let longer = lease(until: deadline + .milliseconds(10))
        #expect(watch.isCalm(longer, 4, at: now + .milliseconds(10)))
        var told: [Lease] = []
        for _ in 0..<2 {
            watch.extend(longer) { lease in
                told.append(lease)
                return lease.validUntil
            }
        }
        #expect(told == [longer])
        #expect(watch.deadline == longer.validUntil)
    }

    @Test func aHostThatIsNotSettledSeesEveryTurn() {
        #expect(!HostTurnScheduler().isCalm(nil, 0, at: now))
        #expect(!watch(isSettled: false).isCalm(lease(until: deadline), 4, at: now))
    }

    @Test func whateverChangesNeedsATurn() {
        let lease = lease(until: deadline)
        let watch = watch()
        #expect(watch.isCalm(lease, 4, at: now))
        #expect(!watch.isCalm(nil, 4, at: now), "the lease is gone")
        #expect(!watch.isCalm(lease, 4, at: deadline), "the host has something to do")
        #expect(!watch.isCalm(lease, 5, at: now), "a connection was lost")
    }

    @Test func whatHeartbeatsChangeIsShownFromTimeToTime() {
        var watch = HostTurnScheduler()
        watch.saw(nil, 4, HostTurnResult(deadline: .distantFuture, isSettled: true), at: now)
        #expect(watch.isCalm(nil, 4, at: now + .milliseconds(249)))
        #expect(!watch.isCalm(nil, 4, at: now + HostTurnScheduler.refreshPause))
    }
}
