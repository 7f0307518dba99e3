import Configuration
import Control
import Model
import Posix
import Raft
import State
import Testing

@Suite struct BackendStandingsTests {
    private static let down = HealthVerdict(.down, reason: "connect refused")
    private static let up = HealthVerdict(.up, reason: "connected")
    private static let configuration = try! GatewayConfiguration.read(
        Array(
            """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "app" }],
              upstreams: [{ name: "app", backends: [{ address: "10.0.0.1:80" }, { address: "10.0.0.2:80" }] }] }
            """.utf8), file: "test")

    private let first = BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!)
    private let second = BackendKey(upstream: "app", address: SocketAddress("10.0.0.2:80")!)

    /// Returns the backend records after nodes 1, 2 and so on have each reported a verdict on both backends.
    private func records(
        _ reports: [(HealthVerdict, HealthVerdict)], first mode: BackendAdminMode = .enabled
    ) -> [BackendKey: ReplicatedBackendState] {
        let timestamp = WallTime(millisecondsSince1970: 0)
        var state = ClusterState()
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: "{}", backends: [first, second], virtualAddresses: [], expectedRevision: nil,
                    author: "test", at: timestamp)))
        _ = state.apply(.setBackendMode(BackendModeChange(backend: first, mode: mode, author: "test", at: timestamp)))
        for (node, report) in zip(UInt64(1)..., reports) {
            let changes = [HealthReportChange.Change(first, report.0), .init(second, report.1)]
            _ = state.apply(.reportHealth(HealthReportChange(node: NodeID(node), changes: changes, at: timestamp)))
        }
        return state.backends
    }

    private func standings(
        _ records: [BackendKey: ReplicatedBackendState], local: (HealthVerdict, HealthVerdict) = (up, up),
        hasQuorum: Bool = true
    ) -> BackendStandings {
        BackendStandings(
            Self.configuration, records, own: [first: local.0, second: local.1], isLogCurrent: hasQuorum)
    }

    @Test func backendsWithoutVerdictAreUsable() {
        let standings = BackendStandings(Self.configuration, [:], own: [:], isLogCurrent: true)
        #expect(standings.usable == [first, second])
    }

    @Test(arguments: [BackendAdminMode.draining, .disabled]) func operatorModeTakesPrecedence(mode: BackendAdminMode) {
        let standings = self.standings(records([], first: mode), local: (Self.down, Self.down))
        #expect(standings.all[first]?.use == .withdrawn(mode))
    }

    @Test func avoidsLocallyUnreachableBackend() {
        let standings = self.standings(records([(Self.up, Self.up), (Self.up, Self.up)]), local: (Self.down, Self.up))
        #expect(standings.usable == [second])
        #expect(standings.has(first, as: .down, by: .node, Self.down))
    }

    @Test func majorityVerdictAppliesOnlyWithQuorum() {
        let records = records([(Self.up, Self.up), (Self.down, Self.up), (Self.down, Self.up)])
        let current = standings(records, local: (.unknown, Self.up))
        #expect(current.has(first, as: .down, by: .cluster(down: 2, of: 3), Self.down))
        #expect(current.all[first]?.explanation == "down for 2 of 3 nodes: connect refused")
        #expect(standings(records, local: (.unknown, Self.up), hasQuorum: false).usable == [first, second])
    }

    @Test(arguments: [("connect refused", true), ("status 403", true), ("status 503", false)])
    func nodesThatAreLockedOutDoNotOutvoteAPassingCheck(reason: String, isUsed: Bool) {
        let verdict = HealthVerdict(.down, reason: reason)
        let records = records([(Self.up, Self.up), (verdict, Self.up), (verdict, Self.up)])
        #expect(standings(records).usable.contains(first) == isUsed)
    }

    /// If this node reaches no backend, it tries those that other nodes reach, or else all that fail to respond.
    @Test func trustsOtherNodesWhenNoBackendIsLocallyReachable() {
        let records = records([(Self.down, Self.down), (Self.up, Self.down), (Self.up, Self.down)])
        let partitioned = standings(records, local: (Self.down, Self.down))
        #expect(partitioned.usable == [first])
        #expect(partitioned.has(first, as: .lastResort, by: .node, Self.down))
        #expect(partitioned.has(second, as: .down, by: .node, Self.down))
        #expect(standings(records, local: (Self.down, Self.down), hasQuorum: false).usable == [first, second])
        #expect(standings(records, local: (Self.down, Self.up)).usable.isEmpty == false)
    }

    private static let errorStatus = HealthVerdict(
        .down, reason: "\(HealthProbeResult.status(503, isExpected: false))")

    @Test func triesAllBackendsWhenAllAreDown() {
        let records = records([(Self.down, Self.down)])
        let all = standings(records, local: (Self.down, Self.down))
        #expect(all.usable == [first, second] && all.lastResortBackends == [first, second])
        #expect(all.has(first, as: .lastResort, by: .node, Self.down))
        #expect(standings(records, local: (Self.down, Self.up), hasQuorum: false).lastResortBackends.isEmpty)
        #expect(
            standings(records, local: (.unknown, .unknown)).lastResortBackends == [first, second],
            "down for most nodes")
    }

    @Test(arguments: [BackendAdminMode.draining, .disabled]) func drainingOrDisabledBackendIsNoLastResort(
        mode: BackendAdminMode
    ) {
        let records = records([(Self.down, Self.down)], first: mode)
        #expect(standings(records, local: (Self.down, Self.down)).usable == [second])
    }

    @Test func backendWithErrorStatusIsNoLastResort() {
        let local = standings(records([(Self.down, Self.down)]), local: (Self.errorStatus, Self.down))
        #expect(local.usable == [second])
        #expect(local.has(first, as: .down, by: .node, Self.errorStatus))
        let seenByOthers = records([(Self.errorStatus, Self.errorStatus)])
        #expect(standings(seenByOthers, local: (Self.down, Self.up)).usable.isEmpty)
        #expect(standings(seenByOthers, local: (Self.up, Self.errorStatus)).usable.isEmpty)
    }

    @Test func reportsEachChangeOnce() {
        let records = records([(Self.up, Self.up), (Self.up, Self.up)])
        let (healthy, partitioned) = (standings(records), standings(records, local: (Self.down, Self.up)))
        #expect(healthy.changes(since: BackendStandings()).isEmpty)
        #expect(partitioned.changes(since: healthy).map(\.key) == [first])
        #expect(partitioned.changes(since: partitioned).isEmpty)
        let other = standings(records, local: (HealthVerdict(.down, reason: "timed out"), Self.up))
        #expect(other.changes(since: partitioned).isEmpty, "only the reason is another")
        #expect(healthy.changes(since: other).map(\.value.use) == [.regular])
        let all = standings(records, local: (Self.down, Self.down))
        #expect(all.changes(since: partitioned).map(\.key) == [first, second], "the first is tried again")
        #expect(BackendStandings().changes(since: all).isEmpty, "they are not configured any more")
    }

    @Test func timeoutsOnOtherNodesDoNotTakeABusyBackendAway() {
        let late = HealthVerdict(.down, reason: HealthProbeResult.timedOut(after: .seconds(2)).description)
        let records = records([(.busy, Self.up), (late, Self.down), (late, Self.down)])
        let standings = self.standings(records, local: (.busy, .unknown))
        #expect(standings.usable == [first] && standings.lastResortBackends.isEmpty)
        #expect(UpstreamReachability(records).unreachableUpstreams(from: NodeID(2)).isEmpty)
        #expect(records[first]?.summaryVerdict(on: first, .separateMachines) == .busy)
        #expect(records[first]?.clusterVerdict(on: first) == late)
    }
}

extension BackendStandings {
    fileprivate func has(
        _ key: BackendKey, as use: BackendStanding.Use, by source: BackendStanding.Source, _ verdict: HealthVerdict
    ) -> Bool {
        all[key]?.use == use && all[key]?.source == source && all[key]?.verdict == verdict
    }
}
