import Admin
import Configuration
import Control
import Model
import Posix
import Proxy
import Raft
import State

/// Keeps the workers, the health prober and the virtual addresses in sync with the replicated state. Confined to the
/// control thread.
final class DataPlaneController {
    private let node: NodeConfiguration
    private let socketPolicy: UnixSocketPolicy
    private let view: SharedClusterStateView
    private let dataPlane: DataPlaneState
    private let workers: WorkerPool
    private let prober: HealthProber
    private let names: DNSController
    private let kubernetes: KubernetesController
    private let issuerKeys: JWTIssuerKeyController
    private let cachePeers: CachePeerTracker
    private let loader: ServedConfigurationLoader
    private let listeners: ClientListenerController
    private var refusedBackends: RefusedBackendReporter
    /// The Raft state from which the newest routing table was computed, kept to skip needless rebuilds. Nil forces a
    /// rebuild after a local health check result has changed.
    private var tableInputs: (applied: LogIndex, recorded: LogIndex, hasQuorum: Bool)?
    /// Passes the virtual addresses and listener ports on to the consensus thread.
    private let configureVirtualIP: (_ addresses: [IPAddress], _ ports: [UInt16]) -> Void
    private let onConfigurationAdopted: (GatewayConfiguration) -> Void

    /// The configuration as written in the gateway file, without resolved names and registered backends.
    private var base: GatewayConfiguration?
    private var servedSources: [BackendSource] = []
    private var servedSecret: String?
    /// The number of cache purges already applied to the local cache. Nil before the first update.
    private var seenPurges: UInt64?
    /// The configuration of the newest routing table, without the routes for ACME challenges.
    private var withoutChallenges: GatewayConfiguration?
    private var challengeRoutes = ACMEChallengeRoutes()
    private var quorumDeadline = Instant.zero
    private static let quorumTimeout = Nanoseconds.seconds(1)
    private let listenerTLS: ListenerTLSController
    private let upstreamTLS = UpstreamTLSController()
    private var certificates: CertificateMonitor
    private var buffering: BufferingMonitor
    private var traceExport: TraceExportMonitor
    private let fileRoots: FileRootMonitor
    private var authProviders: AuthProviderMonitor
    private let encryption: EncryptionKeyController
    private let secrets: SecretController
    private var managed: ACMECertificateStore

    init(
        node: NodeConfiguration, view: SharedClusterStateView, dataPlane: DataPlaneState, workers: WorkerPool,
        prober: HealthProber,
        names: DNSController, kubernetes: KubernetesController, issuerKeys: JWTIssuerKeyController,
        encryption: EncryptionKeyController,
        cachePeers: CachePeerTracker,
        configureVirtualIP: @escaping (_ addresses: [IPAddress], _ ports: [UInt16]) -> Void,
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
        secrets = SecretController(dataPlane)
        self.configureVirtualIP = configureVirtualIP
        self.onConfigurationAdopted = onConfigurationAdopted
        listenerTLS = ListenerTLSController(node: node) { [workers, dataPlane] plan in
            workers.setSettings(plan)
            dataPlane.withState { $0.settings = plan }
        }
        managed = ACMECertificateStore(dataDirectory: node.dataDirectory, listenerTLS.acmeTable)
        certificates = CertificateMonitor(node, dataPlane)
        buffering = BufferingMonitor(workers.bufferStorage, dataPlane.reportExtension)
        traceExport = TraceExportMonitor(node, workers.spans, dataPlane.reportExtension)
        fileRoots = FileRootMonitor(workers, dataPlane.reportExtension)
        authProviders = AuthProviderMonitor(workers, dataPlane.reportExtension)
        loader = ServedConfigurationLoader(node, dataPlane)
        listeners = ClientListenerController(workers, listenerTLS, dataPlane.reportExtension)
        refusedBackends = RefusedBackendReporter(dataPlane.reportExtension)
    }

    /// Delays serving after an upgrade until the node sees a quorum, which confirms its membership, or until a short
    /// timeout.
    func waitForQuorum() { quorumDeadline = .now() + Self.quorumTimeout }

    func record(_ verdict: HealthVerdict, on backend: BackendKey) {
        dataPlane.withState { $0.verdicts[backend] = verdict }
        names.handleHealthChange()
        tableInputs = nil
    }

