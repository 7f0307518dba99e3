import Posix
import Testing
import VirtualIP

private func records(_ ports: UInt16...) -> [ConnectionRebuildRecord] {
    ConnectionRebuildRecord.all(
        of: ports.map {
            ConnectionRebuildRecord.Flow(
                local: SocketAddress(ip: IPAddress("10.0.0.100")!, port: 80),
                peer: SocketAddress(ip: IPAddress("192.0.2.7")!, port: $0))
        })
}

@Suite struct PendingOrphanRecordsTests {
    private let start = Instant.zero + .seconds(100)

    @Test func orphansThatAreNotResumedAreReset() {
        var orphans = UnresolvedOrphanConnections()
        orphans.add(records(1, 2), at: start)
        orphans.add(records(3), at: start)
        let ended = orphans.resolve(resumed: [records(2)[0].flow, records(9)[0].flow])
        #expect(ended.map(\.peer.port) == [1, 3])
        #expect(orphans.deadline == nil && orphans.resolve(resumed: []) == [], "once")
    }

    /// The guard may list connections whose records were never shared with this node.
    @Test func flowsKnownOnlyToTheGuardAreResetToo() {
        var orphans = UnresolvedOrphanConnections()
        orphans.add(records(1, 2), at: start)
        let flows = records(1, 2, 3, 4).map(\.flow)
        let ended = orphans.resolve(resumed: [flows[1], flows[3]], ended: [flows[0], flows[2], flows[2], flows[3]])
        #expect(ended.map(\.peer.port) == [1, 3], "each once, and none that goes on")
        #expect(orphans.resolve(resumed: [], ended: [flows[2]]).map(\.peer.port) == [3])
    }

    @Test func unresolvedOrphansAreResetAfterTheTimeout() throws {
        var orphans = UnresolvedOrphanConnections()
        #expect(orphans.deadline == nil && orphans.expire(at: start) == [])
        orphans.add(records(1), at: start)
        orphans.add([], at: start + .seconds(1))
        #expect(orphans.deadline == start + UnresolvedOrphanConnections.timeout)
        orphans.add(records(2), at: start + .seconds(2))
        let deadline = try #require(orphans.deadline)
        #expect(
            deadline == start + .seconds(2) + UnresolvedOrphanConnections.timeout, "the later ones may come as late")
        #expect(orphans.expire(at: deadline - .microseconds(1)) == [])
        #expect(orphans.expire(at: deadline).map(\.peer.port) == [1, 2])
        #expect(orphans.deadline == nil)
    }
}
