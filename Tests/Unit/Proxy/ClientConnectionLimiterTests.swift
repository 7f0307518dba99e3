import Proxy
import Testing

@Suite struct ClientConnectionLimiterTests {
    @Test(arguments: [(9600, ClientConnectionLimiter.Occupancy.low), (9700, .high), (9980, .full)])
    func idleConnectionsAreEvictedOnlyCloseToTheLimit(open: Int, occupancy: ClientConnectionLimiter.Occupancy) {
        let limiter = ClientConnectionLimiter(limit: 10_000, seed: 0)
        for _ in 0..<open { _ = limiter.tryAcquire(isReserved: false) }
        #expect(limiter.occupancy == occupancy)
    }

    @Test func reservedSlotsAreKeptFromNewClientsUntilTheReservationEnds() {
        let limiter = ClientConnectionLimiter(limit: 3, seed: 0)
        #expect(limiter.tryAcquire(isReserved: false))
        #expect(limiter.reserve(3) == nil)
        withExtendedLifetime(limiter.reserve(2)) {
            #expect(!limiter.tryAcquire(isReserved: false))
            #expect(limiter.tryAcquire(isReserved: true))
        }
        #expect(limiter.tryAcquire(isReserved: false))
        #expect(!limiter.tryAcquire(isReserved: false))
    }
}
