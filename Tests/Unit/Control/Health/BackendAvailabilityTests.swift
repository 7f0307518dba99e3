import Configuration
import Control
import Model
import Posix
import Raft
import State
import Testing

@Suite struct BackendAvailabilityTests {
    private typealias AvoidanceReason = BackendAvailability.AvoidanceReason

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

    private func availability(
        _ records: [BackendKey: ReplicatedBackendState], local: (HealthVerdict, HealthVerdict) = (up, up),
        hasQuorum: Bool = true
    ) -> BackendAvailability {
        BackendAvailability(
            Self.configuration, records, local: [first: local.0, second: local.1], hasQuorum: hasQuorum)
    }

    @Test func backendsWithoutVerdictAreUsable() {
        let availability = BackendAvailability(Self.configuration, [:], local: [:], hasQuorum: true)
        #expect(availability.usable == [first, second])
    }

    @Test(arguments: [BackendAdminMode.draining, .disabled]) func operatorModeTakesPrecedence(mode: BackendAdminMode) {
        let availability = availability(records([], first: mode), local: (Self.down, Self.down))
        #expect(availability.usability(of: first) == .unavailable(.mode(mode)))
    }

    @Test func avoidsLocallyUnreachableBackend() {
        let availability = availability(records([(Self.up, Self.up), (Self.up, Self.up)]), local: (Self.down, Self.up))
        #expect(availability.usable == [second])
        #expect(availability.usability(of: first) == .unavailable(.localVerdict(Self.down)))
    }

    @Test func majorityVerdictAppliesOnlyWithQuorum() {
        let records = records([(Self.up, Self.up), (Self.down, Self.up), (Self.down, Self.up)])
        let reason = AvoidanceReason.clusterVerdict(Self.down, nodes: 2, of: 3)
        #expect(availability(records, local: (.unknown, Self.up)).usability(of: first) == .unavailable(reason))
        #expect("\(reason)" == "down for 2 of 3 nodes: connect refused")
        #expect(availability(records, local: (.unknown, Self.up), hasQuorum: false).usable == [first, second])
    }

    @Test(arguments: [("connect refused", true), ("status 403", true), ("status 503", false)])
    func nodesThatAreLockedOutDoNotOutvoteAPassingCheck(reason: String, isUsed: Bool) {
        let verdict = HealthVerdict(.down, reason: reason)
        let records = records([(Self.up, Self.up), (verdict, Self.up), (verdict, Self.up)])
        #expect(availability(records).usable.contains(first) == isUsed)
    }

    /// If this node reaches no backend, it tries those that other nodes reach, or else all that fail to respond.
    @Test func trustsOtherNodesWhenNoBackendIsLocallyReachable() {
        let records = records([(Self.down, Self.down), (Self.up, Self.down), (Self.up, Self.down)])
        let partitioned = availability(records, local: (Self.down, Self.down))
        #expect(partitioned.usable == [first])
        #expect(partitioned.usability(of: first) == .lastResort(.localVerdict(Self.down)))
        #expect(partitioned.usability(of: second) == .unavailable(.localVerdict(Self.down)))
        #expect(availability(records, local: (Self.down, Self.down), hasQuorum: false).usable == [first, second])
        #expect(availability(records, local: (Self.down, Self.up)).usable.isEmpty == false)
    }

    private static let errorStatus = HealthVerdict(
        .down, reason: "\(HealthProbeResult.status(503, isExpected: false))")

    @Test func triesAllBackendsWhenAllAreDown() {
        let records = records([(Self.down, Self.down)])
        let all = availability(records, local: (Self.down, Self.down))
        #expect(all.usable == [first, second] && all.lastResortBackends == [first, second])
        #expect(all.usability(of: first) == .lastResort(.localVerdict(Self.down)))
        #expect(availability(records, local: (Self.down, Self.up), hasQuorum: false).lastResortBackends.isEmpty)
        #expect(
            availability(records, local: (.unknown, .unknown)).lastResortBackends == [first, second],
            "down for most nodes")
    }

    @Test(arguments: [BackendAdminMode.draining, .disabled]) func drainingOrDisabledBackendIsNoLastResort(
        mode: BackendAdminMode
    ) {
        let records = records([(Self.down, Self.down)], first: mode)
        #expect(availability(records, local: (Self.down, Self.down)).usable == [second])
    }

    @Test func backendWithErrorStatusIsNoLastResort() {
        let local = availability(records([(Self.down, Self.down)]), local: (Self.errorStatus, Self.down))
        #expect(local.usable == [second])
        #expect(local.usability(of: first) == .unavailable(.localVerdict(Self.errorStatus)))
        let seenByOthers = records([(Self.errorStatus, Self.errorStatus)])
        #expect(availability(seenByOthers, local: (Self.down, Self.up)).usable.isEmpty)
        #expect(availability(seenByOthers, local: (Self.up, Self.errorStatus)).usable.isEmpty)
    }

    @Test func reportsEachChangeOnce() {
        let records = records([(Self.up, Self.up), (Self.up, Self.up)])
        let (healthy, partitioned) = (availability(records), availability(records, local: (Self.down, Self.up)))
        #expect(healthy.changes(since: BackendAvailability()).isEmpty)
        #expect(partitioned.changes(since: healthy).map(\.backend) == [first])
        #expect(partitioned.changes(since: partitioned).isEmpty)
        let other = availability(records, local: (HealthVerdict(.down, reason: "timed out"), Self.up))
        #expect(other.changes(since: partitioned).isEmpty, "only the reason is another")
        #expect(healthy.changes(since: other).map(\.usability) == [.available])
        let all = availability(records, local: (Self.down, Self.down))
        #expect(all.changes(since: partitioned).map(\.backend) == [first, second], "the first is tried again")
        #expect(BackendAvailability().changes(since: all).isEmpty, "they are not configured any more")
    }

    @Test func timeoutsOnOtherNodesDoNotTakeABusyBackendAway() {
        let late = HealthVerdict(.down, reason: HealthProbeResult.timedOut(after: .seconds(2)).description)
        let records = records([(.busy, Self.up), (late, Self.down), (late, Self.down)])
        let availability = availability(records, local: (.busy, .unknown))
        #expect(availability.usable == [first] && availability.lastResortBackends.isEmpty)
        #expect(UpstreamReachability(records).unreachableUpstreams(from: NodeID(2)).isEmpty)
        #expect(records[first]?.summaryVerdict(on: first, .separateMachines) == .busy)
        #expect(records[first]?.clusterVerdict(on: first) == late)
    }
}
