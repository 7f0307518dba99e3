import Posix
import Raft
import Testing

struct LaneDialerTests {
    private let start = Instant(nanoseconds: 1_000_000_000)

    @Test func redialsALostConnectionImmediately() {
        var dialer = PeerReconnectStateMachine()
        dialer.recordOpen(token: 1)
        #expect(dialer.nextAttempt == .distantFuture)
        dialer.recordLoss(at: start)
        #expect(dialer.nextAttempt == start)
    }

    @Test func backoffDoublesUpToItsLimit() {
        var dialer = PeerReconnectStateMachine()
        var delays: [UInt64] = []
        for _ in 0..<10 {
            dialer.dial(token: 1)
            dialer.recordLoss(at: start)
            delays.append((dialer.nextAttempt - start).count / 1_000_000)
        }
        #expect(delays == [1, 2, 4, 8, 16, 32, 64, 128, 200, 200])
    }

    /// A dying process closes its connections before its listener, so the first redial may be accepted and then reset.
    @Test func refusalAfterAResetStillProvesThatTheProcessIsGone() {
        var dialer = PeerReconnectStateMachine()
        dialer.recordOpen(token: 1)
        dialer.recordLoss(at: start)
        dialer.dial(token: 2)
        dialer.recordLoss(at: start)
        dialer.dial(token: 3)
        let first = dialer.recordNoListener(at: start)
        dialer.dial(token: 4)
        let second = dialer.recordNoListener(at: start)
        #expect(first && !second)
    }

    @Test func refusalWithoutAnEarlierConnectionProvesNothing() {
        var dialer = PeerReconnectStateMachine()
        dialer.dial(token: 1)
        let isGone = dialer.recordNoListener(at: start)
        #expect(!isGone)
    }
}
