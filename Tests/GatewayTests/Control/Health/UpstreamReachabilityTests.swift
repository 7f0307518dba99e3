import Control
import Model
import Posix
import Raft
import State
import Testing

private let timestamp = WallTime(millisecondsSince1970: 1_000)
private let localNode = NodeID(1)
private let otherNode = NodeID(2)

private func key(_ number: Int) -> BackendKey {
    BackendKey(upstream: "app", address: SocketAddress("10.0.0.\(number):80")!)
}

@Suite struct UpstreamReachabilityTests {
    private var state = ClusterState()

    init() {
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: "{}", backends: [key(1), key(2)], virtualAddresses: [], expectedRevision: nil,
                    author: "eva", at: timestamp)))
    }

    private mutating func report(_ node: NodeID, _ number: Int, _ status: HealthStatus) {
        let change = HealthReportChange.Change(key(number), HealthVerdict(status, reason: ""))
        _ = state.apply(.reportHealth(HealthReportChange(node: node, changes: [change], at: timestamp)))
    }

    private var lost: [String] { UpstreamReachability(state.backends).unreachableUpstreams(from: localNode) }

    @Test mutating func oneReachableBackendIsEnough() {
        report(otherNode, 1, .up)
        report(localNode, 1, .down)
        report(localNode, 2, .up)
        #expect(lost == [])
        report(localNode, 2, .down)
        #expect(lost == ["app"])
        #expect(UpstreamReachability(state.backends).unreachableUpstreams(from: otherNode) == [])
    }

    @Test mutating func nodeWithoutReportsHasLostNoUpstream() {
        #expect(!UpstreamReachability(state.backends).hasPendingChecks(on: localNode))
        report(otherNode, 1, .up)
        #expect(lost == [] && UpstreamReachability(state.backends).hasPendingChecks(on: localNode))
        report(localNode, 2, .down)
        #expect(lost == ["app"] && !UpstreamReachability(state.backends).hasPendingChecks(on: localNode))
    }

    @Test mutating func upstreamDownForAllNodesIsNotLost() {
        #expect(lost == [])
        report(localNode, 1, .down)
        report(otherNode, 1, .down)
        #expect(lost == [])
    }

    @Test mutating func ignoresDisabledBackends() {
        report(otherNode, 1, .up)
        report(localNode, 1, .down)
        report(localNode, 2, .up)
        _ = state.apply(
            .setBackendMode(BackendModeChange(backend: key(2), mode: .disabled, author: "eva", at: timestamp)))
        #expect(lost == ["app"])
        _ = state.apply(
            .setBackendMode(BackendModeChange(backend: key(1), mode: .disabled, author: "eva", at: timestamp)))
        #expect(lost == [])
    }
}
