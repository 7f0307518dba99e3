import Admin
import Configuration
import Control
import Glibc
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import TLS
import VirtualIP

/// The state behind this node's routing tables: the parsed configuration, the local health verdicts, and the runtime
/// counters. The control thread updates it, and the admin API reads it.
package final class DataPlaneState: Sendable {
    struct Storage: ~Copyable {
        /// The configuration that clients are served with. It contains the values of secrets, so it must not be shown.
        var configuration: GatewayConfiguration?
        /// The configuration as written, with references in place of secrets.
        var unresolvedConfiguration: GatewayConfiguration?
        /// The parsed files of the configuration, which the next revision and the admin API reuse.
        var files: AssembledConfiguration?
        /// The TLS contexts for connections to backends.
        var tlsContexts = UpstreamTLSClientTable.none
        var consumers = APIConsumerDirectory.none
        var cacheNodes = CachePeers.none
        /// Descriptions of this node's unusable certificate and key files, for the operator.
        var problems: [String] = []
        /// The first unusable certificate or key file that this process works around by using the file's previous
        /// contents. A new process could not do that, so this blocks in-place upgrades.
        var fallbackProblem: String?
        /// The time of the last forced reload of all certificate files.
        var certificatesReadAt = Instant.zero
        var certificateExpiries: [CertificateExpiry] = []
        var revocationListUpdates: [String: Int] = [:]
        /// Keyed by the listener's name.
        var tlsServers: [String: TLSServerContext] = [:]
        /// Keyed by the listener's name.
        var hostsOfLostCertificates: [String: CertifiedHosts] = [:]
        var certificateCoverage: CertificateCoverage = CertificateCoverage()
        var interimCertificateExpiries: [String: Int] = [:]
        /// The listener settings that the workers currently use.
        var settings = ListenerSettingsMap()
        /// The number of addresses on which the workers accept clients, or nil before the first attempt to open them.
        var openListenerCount: Int?
        /// The verdicts of this node's own health checks.
        var verdicts: [BackendKey: HealthVerdict] = [:]
        var registry: CrossReloadStateRegistry
        var generation: UInt64 = 0
        var standings: BackendStandings = BackendStandings()
        var failover = FailoverSelector()
        var tunnelClosing = TunnelClosingSchedule()
        /// The revision of `configuration`, or nil if it is not one that the cluster has agreed on.
        var revision: ConfigurationRevision?
        /// The live request and failure counters of the backends in the newest routing table, in configuration order.
        var backendCounters: [(backend: BackendKey, counts: BackendCountersOwner)] = []
    }

    private let state: Lock<Storage>
    /// Has a lock of its own, because the renewal of a grant cannot wait for a new routing table.
    let replacedProcesses = Lock(ReplacedProcesses())
    /// Whether the gateway file lacks `pauseTolerance`. It is outside `state` for the same reason.
    let omitsPauseTolerance = Atomic(false)
    /// Every turn of the forwarder reads this too.
    let holdsWithoutQuorum: Atomic<Bool> = Atomic(false)
    /// Whether the wall clock of a reachable peer differs from this one.
    let hasClockSkew: Atomic<Bool> = Atomic(false)

    /// The I/O engine that the workers use, which is known once they have started.
    let engine: Lock<IOEngineKind> = Lock(.epoll)
    /// The additional status, such as current problems, that this node sends to its peers alongside its regular status
    /// report.
    package let vitals = LocalNodeVitals(pid: getpid())
    let sessionKeyring = SessionKeyring()
    let encryptionKeys = SharedEncryptionKeyring()

    var keyring: EncryptionKeyring { encryptionKeys.current }

    /// - Parameter roundRobinOffset: The position at which this node's round-robin load balancing starts, so that the
    ///   nodes do not all start with the same backend.
    package init(roundRobinOffset: Int, workers: Int) {
        state = Lock(Storage(registry: CrossReloadStateRegistry(roundRobinOffset: roundRobinOffset, workers: workers)))
    }

    func withState<Result: Sendable>(_ body: (inout Storage) -> Result) -> Result { state.withLock { body(&$0) } }

    var configuration: GatewayConfiguration? { state.withLock { $0.configuration } }

    func setUnresolvedConfiguration(_ configuration: GatewayConfiguration) {
        omitsPauseTolerance.store(configuration.pauseTolerance == nil, ordering: .relaxed)
        holdsWithoutQuorum.store(configuration.withoutQuorum == .hold, ordering: .relaxed)
        state.withLock { $0.unresolvedConfiguration = configuration }
    }

    var files: AssembledConfiguration? { state.withLock { $0.files } }

    /// Descriptions of this node's unusable certificate and key files.
    var problems: [String] { state.withLock { $0.problems } }

    var certificateExpiries: [CertificateExpiry] { state.withLock { $0.certificateExpiries } }

    /// The last report of each replaced process, by the descriptor of its channel.
    let remainingLoads: Lock<[Int32: RemainingLoad]> = Lock([:])

    /// The number of in-flight requests from this node to each backend. Idle backends are omitted.
    var activeRequests: [BackendKey: Int] {
        let replaced: [RemainingLoad] = remainingLoads.withLock { Array($0.values) }
        return state.withLock { state in
            var counts: [BackendKey: Int] = [:]
            // There may be thousands of backends, most of them idle, so copy only the keys of the active ones.
            for index in state.backendCounters.indices {
                let count = state.backendCounters[index].counts.counters.pointee.activeRequests.load(ordering: .relaxed)
                if count > 0 { counts[state.backendCounters[index].backend] = count }
            }
            for load in replaced { counts.merge(load.activeRequests, uniquingKeysWith: +) }
            return counts
        }
    }

    /// Clears a backend's passive health failures, because an active health check has succeeded.
    func readmit(_ backend: BackendKey) {
        state.withLock { $0.registry.runtime(backend)?.counters.pointee.stopAvoiding() }
    }

    /// Steers requests without affinity away from a backend whose health check is late.
    func avoid(_ backend: BackendKey, until end: Instant) {
        state.withLock { $0.registry.runtime(backend)?.avoid(until: end, because: .responseTimedOut) }
    }

    func recordStopped(_ backend: BackendKey) { state.withLock { $0.registry.recordStopped(backend, at: .now()) } }

    func activity(of backend: BackendKey) -> BackendActivity {
        state.withLock { state in
            guard let counters = state.registry.runtime(backend)?.counters else { return .none }
            return BackendActivity(
                lastResponse: counters.pointee.lastResponse(), lastSlowResponse: counters.pointee.lastSlowResponse(),
                lastHeldRequest: counters.pointee.lastHeldRequest(),
                mayHaveFullBacklog: counters.pointee.mayHaveFullBacklog(at: .now()))
        }
    }

    /// Returns the standing and the passive health state of each backend.
    func localBackends(at now: Instant) -> [BackendKey: ClusterStatusInputs.LocalBackend] {
        state.withLock { state in
            var backends: [BackendKey: ClusterStatusInputs.LocalBackend] = [:]
            for (key, standing) in state.standings.all {
                backends[key] = ClusterStatusInputs.LocalBackend(
                    standing, avoidance: state.registry.avoidance(key, at: now),
                    isSelected: state.standings.selected[key.upstream] == key.address)
            }
            return backends
        }
    }

    /// Returns the backends that outlier detection has ejected on this node.
    func ejectedBackends(at now: Instant) -> [BackendKey] {
        state.withLock { state in
            state.backendCounters.indices
                .filter { state.backendCounters[$0].counts.counters.pointee.ejectionEnd() > now }
                .map { state.backendCounters[$0].backend }
        }
    }

    /// The request queues on this node, by upstream.
    var queues: [UpstreamQueueStatus] {
        state.withLock { state in
            (state.configuration?.upstreams ?? []).compactMap { state.registry.queue(of: $0) }
        }
    }

    func backendCounts(at now: Instant) -> [BackendKey: BackendStats] {
        state.withLock { state in
            var counts: [BackendKey: BackendStats] = [:]
            for key in state.configuration?.backendKeys ?? [] {
                guard let runtime = state.registry.runtime(key) else { continue }
                counts[key] = BackendStats(runtime, at: now)
            }
            return counts
        }
    }

    /// This node's statistics for each upstream, in configuration order.
    var upstreamStats: [(name: String, stats: UpstreamStats)] {
        state.withLock { state in
            (state.configuration?.upstreams ?? []).compactMap { upstream in
                state.registry.stats(upstream: upstream.name).map { (upstream.name, $0) }
            }
        }
    }

    /// This node's statistics for each route, in configuration order.
    var routeStats: [(label: String, stats: RouteStats)] {
        state.withLock { state in
            (state.configuration?.routes ?? []).compactMap { route in
                let label = route.label
                return state.registry.stats(route: label).map { (label, $0) }
            }
        }
    }

    var routeTotals: [(label: String, totals: RouteTotals)] { state.withLock { $0.registry.routeTotals } }

    /// This node's statistics for each listener with `forwardTo`, in configuration order.
    var tcpListenerStats: [(name: String, stats: TCPListenerStats)] {
        state.withLock { state in
            (state.configuration?.listeners ?? []).filter { $0.forwarding != nil }.compactMap { listener in
                state.registry.stats(tcpListener: listener.name).map { (listener.name, $0) }
            }
        }
    }

    /// The number of requests that each rate limit has refused on this node, or would have refused in dry-run mode.
    var limitRefusals: [(limit: RateLimit, refused: UInt64)] {
        state.withLock { state in
            (state.configuration?.rateLimits ?? []).map { ($0, state.registry.refusals(limit: $0.name)) }
        }
    }

    /// Returns a routing table without routes, for workers that start before there is a configuration.
    package func emptyTable() -> RoutingTable {
        state.withLock { state in
            RoutingTable(
                GatewayConfiguration(listeners: [], routes: [], upstreams: []), generation: state.generation,
                registry: &state.registry, oldestAdopted: 0
            ) { _ in false }
        }
    }

    /// Builds a new routing table, or returns nil if there is no configuration yet.
    func nextTable(oldestAdopted: UInt64, socketPolicy: UnixSocketPolicy, adminPorts: ControlPorts) -> RoutingTable? {
        state.withLock { state -> RoutingTable? in
            guard let configuration = state.configuration else { return nil }
            state.generation += 1
            let table = RoutingTable(
                configuration, generation: state.generation, registry: &state.registry, oldestAdopted: oldestAdopted,
                securityTable: state.tlsContexts, lastResortBackends: state.standings.lastResortBackends,
                consumers: state.consumers,
                cachePeers: state.cacheNodes, socketPolicy: socketPolicy, adminPorts: adminPorts,
                isUsable: state.standings.usable.contains)
            state.backendCounters = configuration.backendKeys.compactMap { backend in
                state.registry.runtime(backend).map { (backend, $0) }
            }
            return table
        }
    }

    private static func logChange(of backend: BackendKey, to standing: BackendStanding) {
        let (upstream, address) = (LogField.upstream(backend.upstream), LogField.address("\(backend.address)"))
        switch standing.use {
        case .regular:
            Log.info("health: \(backend) is up again", [.event("backend-recovered"), upstream, address])
        case .lastResort:
            Log.warning(
                "health: using \(backend) although it is \(standing.explanation): its upstream has no better backend",
                [.event("backend-doubtful"), upstream, address, .reason(standing.explanation)])
        default:
            Log.warning(
                "health: \(backend) gets no requests: \(standing.explanation)",
                [.event("backend-lost"), upstream, address, .reason(standing.explanation)])
        }
    }

    /// Updates the standings and the selections of backends. Returns true if other backends are usable than before.
    ///
    /// - Parameter hasChanges: If false, only time has passed, which can change a selection.
    func judgeBackends(_ view: ClusterStateView, _ served: ClusterState, hasChanges: Bool) -> Bool {
        let role: FailoverSelector.Role =
            if view.isLogCurrent {
                view.raft.role == .leader ? .leader : .follower
            } else if view.raft.hasQuorum, view.holdsAllAddresses {
                .soleHolderWithoutLog
            } else {
                .withoutQuorum(holdsAddresses: vitals.current.holdsAloneSince != nil)
            }
        return withState { state in
            guard let configuration = state.configuration else { return false }
            let (previous, verdicts) = (state.standings, state.verdicts)
            func standings(selecting selected: [String: BackendAddress]) -> BackendStandings {
                BackendStandings(
                    configuration, served.backends(withHealthOf: view.state), own: verdicts,
                    isLogCurrent: view.isLogCurrent, selected: selected, locality: view.state.backendLocality,
                    after: previous)
            }
            if hasChanges { state.standings = standings(selecting: previous.selected) }
            state.failover.update(view.displayed.state, state.standings, as: role, at: .now())
            if state.failover.selected != previous.selected {
                state.standings = standings(selecting: state.failover.selected)
            } else if !hasChanges {
                return false
            }
            for (upstream, address) in state.failover.selected where previous.selected[upstream] != address {
                let source = view.isLogCurrent ? "" : view.raft.hasQuorum ? ", without the log" : ", without a quorum"
                Log.info(
                    "health: \(upstream) \(address) is selected\(source)",
                    [.event("backend-selected"), .upstream(upstream), .address("\(address)")])
            }
            for change in state.standings.changes(since: previous) { Self.logChange(of: change.key, to: change.value) }
            state.tunnelClosing.update(configuration, state.standings, at: .now())
            return state.standings.usable != previous.usable
        }
    }

    /// Returns the command that changes the cluster's selections, if one is due.
    func backendSelectionCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        let replacements = withState { state in
            // An older configuration may lack an upstream, whose selection would then be discarded.
            state.revision == view.state.revision
                ? state.failover.replacements(in: view.state, isLeader: view.raft.role == .leader) : []
        }
        guard !replacements.isEmpty else { return nil }
        return .selectBackend(
            .automatic(Array(replacements.prefix(BackendSelectionChange.maxReplacements)), at: .now()))
    }

    /// Records with each lost backend which of its tunnels must be closed. Returns true if there may be any.
    func markTunnelsToClose() -> Bool {
        withState { state in
            let changes = state.tunnelClosing.takeChanges(at: .now())
            replacedProcesses.withLock { $0.send(changes) }
            return state.markTunnels(changes)
        }
    }

    func addReplacedProcess(_ channel: DescriptorChannel) {
        withState { state in
            replacedProcesses.withLock { [cutoffs = state.tunnelClosing.cutoffs] in $0.add(channel, cutoffs) }
        }
    }
}

extension DataPlaneState.Storage {
    /// Returns true if the cutoffs may affect any tunnel.
    func markTunnels(_ cutoffs: ReplacedProcesses.Cutoffs) -> Bool {
        var mayHaveTunnels = false
        for (backend, cutoff) in cutoffs {
            guard let runtime = registry.runtime(backend) else { continue }
            runtime.counters.pointee.closeTunnels(
                startedBefore: cutoff.time, includingWebSockets: cutoff.includesWebSockets,
                sparingLiveOnes: cutoff.sparesLiveTunnels)
            let active = runtime.counters.pointee.activeRequests.load(ordering: .sequentiallyConsistent)
            if cutoff != .none, active > 0 { mayHaveTunnels = true }
        }
        return mayHaveTunnels
    }
}
