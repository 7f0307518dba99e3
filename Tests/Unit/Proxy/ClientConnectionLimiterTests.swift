import Proxy
import Testing

@Suite struct ClientConnectionLimiterTests {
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
