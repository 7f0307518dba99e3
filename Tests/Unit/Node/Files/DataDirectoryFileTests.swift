import Glibc
import Model
import Node
import Posix
import Proxy
import Raft
import State
import Testing

@Suite struct DataDirectoryFileTests {
    private let node: TestNode

    init() throws { node = try TestNode() }

    @Test func lastKnownMembersAreIgnoredWhenDamaged() throws {
        let file = LastKnownMembers(dataDirectory: node.directory)
        let members = [
            PeerAddress(id: NodeID(2), address: "gw2.example:8101"), PeerAddress(id: NodeID(3), address: "[::1]:8101"),
        ]
        #expect(file.load() == [])
        try file.save(members)
        #expect(file.load() == members)
        let path = "\(node.directory)/last-known-members"
        try replaceFile(path, with: readFile(path, limit: 1024).map { $0 == UInt8(ascii: "8") ? $0 + 1 : $0 })
        #expect(file.load() == [])
    }

    @Test func rosterIsKeptUntilItIsCleared() throws {
        let file = MemberRosterFile(dataDirectory: node.directory)
        let roster = MemberRoster(of: node.state, removed: [NodeID(3)], at: LogIndex(7))
        file.save(roster)
        #expect(file.load() == roster)
        file.save(nil)
        #expect(file.load() == nil)
        try node.write("garbage", to: "member-roster")
        #expect(file.load() == nil)
    }

    @Test func emptyRollbackFileIsStillAVerdict() throws {
        let file = RollbackFile(dataDirectory: node.directory)
        let verdict = RollbackFile.Verdict(intactNode: "gw2", newerPeers: [NodeID(2), NodeID(.max)])
        file.save(verdict)
        #expect(file.load() == verdict)
        try node.write("gw2\n", to: "rolled-back")
        #expect(file.load() == RollbackFile.Verdict(intactNode: "gw2"))
        try replaceFile(file.path, with: [])
        #expect(file.load() == RollbackFile.Verdict(intactNode: "another node"))
        file.remove()
        #expect(file.load() == nil)
    }

    @Test func lastQuorumContactCountsOnlyWhileItIsPlausible() {
        let file = LastQuorumContactFile(dataDirectory: node.directory)
        #expect(file.load() == .zero)
        file.save(recentUntil: .now() + .seconds(60))
        #expect(file.load() > .zero)
        file.save(recentUntil: .zero)
        #expect(file.load() == .zero)
        file.save(recentUntil: .now() + .seconds(365 * 86_400))
        #expect(file.load() == .zero, "the clock was set back")
    }

    @Test func rateLimitUsageSurvivesARestartButNotADamagedFile() throws {
        var quota = GCRAParameters(RateLimit.Rate(requests: 1, period: .seconds(1), reset: .daily))
        quota.resetsAt = .now() + .seconds(3600)
        func admitsAfterRestart() throws -> Bool {
            let limiter = RateLimiter()
            let file = try RateLimitCheckpointFile(dataDirectory: node.directory, limiter)
            try file.start()
            defer { file.stop(waitingFor: .seconds(60)) }
            var needsSync = false
            return limiter.store.acquire(7, quota, at: .now(), needsSync: &needsSync) == .admitted
        }
        #expect(try admitsAfterRestart())
        #expect(try !admitsAfterRestart())
        try node.write("garbage", to: "rate-limits")
        #expect(try admitsAfterRestart())
    }

    @Test func seedBecomesOnlyTheFirstRevision() throws {
        try node.write(GatewayConfiguration.source(), to: "gateway.json5")
        let seed = try SeedConfiguration(path: "\(node.directory)/gateway.json5", for: node.configuration)
        try node.apply(seed.command)
        try node.apply(.configure(GatewayConfiguration.source(port: 81)))
        #expect(throws: StateCommandRefusal.self) { try node.apply(seed.command) }
        try node.write("{ routes: 1 }", to: "gateway.json5")
        #expect(throws: SeedConfiguration.LoadError.self) {
            try SeedConfiguration(path: "\(node.directory)/gateway.json5", for: node.configuration)
        }
    }
}
