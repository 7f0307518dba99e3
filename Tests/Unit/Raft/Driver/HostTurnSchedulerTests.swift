import Posix
import Raft
import Testing

struct HostTurnSchedulerTests {
    private let now = Instant(nanoseconds: 1_000_000_000)
    private let deadline = Instant(nanoseconds: 1_040_000_000)

    private func lease(until end: Instant) -> LeaderLease {
        LeaderLease(term: Term(3), validUntil: end, claimableFrom: .zero)
    }

    private func makeScheduler(isIdle: Bool = true) -> RaftApplicationTurnScheduler {
        var scheduler = RaftApplicationTurnScheduler()
        scheduler.recordTurn(
            lease(until: deadline), 4, RaftApplicationTurnResult(deadline: deadline, isIdle: isIdle), at: now)
        return scheduler
    }

    @Test func leaseExtensionIsReportedOnceWithoutATurn() {
        var scheduler = makeScheduler()
        let longer = lease(until: deadline + .milliseconds(10))
        #expect(scheduler.canSkipTurn(longer, 4, at: now + .milliseconds(10)))
        var notified: [LeaderLease] = []
        for _ in 0..<2 {
            scheduler.extendLease(longer) { lease in
                notified.append(lease)
                return lease.validUntil
            }
        }
        #expect(notified == [longer])
        #expect(scheduler.deadline == longer.validUntil)
    }

    @Test func busyHostGetsEveryTurn() {
        #expect(!RaftApplicationTurnScheduler().canSkipTurn(nil, 0, at: now))
        #expect(!makeScheduler(isIdle: false).canSkipTurn(lease(until: deadline), 4, at: now))
    }

    @Test func anyOtherChangeRequiresATurn() {
        let lease = lease(until: deadline)
        let scheduler = makeScheduler()
        #expect(scheduler.canSkipTurn(lease, 4, at: now))
        #expect(!scheduler.canSkipTurn(nil, 4, at: now), "the lease is gone")
        #expect(!scheduler.canSkipTurn(lease, 4, at: deadline), "the host has something to do")
        #expect(!scheduler.canSkipTurn(lease, 5, at: now), "a connection was lost")
    }

    @Test func idleHostStillGetsPeriodicTurns() {
        var scheduler = RaftApplicationTurnScheduler()
        scheduler.recordTurn(nil, 4, RaftApplicationTurnResult(deadline: .distantFuture, isIdle: true), at: now)
        #expect(scheduler.canSkipTurn(nil, 4, at: now + .milliseconds(249)))
        #expect(!scheduler.canSkipTurn(nil, 4, at: now + RaftApplicationTurnScheduler.refreshInterval))
    }
}
