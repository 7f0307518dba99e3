import Admin
import Configuration
import Control
import Model
import Posix
import Proxy
import Raft
import State
import VirtualIP

/// Keeps the workers, the health prober and the virtual addresses in sync with the replicated state. Confined to the
/// control thread.
///
/// Changes only mark the routing table as outdated. Each update then publishes at most one table, built from one view
/// of the cluster, so that no request meets a part of a change: a revoked key with a newer secret, for example.
package final class DataPlaneController {
    /// What has changed since the newest routing table. Each case includes the work of the ones before it.
    private enum Outdated: Comparable {
        case nothing
        /// A new table is needed only if other backends are usable.
        case health
        case table
        /// The secrets and the backends from other sources must be filled into the configuration again.
        case configuration
    }

    private static let quorumTimeout = Nanoseconds.seconds(1)

    private let node: NodeConfiguration
    private let socketPolicy: UnixSocketPolicy
    private let view: SharedClusterStateView
    private let dataPlane: DataPlaneState
    private let workers: WorkerPool
    private let prober: HealthProber
    private let names: DNSController
    private let kubernetes: KubernetesController
    private let issuerKeys: JWTIssuerKeyController
    private let encryption: EncryptionKeyController
    private let cachePeers: CachePeerTracker
    private let loader: ServedConfigurationLoader
    private let secrets: SecretController
    private let certificates: DataPlaneCertificates
    private let listeners: ClientListenerController
    private var monitors: DataPlaneMonitors
    private var checkPrograms: CheckProgramMonitor
    private var refusedBackends: RefusedBackendReporter
    private let publishTable: (RoutingTable) -> Void
    /// Passes the virtual addresses and listener ports on to the consensus thread.
    private let configureVirtualIP: (_ addresses: [IPAddress], _ ports: ServedPorts) -> Void
    private let onConfigurationAdopted: (GatewayConfiguration) -> Void

    private var outdated = Outdated.health
    /// The Raft state from which the newest routing table was computed, kept to skip needless rebuilds.
    private var tableInputs = (applied: LogIndex.zero, served: LogIndex.zero, isLogCurrent: false)
    /// The configuration as written in the gateway file, without resolved names and registered backends.
    private var base: GatewayConfiguration?
    private var servedSources: [BackendSource] = []
    private var servedSecret: String?
    /// The number of cache purges already applied to the local cache. Nil before the first update.
    private var seenPurges: UInt64?
    /// The configuration of the newest routing table, without the routes for ACME challenges.
    private var withoutChallenges: GatewayConfiguration?
    private var challengeRoutes = ACMEChallengeRoutes()
    /// Whether this node's replicated verdicts may date from before a reboot.
    private var hasRestarted = true
    private let hasServedBefore: Bool
    private var quorumDeadline = Instant.zero
    /// The log index up to which the workers have been given all changes.
    private(set) var inForceThrough = LogIndex.zero

    package init(
        node: NodeConfiguration, view: SharedClusterStateView, dataPlane: DataPlaneState, workers: WorkerPool,
        prober: HealthProber, names: DNSController, kubernetes: KubernetesController,
        issuerKeys: JWTIssuerKeyController, encryption: EncryptionKeyController, cachePeers: CachePeerTracker,
        publishTable: @escaping (RoutingTable) -> Void,
        configureVirtualIP: @escaping (_ addresses: [IPAddress], _ ports: ServedPorts) -> Void,
        onConfigurationAdopted: @escaping (GatewayConfiguration) -> Void
    ) {
        self.node = node
        socketPolicy = node.socketPolicy
        self.view = view
        self.dataPlane = dataPlane
        self.workers = workers
        self.prober = prober
        self.names = names
        self.kubernetes = kubernetes
        self.issuerKeys = issuerKeys
        self.cachePeers = cachePeers
        self.encryption = encryption
        self.publishTable = publishTable
        self.configureVirtualIP = configureVirtualIP
        self.onConfigurationAdopted = onConfigurationAdopted
        hasServedBefore = LastKnownConfiguration(dataDirectory: node.dataDirectory).exists
        loader = ServedConfigurationLoader(node, dataPlane)
        secrets = SecretController(dataPlane)
        listeners = ClientListenerController(workers, dataPlane.vitals)
        certificates = DataPlaneCertificates(node, dataPlane) { [listeners] settings in
            listeners.apply(settings)
            dataPlane.withState { $0.settings = settings }
        }
        monitors = DataPlaneMonitors(node, workers, dataPlane.vitals)
        checkPrograms = CheckProgramMonitor(node, dataPlane)
        refusedBackends = RefusedBackendReporter(dataPlane.vitals)
    }

    /// The time at which `update` must run again, to parse a postponed configuration or to stop waiting for a quorum.
    var nextDeadline: Instant {
        let servingStart = quorumDeadline > .now() ? quorumDeadline : .distantFuture
        return min(loader.nextDeadline, servingStart, dataPlane.withState { $0.tunnelClosing.nextDeadline })
    }

    /// Delays serving after an upgrade until the node sees a quorum, which confirms its membership, or until a short
    /// timeout.
    func continueAfterUpgrade() {
        quorumDeadline = .now() + Self.quorumTimeout
        hasRestarted = false
    }

    func record(_ verdict: HealthVerdict, on backend: BackendKey) {
        dataPlane.withState { $0.verdicts[backend] = verdict }
        if verdict.status == .up {
            dataPlane.vitals.update { $0.upstreamsUnreachedSinceStart.subtract([backend.upstream]) }
        }
        names.handleHealthChange()
        markOutdated(.health)
    }

    /// Reloads all certificate files, whether or not they have changed.
    package func reloadCertificates(acceptsRegressions: Bool) {
        let now = Instant.now()
        certificates.reload(acceptsRegressions: acceptsRegressions)
        // With the next routing table, new backend connections use the reloaded certificates, and idle connections that
        // used the old ones are closed.
        markOutdated(.configuration)
        dataPlane.withState { $0.certificatesReadAt = now }
    }

    /// Applies the latest cluster view to the data plane. Call after every event and periodically.
    ///
    /// - Parameter isAwaited: Whether a command waits for a change, which is then not postponed.
    package func update(isAwaited: Bool = false) {
        guard let view = view.current, let served = view.served else { return }
        issuerKeys.update(view)
        workers.adopt(served.signOuts)
        loader.adopt(
            isUpgrading: view.state.level < .newest && !view.memberReleases(node).members(before: .current).isEmpty)
        encryption.update(view, derivesKeys: secrets.derivesKeys)
        if view.raft.hasQuorum { quorumDeadline = .zero }
        if Instant.now() < quorumDeadline { return }

        certificates.adopt(served, encryption.keyring)
        let newConfiguration = loadConfiguration(of: served, isAwaited: isAwaited)
        let hasNewChallenges = adoptChallenges(of: served)
        collectChanges(view, served)
        publishIfOutdated(view, served)
        if hasNewChallenges { challengeRoutes.noteRebuilt(at: .now()) }

        // Listeners open last, because their first client needs the routing table and the certificates.
        if let newConfiguration { listen(for: newConfiguration) }
        listeners.retryListeners()
        if base != nil { dataPlane.withState { $0.openListenerCount = listeners.openCount } }
        // The CA may connect as soon as the leader has this mark.
        if challengeRoutes.isComplete {
            dataPlane.vitals.update { $0.acmeChallengeMark = served.certificates.challengeMark }
        }
        purge(view.state.cachePurges)
        if loader.nextDeadline == .distantFuture { inForceThrough = view.servedThrough }
        monitors.update()
        checkPrograms.update()
        if loader.isSaveDue { loader.save() }
    }

    /// Saves the current configuration to disk if it is unsaved. Call once, after the last `update`.
    func stop() { loader.save() }

    private func markOutdated(_ part: Outdated) { outdated = max(outdated, part) }

    /// Returns the configuration if it has changed.
    private func loadConfiguration(of served: ClusterState, isAwaited: Bool) -> GatewayConfiguration? {
        guard let (configuration, revision) = loader.update(served, isAwaited: isAwaited) else { return nil }
        base = configuration
        dataPlane.withState { $0.revision = revision }
        certificates.adoptUpstreams(of: configuration)
        monitors.adoptDirectories(of: configuration)
        names.adopt(configuration, revision)
        kubernetes.adopt(configuration, revision)
        markOutdated(.configuration)
        return configuration
    }

    /// Returns true if the routes for ACME challenges have changed.
    private func adoptChallenges(of served: ClusterState) -> Bool {
        guard challengeRoutes.update(served.certificates.challenges.values, at: .now()), let withoutChallenges else {
            return false
        }
        let configuration = withoutChallenges.withChallengeRoutes(challengeRoutes.served)
        dataPlane.withState { $0.configuration = configuration }
        markOutdated(.table)
        return true
    }

    private func collectChanges(_ view: ClusterStateView, _ served: ClusterState) {
        names.update(view)
        kubernetes.update(view)
        if backendSources(in: served) != servedSources || served.stickySecret != servedSecret {
            markOutdated(.configuration)
        }
        if secrets.update(served, encryption.keyring) { markOutdated(.configuration) }
        if certificates.refresh() { markOutdated(.configuration) }
        if adopt(served.consumers) { markOutdated(.table) }
        if adopt(cachePeers.nodes(in: view)) { markOutdated(.table) }
        let inputs = (view.raft.applied, view.servedThrough, view.isLogCurrent)
        if inputs != tableInputs { markOutdated(.health) }
        tableInputs = inputs
    }

    /// Compiles the consumers that have changed. Returns true if there are any.
    private func adopt(_ consumers: APIConsumers) -> Bool {
        let previous = dataPlane.withState { $0.consumers }
        guard consumers != previous.consumers else { return false }
        let directory = APIConsumerDirectory(consumers, reusing: previous)
        dataPlane.withState { $0.consumers = directory }
        return true
    }

    /// Stores the nodes from whose caches this node can fetch responses. Returns true if they have changed and a route
    /// uses the cache, so that a new routing table is needed.
    private func adopt(_ nodes: CachePeers) -> Bool {
        dataPlane.withState { state in
            guard nodes != state.cacheNodes else { return false }
            state.cacheNodes = nodes
            return state.configuration?.routesByFile.contains(where: \.usesCache) ?? false
        }
    }

    /// Lists the sources of backends besides the gateway file, in order of precedence. The routing table is rebuilt
    /// whenever the result changes.
    private func backendSources(in served: ClusterState) -> [BackendSource] {
        [.dns(names.backends), .kubernetes(kubernetes.endpoints), .registrations(served.registrations)]
    }

    private func publishIfOutdated(_ view: ClusterStateView, _ served: ClusterState) {
        if outdated == .configuration, let base { resolve(base, view, served) }
        if dataPlane.judgeBackends(view, served, hasChanges: outdated > .nothing) { markOutdated(.table) }
        var table: RoutingTable?
        if outdated >= .table {
            table = dataPlane.nextTable(
                oldestAdopted: workers.oldestAdoptedGeneration, socketPolicy: socketPolicy,
                adminPorts: node.trustingAdminPorts)
        }
        outdated = .nothing
        // This comes first, so that a recovered backend gets no tunnel while its tunnels are still being closed.
        if dataPlane.markTunnelsToClose() { workers.closeTunnelsOfLostBackends() }
        if let table { publishTable(table) }
    }

    /// Fills the secrets and the backends from other sources into the configuration `base`, and updates the targets of
    /// the health checks.
    private func resolve(_ base: GatewayConfiguration, _ view: ClusterStateView, _ served: ClusterState) {
        servedSources = backendSources(in: served)
        servedSecret = served.stickySecret
        var refused: [RefusedBackend] = []
        let merged = secrets.resolved(base)
            .merged(with: servedSources, excluding: node.controlPorts) { refused.append($0) }
        let loops = BackendLoopFilter(node, machine: Self.machineAddresses) {
            Set(served.members.values.compactMap { SocketAddress($0.raft)?.ip })
        }
        let configuration = loops.apply(to: merged) { refused.append($0) }
            .applying(stickySecret: servedSecret).withSignInRoutes
        refusedBackends.update(refused)
        withoutChallenges = configuration
        monitors.adopt(configuration.traceExport)
        let tlsContexts = certificates.upstreamContexts
        var targets =
            node.isWitness
            ? [] : configuration.probeTargets(tlsContexts, socketPolicy: socketPolicy, programs: node.checkPrograms)
        let needingFreshPass = hasRestarted ? configuration.neededUpstreams : []
        updateUnreachedUpstreams(checked: Set(targets.map(\.backend.upstream)))
        hasRestarted = false
        for index in targets.indices where !needingFreshPass.contains(targets[index].backend.upstream) {
            targets[index].wasUp = view.state.backends[targets[index].backend]?.verdict(of: node.node.id)?.status == .up
        }
        let checked = Set(targets.map(\.backend))
        dataPlane.withState { state in
            state.configuration = configuration.withChallengeRoutes(challengeRoutes.served)
            state.failover.adopt(configuration)
            state.tlsContexts = tlsContexts
            state.verdicts = state.verdicts.filter { checked.contains($0.key) }
        }
        prober.setTargets(targets)
        checkPrograms.adopt(configuration)
        onConfigurationAdopted(configuration)
    }

    private func updateUnreachedUpstreams(checked: Set<String>) {
        dataPlane.vitals.update { [hasOldVerdicts = hasRestarted && hasServedBefore] vitals in
            vitals.upstreamsUnreachedSinceStart =
                hasOldVerdicts ? checked : vitals.upstreamsUnreachedSinceStart.intersection(checked)
        }
    }

    static func machineAddresses() -> Set<IPAddress> {
        guard var netlink = try? NetlinkSocket(), let present = try? netlink.addresses() else { return [] }
        return Set(present.map(\.address))
    }

    private func listen(for configuration: GatewayConfiguration) {
        certificates.adoptListeners(of: configuration)
        listeners.listen(as: ListenAddressSet(node: node, gateway: configuration))
        configureVirtualIP(configuration.virtualAddresses, ServedPorts(node: node, gateway: configuration))
    }

    private func purge(_ purges: CachePurgeHistory) {
        if seenPurges == purges.totalCount { return }
        // Apply the new cache purges. On the first update, purge everything: responses cached before the cluster's
        // state was known may have been purged since.
        workers.cache.schedulePurges(seenPurges.map { purges.since($0) } ?? [.all], count: purges.totalCount)
        seenPurges = purges.totalCount
    }
}
