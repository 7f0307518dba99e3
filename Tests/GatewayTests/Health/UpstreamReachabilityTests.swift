import Gateway
import Posix
import Raft
import Testing

private let stamp = WallTime(millisecondsSince1970: 1_000)
private let here = NodeID(1)
private let there = NodeID(2)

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
                    author: "eva", at: stamp)))
    }

    private mutating func report(_ node: NodeID, _ number: Int, _ status: HealthStatus) {
        let change = HealthReportChange.Change(key(number), HealthVerdict(status, reason: ""))
        _ = state.apply(.reportHealth(HealthReportChange(node: node, changes: [change], at: stamp)))
    }

    private var lost: [String] { UpstreamReachability(state.backends).lost(by: here) }

    @Test mutating func oneBackendThatIsReachedIsEnough() {
        report(there, 1, .up)
        report(here, 1, .down)
        report(here, 2, .up)
        #expect(lost == [])
        report(here, 2, .down)
        #expect(lost == ["app"])
        #expect(UpstreamReachability(state.backends).lost(by: there) == [])
    }

    @Test mutating func whoHasYetToCheckHasLostNothing() {
        #expect(!UpstreamReachability(state.backends).isUnknown(to: here))
        report(there, 1, .up)
        #expect(lost == [] && UpstreamReachability(state.backends).isUnknown(to: here))
        report(here, 2, .down)
        #expect(lost == ["app"] && !UpstreamReachability(state.backends).isUnknown(to: here))
    }

    @Test mutating func whatNobodyReachesIsNobodysFault() {
        #expect(lost == [])
        report(here, 1, .down)
        report(there, 1, .down)
        #expect(lost == [])
    }

    @Test mutating func aBackendThatIsSwitchedOffDoesNotCount() {
        report(there, 1, .up)
        report(here, 1, .down)
        report(here, 2, .up)
        _ = state.apply(.setBackendMode(BackendModeChange(backend: key(2), mode: .disabled, author: "eva", at: stamp)))
        #expect(lost == ["app"])
        _ = state.apply(.setBackendMode(BackendModeChange(backend: key(1), mode: .disabled, author: "eva", at: stamp)))
        #expect(lost == [])
    }
}
