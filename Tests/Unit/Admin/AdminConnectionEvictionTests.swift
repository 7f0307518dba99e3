import Admin
import Posix
import Testing

@Suite struct AdminConnectionEvictionTests {
    private static let start = Instant.zero + .seconds(1000)

    private func candidates(_ count: Int, from address: String, isAuthenticated: Bool, first: UInt64) -> [UInt64:
        AdminConnectionEviction.Candidate]
    {
        let pairs = (first..<first + UInt64(count)).map { token in
            let since = Self.start + .milliseconds(token)
            return (
                token,
                AdminConnectionEviction.Candidate(
                    clientPrefix: IPAddress(address), isAuthenticated: isAuthenticated, idleSince: since)
            )
        }
        return Dictionary(uniqueKeysWithValues: pairs)
    }

    @Test func evictsNothingBelowLimit() {
        #expect(AdminConnectionEviction.victims(among: [:]) == [])
        let some = candidates(
            AdminLimits.maxUnauthenticatedConnections - 1, from: "10.0.0.1", isAuthenticated: false, first: 0)
        #expect(AdminConnectionEviction.victims(among: some) == [])
    }

    @Test func evictsOldestConnectionsOfClientWithMost() {
        var all = candidates(3, from: "10.0.0.2", isAuthenticated: false, first: 0)
        all.merge(
            candidates(
                AdminLimits.maxUnauthenticatedConnections - 3, from: "10.0.0.1", isAuthenticated: false, first: 100)
        ) { $1 }
        #expect(AdminConnectionEviction.victims(among: all) == Array(100..<132))
    }

    /// Some connection slots stay reserved for clients that presented the token, however many unauthenticated clients
    /// connect.
    @Test func unauthenticatedClientsCannotUseReservedSlots() {
        let reserve = AdminLimits.maxConnections - AdminLimits.maxUnauthenticatedConnections
        var all = candidates(reserve, from: "10.0.0.3", isAuthenticated: true, first: 0)
        all.merge(
            candidates(AdminLimits.maxUnauthenticatedConnections, from: "10.0.0.1", isAuthenticated: false, first: 100)
        ) { $1 }
        #expect(AdminConnectionEviction.victims(among: all) == Array(100..<132))
    }

    @Test func evictsLongestIdleAuthenticatedConnectionBeyondReserve() {
        var all = candidates(AdminLimits.maxConnections - 1, from: "10.0.0.3", isAuthenticated: true, first: 0)
        all.merge(candidates(1, from: "10.0.0.1", isAuthenticated: false, first: 1000)) { $1 }
        #expect(AdminConnectionEviction.victims(among: all) == [0])
        all[0]?.idleSince = nil
        #expect(AdminConnectionEviction.victims(among: all) == [1])
    }

    @Test func neverEvictsBusyAuthenticatedConnections() {
        var all = candidates(AdminLimits.maxConnections, from: "10.0.0.3", isAuthenticated: true, first: 0)
        for token in all.keys { all[token]?.idleSince = nil }
        #expect(AdminConnectionEviction.victims(among: all) == [])
    }

    @Test func groupsIPv6ClientsByPrefix() throws {
        let first = try #require(IPAddress("2001:db8::1")), second = try #require(IPAddress("2001:db8::ffff:1"))
        #expect(
            first.clientPrefix == second.clientPrefix
                && first.clientPrefix != IPAddress("2001:db8:0:1::1")?.clientPrefix)
        #expect(IPAddress("10.0.0.1")?.clientPrefix != IPAddress("10.0.0.2")?.clientPrefix)
    }
}