    /// Reloads all certificate files, whether or not they have changed.
    func reloadCertificates() {
        let now = Instant.now()
        listenerTLS.reload()
        upstreamTLS.reload()
        listeners.closeListenersWithoutTLS()
        // Rebuild the routing table, so that new backend connections use the reloaded certificates and idle connections
        // that used the old ones are closed.
        if let base { serve(base) }
        certificates.checkCertificates(of: listenerTLS, upstreamTLS)
        dataPlane.withState { $0.certificatesReadAt = now }
    }

    private func refreshCertificates() {
        let listenerFilesChanged = listenerTLS.refresh()
        if listenerFilesChanged { listeners.closeListenersWithoutTLS() }
        let upstreamFilesChanged = upstreamTLS.refresh()
        if upstreamFilesChanged, let base { serve(base) }
        if certificates.reloadAndTestIfDue() || listenerFilesChanged || upstreamFilesChanged {
            certificates.checkCertificates(of: listenerTLS, upstreamTLS)
        }
    }

    /// Applies the latest cluster view to the data plane. Call after every event and periodically.
    func update() {
        guard let view = view.current, let served = view.served else { return }
        issuerKeys.update(view)
        workers.signIn.adopt(served.signOuts)
        authProviders.update()
        encryption.update(view, derivesKeys: secrets.derivesKeys)
        if view.raft.hasQuorum { quorumDeadline = .zero }
        if Instant.now() < quorumDeadline { return }
        // Apply certificates and ticket keys before the configuration, because a new listener needs them for its first
        // handshake.
        adoptSecrets(of: served)
        adoptACME(of: served, view)
        listenerTLS.adopt(served.ticketKeys)
        // Consumers come first too, so that no routing table admits one that the same update has removed.
        let consumersChanged = adopt(served.consumers)
        if let (configuration, revision) = loader.update(served) { adopt(configuration, revision) }
        names.update(view)
        kubernetes.update(view)
        let hasChanges =
            backendSources(in: served) != servedSources || served.stickySecret != servedSecret
        if hasChanges, let base { serve(base) }
        purge(view.state.cachePurges)
        refreshCertificates()
        fileRoots.update()
        listeners.retryListeners()
        buffering.update()
        if dataPlane.selectBackends(view) { tableInputs = nil }
        traceExport.update()
        let needsTable = adopt(cachePeers.nodes(in: view)) || consumersChanged
        if needsTable
            || tableInputs.map({ $0 != (view.raft.applied, view.raft.recordedCommit, view.raft.hasQuorum) }) ?? true
        {
            publish(view, configurationHasChanged: needsTable)
        }
        closeTunnelsOfLostBackends()
        if loader.isSaveDue { save() }
    }

    /// Compiles the consumers that have changed. Returns true if there are any.
    private func adopt(_ consumers: APIConsumers) -> Bool {
        let previous = dataPlane.withState { $0.consumers }
        guard consumers != previous.consumers else { return false }
        let directory = APIConsumerDirectory(consumers, reusing: previous)
        dataPlane.withState { $0.consumers = directory }
        return true
    }

    private func purge(_ purges: CachePurgeHistory) {
        if seenPurges == purges.totalCount { return }
        // Apply the new cache purges. On the first update, purge everything: responses cached before the cluster's
        // state was known may have been purged since.
        workers.cache.schedulePurges(seenPurges.map { purges.since($0) } ?? [.all], count: purges.totalCount)
        seenPurges = purges.totalCount
    }

    /// Stores the nodes from whose caches this node can fetch responses. Returns true if they have changed and a route
    /// uses the cache, so that a new routing table is needed.
    private func adopt(_ nodes: CachePeers) -> Bool {
        dataPlane.withState { state in
            guard nodes != state.cacheNodes else { return false }
            state.cacheNodes = nodes
            return state.configuration?.routes.contains { $0.behavior.cache != nil } ?? false
        }
    }

    private func adoptSecrets(of served: ClusterState) {
        if secrets.update(served, encryption.keyring), let base { serve(base) }
        guard listenerTLS.adopt(served.secrets, encryption.keyring) else { return }
        listeners.closeListenersWithoutTLS()
        certificates.checkCertificates(of: listenerTLS, upstreamTLS)
    }

