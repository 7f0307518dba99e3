import Gateway
import Posix
import Testing

@Suite struct AdminConnectionEvictionTests {
    private static let start = Instant.zero + .seconds(1000)

    private func guests(_ count: Int, from address: String, isKnown: Bool, first: UInt64) -> [UInt64: AdminConnectionEviction.Candidate]
    {
        let pairs = (first..<first + UInt64(count)).map { token in
            let since = Self.start + .milliseconds(token)
            return (token, AdminConnectionEviction.Candidate(origin: IPAddress(address), isKnown: isKnown, restsSince: since))
        }
        return Dictionary(uniqueKeysWithValues: pairs)
    }

    @Test func nobodyLeavesWhileThereIsRoom() {
        #expect(AdminConnectionEviction.leavers(among: [:]) == [])
        let some = guests(AdminLimits.strangers - 1, from: "10.0.0.1", isKnown: false, first: 0)
        #expect(AdminConnectionEviction.leavers(among: some) == [])
    }

    @Test func whoHasMostConnectionsLosesTheOldest() {
        var all = guests(3, from: "10.0.0.2", isKnown: false, first: 0)
        all.merge(guests(AdminLimits.strangers - 3, from: "10.0.0.1", isKnown: false, first: 100)) { $1 }
        #expect(AdminConnectionEviction.leavers(among: all) == Array(100..<132))
    }

    /// Some connection slots stay reserved for clients that presented the token, however many unauthenticated clients
    /// connect.
    @Test func strangersDoNotTakeTheReserve() {
        let reserve = AdminLimits.connections - AdminLimits.strangers
        var all = guests(reserve, from: "10.0.0.3", isKnown: true, first: 0)
        all.merge(guests(AdminLimits.strangers, from: "10.0.0.1", isKnown: false, first: 100)) { $1 }
        #expect(AdminConnectionEviction.leavers(among: all) == Array(100..<132))
    }

    @Test func beyondTheReserveTheLongestRestEnds() {
        var all = guests(AdminLimits.connections - 1, from: "10.0.0.3", isKnown: true, first: 0)
        all.merge(guests(1, from: "10.0.0.1", isKnown: false, first: 1000)) { $1 }
        #expect(AdminConnectionEviction.leavers(among: all) == [0])
        all[0]?.restsSince = nil
        #expect(AdminConnectionEviction.leavers(among: all) == [1])
    }

    @Test func whoeverIsAtWorkStays() {
        var all = guests(AdminLimits.connections, from: "10.0.0.3", isKnown: true, first: 0)
        for token in all.keys { all[token]?.restsSince = nil }
        #expect(AdminConnectionEviction.leavers(among: all) == [])
    }

    @Test func anIPv6ClientCountsByItsNetwork() throws {
        let first = try #require(IPAddress("2001:db8::1")), second = try #require(IPAddress("2001:db8::ffff:1"))
        #expect(first.origin == second.origin && first.origin != IPAddress("2001:db8:0:1::1")?.origin)
        #expect(IPAddress("10.0.0.1")?.origin != IPAddress("10.0.0.2")?.origin)
    }
}
