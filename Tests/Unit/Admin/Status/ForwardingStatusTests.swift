import Admin
import Model
import Posix
import Raft
import State
import Synchronization
import Testing
import VirtualIP

@testable import GatewayTestKit

@Suite struct ForwardingStatusTests {
    /// The inputs of gw2, a follower, in a cluster whose three nodes run.
    private func sources(isDrained: Bool = false, _ change: (inout ForwardingStatus) -> Void) -> ClusterStatusInputs {
        var sources = Sample.sources()
        sources.lastReports[NodeID(3)]?.at = sources.now
        var forwarding = ForwardingStatus()
        change(&forwarding)
        sources.localVitals.forwarding = forwarding
        guard isDrained else { return sources }
        let time = WallTime(millisecondsSince1970: 0)
        _ = sources.state.apply(.changeMember(MemberChangeCommand(.drain(sources.node), author: "eva", at: time)))
        let node = NodeConfiguration(
            cluster: "demo", node: .init(id: sources.node, name: "gw2"), dataDirectory: "data",
            admin: .unix(path: "/run/admin.sock"), peers: [])
        let voters = Membership(voters: sources.directory.members.map(\.id))
        sources.directory = MemberDirectory(node: node, state: sources.state, membership: voters, committed: voters)
        return sources
    }

    @Test func theEndIsConvertedToTheClockOfTheReceiver() throws {
        let (sent, received) = (Instant.zero + .seconds(5000), Instant.zero + .seconds(20))
        var forwarding = ForwardingStatus()
        (forwarding.obstacle, forwarding.ownedConnections) = ("its guard is too old", 70_000)
        (forwarding.endsAt, forwarding.blockedPeers) = (sent + .seconds(3600), [NodeID(3)])
        forwarding.lastFallback = "the address has already left"
        var report = NodeVitals(pid: 7)
        (report.forwarding, report.hasHandedOver) = (forwarding, true)
        let decoded = try NodeVitals(decoding: report.encoded(at: sent), at: received)
        report.forwarding?.endsAt = received + .seconds(3600)
        #expect(decoded == report)
    }

    @Test func aLongObstacleDoesNotMakeTheReportUnreadable() throws {
        var report = NodeVitals(pid: 7)
        report.forwarding = ForwardingStatus()
        report.forwarding?.obstacle = String(repeating: "x", count: 5000)
        #expect(try NodeVitals(decoding: report.encoded()).forwarding?.obstacle?.hasPrefix("xxx") == true)
    }

    @Test func onlyAChangeToOrFromZeroConnectionsIsUrgent() {
        let report = LocalNodeVitals(pid: 7)
        let wakes = Lock(0)
        report.onUrgentChange { wakes.withLock { $0 += 1 } }
        report.update { $0.forwarding = ForwardingStatus() }
        let counts = [5, 4, 0, 0].map { connections in
            report.update { $0.forwarding?.ownedConnections = connections }
            return wakes.withLock { $0 }
        }
        #expect(counts == [1, 1, 2, 2])
    }

    @Test func aHandoverIsReportedOnlyAfterTheCountHasCaughtUp() {
        var timer = DrainHandoverTimer()
        let released = Instant.zero + .seconds(10)
        let counted = released + DrainHandoverTimer.countDelay
        var reported = [
            timer.update(isDrained: false, holdsAddresses: false, at: .zero),
            timer.update(isDrained: true, holdsAddresses: true, at: released - .seconds(1)),
            timer.update(isDrained: true, holdsAddresses: false, at: released),
        ]
        #expect(timer.nextDeadline == counted)
        reported.append(timer.update(isDrained: true, holdsAddresses: false, at: counted))
        #expect(timer.nextDeadline == .distantFuture)
        reported.append(timer.update(isDrained: false, holdsAddresses: false, at: counted))
        #expect(reported == [false, false, false, true, false])
    }

    @Test func aDrainIsCompleteWhenACurrentCountIsZero() {
        var sources = sources(isDrained: true) { _ in }
        #expect(sources.document().nodes[1].drain?.complete == false)
        sources.localVitals.hasHandedOver = true
        #expect(sources.document().nodes.map(\.drain?.safeToSwitchOff) == [nil, true, nil])
        sources.localVitals.forwarding?.ownedConnections = 1
        #expect(sources.document().nodes[1].drain == .init(wait: false, complete: false, safeToSwitchOff: false))
        sources.localVitals.forwarding = nil
        #expect(sources.document().nodes[1].drain?.complete == true)
        sources.leader = sources.node
        #expect(sources.document().nodes[1].drain?.complete == false)
    }

    @Test func aNodeThatTheQuorumNeedsIsNotSafeToSwitchOff() {
        var sources = sources(isDrained: true) { _ in }
        sources.localVitals.hasHandedOver = true
        sources.connected = [NodeID(1)]
        #expect(sources.document().nodes[1].drain == .init(wait: false, complete: true, safeToSwitchOff: false))
    }

    @Test func blockedPeersAreAWarningAndAnObstacleIsNoProblem() throws {
        let usual = sources { _ in }.currentProblems().all.map(\.subject)
        #expect(sources { $0.obstacle = "its guard is too old" }.currentProblems().all.map(\.subject) == usual)
        var blocked = sources { $0.blockedPeers = [NodeID(3)] }
        let problem = try #require(blocked.currentProblems().all.first { !usual.contains($0.subject) })
        #expect(problem.severity == .warning && problem.summary == "frames forwarded by gw3 do not reach gw2")
        #expect(problem.effect.hasSuffix("set forwardConnections: false in the node files"))
        blocked.connected = [NodeID(1)]
        #expect(!blocked.currentProblems().all.contains { $0.subject == problem.subject })
    }

    @Test func metricsShowTheConnectionsAndTheirEnd() {
        var metrics = Sample.metrics()
        let end = metrics.status.now + .milliseconds(7500)
        metrics.status = sources { ($0.ownedConnections, $0.endsAt) = (12, end) }
        let lines = metrics.text.split(separator: "\n").filter { $0.hasPrefix("gwnode_forwarding_") }
        #expect(
            lines == [
                "gwnode_forwarding_available 1", "gwnode_forwarding_owned_connections 12",
                "gwnode_forwarding_remaining_seconds 8", "gwnode_forwarding_blocked_peers 0",
            ])
    }
}