    /// Applies the cluster's ACME certificates and the pending ACME challenges.
    private func adoptACME(of served: ClusterState, _ view: ClusterStateView) {
        let state = served.certificates
        managed.update(state, at: served.level, encryption.keyring)
        if challengeRoutes.update(state.challenges.values, at: .now()), let withoutChallenges {
            let configuration = withoutChallenges.withChallengeRoutes(challengeRoutes.served)
            dataPlane.withState { $0.configuration = configuration }
            publish(view, configurationHasChanged: true)
            challengeRoutes.noteRebuilt(at: .now())
        }
        guard challengeRoutes.isComplete else { return }
        dataPlane.reportExtension.update { $0.acmeChallengeMark = state.challengeMark }
    }

    /// Saves the current configuration and ACME certificates to disk if they are unsaved. Call once, after the last
    /// `update`.
    func stop() { save() }

    private func save() {
        managed.saveChanges()
        loader.save()
    }

    /// The time at which `update` must run again, to parse a postponed configuration or to stop waiting for a quorum.
    var nextDeadline: Instant {
        let servingStart = quorumDeadline > .now() ? quorumDeadline : .distantFuture
        return min(loader.nextDeadline, servingStart, dataPlane.withState { $0.tunnelClosing.nextDeadline })
    }

    private func adopt(_ configuration: GatewayConfiguration, _ revision: ConfigurationRevision?) {
        base = configuration
        dataPlane.withState { $0.revision = revision }
        // A witness serves nobody, so it needs none of the files that the configuration names.
        if !node.isWitness {
            buffering.adopt(configuration)
            upstreamTLS.adopt(configuration)
            fileRoots.adopt(configuration)
        }
        names.adopt(configuration, revision)
        names.update(view.current)
        kubernetes.adopt(configuration, revision)
        kubernetes.update(view.current)
        serve(configuration)
        if !node.isWitness { listenerTLS.adopt(configuration) }
        certificates.checkCertificates(of: listenerTLS, upstreamTLS)
        listeners.closeListenersWithoutTLS()
        listeners.listen(as: ListenAddressSet(node: node, gateway: configuration))
        configureVirtualIP(configuration.virtualAddresses, configuration.listeners.map(\.port))
    }

    /// Lists the sources of backends besides the gateway file, in order of precedence. The routing table is rebuilt
    /// whenever the result changes.
    private func backendSources(in served: ClusterState) -> [BackendSource] {
        [.dns(names.backends), .kubernetes(kubernetes.endpoints), .registrations(served.registrations)]
    }

    /// Publishes a routing table and health check targets for the configuration `base`, extended with the backends from
    /// other sources.
    private func serve(_ base: GatewayConfiguration) {
        guard let view = view.current, let served = view.served else { return }
        servedSources = backendSources(in: served)
        servedSecret = served.stickySecret
        var refused: [RefusedBackend] = []
        let configuration = secrets.resolved(base)
            .merged(with: servedSources, excluding: node.controlPorts) { refused.append($0) }
            .applying(stickySecret: servedSecret).withSignInRoutes
        refusedBackends.update(refused)
        withoutChallenges = configuration
        traceExport.adopt(configuration.traceExport)
        let tlsContexts = upstreamTLS.tlsContexts
        var targets = node.isWitness ? [] : configuration.probeTargets(tlsContexts, socketPolicy: socketPolicy)
        for index in targets.indices {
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
        _ = dataPlane.selectBackends(view)
        onConfigurationAdopted(configuration)
        publish(view, configurationHasChanged: true)
    }

    private func publish(_ view: ClusterStateView, configurationHasChanged: Bool) {
        tableInputs = (view.raft.applied, view.raft.recordedCommit, view.raft.hasQuorum)
        let table = dataPlane.nextTable(
            records: view.served?.backends(withHealthOf: view.state) ?? [:], hasQuorum: view.raft.hasQuorum,
            configurationHasChanged: configurationHasChanged,
            oldestAdopted: workers.oldestAdoptedGeneration, socketPolicy: socketPolicy,
            locality: view.state.backendLocality)
        // This comes first, so that a recovered backend gets no tunnel while its tunnels are still being closed.
        closeTunnelsOfLostBackends()
        if let table { workers.publish(table) }
    }

    private func closeTunnelsOfLostBackends() {
        if dataPlane.markTunnelsToClose() { workers.closeTunnelsOfLostBackends() }
    }
}
