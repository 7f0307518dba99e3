import Admin
import Control
import Model
import Posix
import Proxy
import State
import Synchronization

/// Collects the workers' tallies once a second, for the live data and the metrics, and reports the routes and upstreams
/// whose requests mostly fail. The control thread updates it, and any thread may read it.
final class TrafficMonitor: Sendable {
    private struct State {
        var detector = FailingTrafficDetector()
        var meter = TrafficBreakdownMeter()
        var loadMeter = UpstreamLoadMeter(now: .now())
        var totals = TrafficTotals()
        var failing: [FailingTraffic] = []
        var lastResortStarts: [BackendKey: Instant] = [:]
    }

    /// Limits the log lines when many routes fail at once.
    private static let maxLoggedChanges = 8

    private let workers: WorkerPool
    private let dataPlane: DataPlaneState
    private let state = Lock(State())

    init(_ workers: WorkerPool, _ dataPlane: DataPlaneState) {
        self.workers = workers
        self.dataPlane = dataPlane
    }

    var totals: TrafficTotals { state.withLock { $0.totals } }
    var failing: [FailingTraffic] { state.withLock { $0.failing } }

    func update(
        _ proxy: ProxyStatistics, _ upstreams: [(name: String, stats: UpstreamStats)], cluster: ClusterState
    ) {
        let (now, unresolved) = (Instant.now(), workers.drainTallies())
        let tallies = dataPlane.withState { $0.registry.resolve(unresolved) }
        var reading = TrafficBreakdownMeter.Reading(proxy, upstreams: upstreams)
        reading.backends = backendCounts
        let previous = failing
        var healthy: [String: [BackendAddress]]?
        func healthyBackends(of upstream: String) -> [BackendAddress] {
            if healthy == nil { healthy = self.healthyBackends }
            return healthy?[upstream] ?? []
        }
        let (current, breakdown) = state.withLock { state in
            state.totals.add(tallies, at: now)
            state.detector.update(tallies.failures, at: now, .now(), served: served) { traffic in
                [cluster.revision.number.hashValue, traffic.upstream.map(healthyBackends).hashValue].hashValue
            }
            state.failing = state.detector.failing
            return (state.failing, state.meter.sample(reading, tallies, failing: state.failing, at: now))
        }
        log(from: previous, to: current)
        let problems = FailingTraffic.problems(current) { healthyBackends(of: $0).isEmpty }
        let activeRequests = dataPlane.activeRequests
        let lastResorts = servingLastResorts(failing: current)
        let configured = dataPlane.configuration?.upstreams ?? []
        let loads = state.withLock {
            $0.loadMeter.sample(configured, stats: upstreams, active: activeRequests, at: now)
        }
        dataPlane.vitals.update { report in
            report.traffic = breakdown
            report.upstreamLoads = loads
            report.servingLastResorts = lastResorts
            report.setActiveRequests(activeRequests)
            report.problems.replace(FailingTraffic.problemPrefix, with: problems)
        }
    }

    private func served(by subject: FailingTraffic.Subject) -> ServedRequests? {
        dataPlane.withState { state in
            switch subject.kind {
            case .route: state.registry.served(route: subject.name)
            case .upstream: state.registry.served(upstream: subject.name)
            }
        }
    }

    /// The backends of each upstream that are enabled and pass their health checks.
    private var healthyBackends: [String: [BackendAddress]] {
        let (configuration, standings) = dataPlane.withState { ($0.configuration, $0.standings.all) }
        let keys = (configuration?.backendKeys ?? []).filter { standings[$0]?.use == .regular }
        return Dictionary(grouping: keys, by: \.upstream).mapValues { $0.map(\.address) }
    }

    /// Returns the backends that are in use although they count as down, if a request or this node's own check has
    /// reached them and most requests succeed.
    private func servingLastResorts(failing: [FailingTraffic]) -> Set<BackendFingerprint> {
        let failingUpstreams = Set(failing.filter { $0.subject.kind == .upstream }.map(\.subject.name))
        var serving: Set<BackendFingerprint> = []
        let inUse: [BackendKey: BackendStanding] = dataPlane.withState { $0.standings.all }.filter { _, standing in
            standing.use == .lastResort || standing.isUsed && standing.shared?.status == .down
        }
        let starts: [BackendKey: Instant] = state.withLock { state in
            let current = inUse.keys.map { backend in (backend, state.lastResortStarts[backend] ?? .now()) }
            state.lastResortStarts = Dictionary(uniqueKeysWithValues: current)
            return state.lastResortStarts
        }
        for (backend, since) in starts where !failingUpstreams.contains(backend.upstream) {
            let (verdict, runtime) = (inUse[backend]?.own, dataPlane.withState { $0.registry.runtime(backend) })
            // Without clients, a dead backend has no failed requests either.
            let isAlive: Bool =
                verdict?.isDeclining == true || (runtime?.counters.pointee.lastServed() ?? .zero) > since
            if verdict?.status == .up || isAlive && runtime?.counters.pointee.isReachable() == true {
                serving.insert(BackendFingerprint(backend))
            }
        }
        return serving
    }

    private var backendCounts: [BackendKey: (requests: UInt64, failures: UInt64)] {
        var counts: [BackendKey: (requests: UInt64, failures: UInt64)] = [:]
        for (backend, owner) in dataPlane.withState({ $0.backendCounters }) {
            let requests = owner.counters.pointee.requests.load(ordering: .relaxed)
            if requests == 0 { continue }
            let failures = owner.counters.pointee.failures.load(ordering: .relaxed)
            counts[backend] = (UInt64(clamping: requests), UInt64(clamping: failures))
        }
        return counts
    }

    private func log(from previous: [FailingTraffic], to current: [FailingTraffic]) {
        let (before, after) = (Set(previous.map(\.subject)), Set(current.map(\.subject)))
        for traffic in current.filter({ !before.contains($0.subject) }).prefix(Self.maxLoggedChanges) {
            Log.warning("proxy: \(traffic.summary)", [.event("requests-failing"), .reason(traffic.cause.name)])
        }
        for traffic in previous.filter({ !after.contains($0.subject) }).prefix(Self.maxLoggedChanges) {
            Log.info("proxy: \(traffic.subject): requests no longer mostly fail", [.event("requests-recovered")])
        }
    }
}
