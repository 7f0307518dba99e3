import Gateway
import Glibc
import Posix
import Raft

/// Keeps the workers, the health prober and the virtual addresses in sync with the replicated state. Confined to the
/// control thread.
final class DataPlaneController {
    private let node: NodeConfiguration
    private let view: SharedClusterView
    private let serving: DataPlaneState
    private let workers: WorkerPool
    private let prober: HealthProber
    private let names: DNSController
    private let issuerKeys: IssuerKeyController
    private let neighbours: CachePeerTracker
    private let lastKnown: LastKnownConfiguration
    /// The Raft state from which the newest routing table was computed. Nil if a local health verdict has changed since
    /// then.
    private var judged: (applied: LogIndex, recorded: LogIndex, hasQuorum: Bool)?
    /// The text of the current configuration, if it has not been saved to disk yet. Rapid changes are coalesced,
    /// because each save costs an fsync that would delay the write-ahead log.
    private var unsaved: String?
    private var nextSave = Instant.zero
    private static let savePause = Nanoseconds.seconds(1)
    /// Passes the virtual addresses and listener ports on to the consensus thread.
    private let configureVirtualIP: (_ addresses: [IPAddress], _ ports: [UInt16]) -> Void
    private let adopted: (GatewayConfiguration) -> Void

    /// The configuration as written in the gateway file, without resolved names and registered backends.
    private var base: GatewayConfiguration?
    private var servedRegistrations = Registrations()
    private var servedSecret: String?
    private var servedNames = ResolvedBackends()
    private var servedConsumers = Consumers()
    /// The number of cache purges already applied to the local cache. Nil before the first update.
    private var seenPurges: UInt64?
    private var servedChallenge: ACMEChallenge?
    /// The configuration record that was parsed last, whether or not it was valid. Its revision may never have been
    /// committed.
    private var seenRecord: ConfigurationRecord?
    /// The earliest time for parsing the next configuration. In a rapid series of revisions some are skipped, but never
    /// the last one.
    private var nextReading = Instant.zero
    private var waitsToRead = false
    private var waitsForQuorumUntil = Instant.zero
    private static let quorumPatience = Nanoseconds.seconds(1)
    private static let readingPause = Nanoseconds.milliseconds(20)
    private let security: ListenerTLSController
    private let upstreamSecurity = UpstreamTLSController()
    private var certificates: CertificateMonitor
    private let encryption: EncryptionKeyController
    private var managed: ManagedCertificateStore
    private var openListeners: [ListenerPlan.Endpoint: ListenerID] = [:]
    private var failedListeners: Set<ListenerPlan.Endpoint> = [] {
        didSet {
            let count = UInt16(clamping: Set(failedListeners.map(\.address.port)).count)
            if failedListeners != oldValue { serving.supplement.change { $0.closedPorts = count } }
        }
    }

    init(
        node: NodeConfiguration, view: SharedClusterView, serving: DataPlaneState, workers: WorkerPool, prober: HealthProber,
        names: DNSController, issuerKeys: IssuerKeyController, encryption: EncryptionKeyController,
        neighbours: CachePeerTracker,
        configureVirtualIP: @escaping (_ addresses: [IPAddress], _ ports: [UInt16]) -> Void,
        adopted: @escaping (GatewayConfiguration) -> Void
    ) {
        self.node = node
        self.view = view
        self.serving = serving
        self.workers = workers
        self.prober = prober
        self.names = names
        self.issuerKeys = issuerKeys
        self.neighbours = neighbours
        self.encryption = encryption
        managed = ManagedCertificateStore(dataDirectory: node.dataDirectory)
        self.configureVirtualIP = configureVirtualIP
        self.adopted = adopted
        security = ListenerTLSController(node: node) { [workers, serving] plan in
            workers.setSettings(plan)
            serving.withState { $0.settings = plan }
        }
        certificates = CertificateMonitor(node, serving)
        lastKnown = LastKnownConfiguration(dataDirectory: node.dataDirectory)
    }

    /// Delays serving after an upgrade until the node sees a quorum, which confirms its membership, or until a short
    /// timeout.
    func waitForQuorum() { waitsForQuorumUntil = .now() + Self.quorumPatience }

    func note(_ verdict: HealthVerdict, on backend: BackendKey) {
        serving.withState { $0.verdicts[backend] = verdict }
        names.noteVerdict()
        judged = nil
    }

    /// Reloads all certificate files, whether or not they have changed.
    func reloadCertificates() {
        let now = Instant.now()
        security.reload()
        upstreamSecurity.reload()
        closeUnsecured()
        // New backend connections use the reloaded certificates, and idle connections that used the old ones are
        // closed.
        if let base { serve(base) }
        certificates.look(at: security, upstreamSecurity)
        serving.withState { $0.certificatesReadAt = now }
    }

    private func refreshCertificates() {
        let listenersHaveNew = security.refresh()
        if listenersHaveNew { closeUnsecured() }
        let upstreamsHaveNew = upstreamSecurity.refresh()
        if upstreamsHaveNew, let base { serve(base) }
        if certificates.isDue() || listenersHaveNew || upstreamsHaveNew {
            certificates.look(at: security, upstreamSecurity)
        }
    }

    /// Applies the latest cluster view to the data plane. Call after every event and periodically.
    func update() {
        guard let view = view.current, let served = view.served else { return }
        issuerKeys.update(view)
        if view.raft.hasQuorum { waitsForQuorumUntil = .zero }
        if Instant.now() < waitsForQuorumUntil { return }
        // Apply certificates and ticket keys before the configuration, because a new listener needs them for its first
        // handshake.
        adopt(served.certificates)
        security.adopt(served.ticketKeys)
        if let record = served.configuration, record != seenRecord {
            waitsToRead = Instant.now() < nextReading
            if !waitsToRead { read(record) }
        }
        names.update(view)
        let hasNews =
            served.registrations != servedRegistrations || served.stickySecret != servedSecret
            || names.backends != servedNames || served.consumers != servedConsumers
        if hasNews, let base { serve(base) }
        purge(view.state.cachePurges)
        refreshCertificates()
        retryListeners()
        let hasOtherNodes = adopt(neighbours.nodes(in: view))
        if hasOtherNodes
            || judged.map({ $0 != (view.raft.applied, view.raft.recordedCommit, view.raft.hasQuorum) }) ?? true
        {
            publish(view, configurationHasChanged: hasOtherNodes)
        }
        if Instant.now() >= nextSave { save() }
    }

    private func purge(_ purges: CachePurgeHistory) {
        if seenPurges == purges.count { return }
        // On the first update, purge everything: responses cached before the cluster's state was known may have been
        // purged since.
        workers.cache.carryOut(seenPurges.map { purges.behind($0) } ?? [.all], count: purges.count)
        seenPurges = purges.count
    }

    /// Stores the cache peers. Returns true if they have changed and a route uses the cache, so that a new routing
    /// table is needed.
    private func adopt(_ nodes: CachePeers) -> Bool {
        serving.withState { state in
            guard nodes != state.cacheNodes else { return false }
            state.cacheNodes = nodes
            return state.configuration?.routes.contains { $0.behavior.cache != nil } ?? false
        }
    }

    /// Applies the cluster's ACME certificates and the pending ACME challenge.
    private func adopt(_ state: ManagedCertificates) {
        if managed.update(state, encryption.key) {
            security.adopt(managed)
            closeUnsecured()
            certificates.look(at: security, upstreamSecurity)
        }
        let challenge = state.order?.challenge
        guard challenge != servedChallenge else { return }
        servedChallenge = challenge
        if let base { serve(base) }
        serving.supplement.change { $0.challenge = challenge?.mark ?? 0 }
    }

    /// Saves pending changes to disk. Call once, after the last `update`.
    func end() { save() }

    private func save() {
        managed.saveChanges()
        guard let source = unsaved else { return }
        lastKnown.save(source)
        unsaved = nil
        nextSave = .now() + Self.savePause
    }

    /// The deadline for the next call to `update`.
    var nextDeadline: Instant {
        let begin = waitsForQuorumUntil > .now() ? waitsForQuorumUntil : .distantFuture
        return min(waitsToRead ? nextReading : .distantFuture, begin)
    }

    private func read(_ record: ConfigurationRecord) {
        seenRecord = record
        nextReading = .now() + Self.readingPause
        do throws(ConfigurationProblems) {
            let reading = try GatewayConfiguration.reading(
                Array(record.source.utf8), file: "revision \(record.revision)", of: .stored)
            for warning in reading.warnings { Log.warning("config: \(warning)") }
            unsaved = record.source
            Log.info(
                "config: revision \(record.revision) by \(record.author) is in force",
                [
                    .event("configuration-applied"), .revision(record.revision.number), .author(record.author),
                ])
            adopt(reading.value, record.revision)
        } catch {
            Log.error(
                "config: this version of gwnode cannot read revision \(record.revision) and keeps "
                    + "serving the previous one: \(error)",
                [
                    .event("configuration-refused"), .revision(record.revision.number), .error("\(error)"),
                ])
            if base == nil, let previous = lastKnown.load() { adopt(previous, nil) }
        }
    }

    private func adopt(_ configuration: GatewayConfiguration, _ revision: Revision?) {
        for conflict in node.conflicts(with: configuration) { Log.warning("config: \(conflict)") }
        base = configuration
        upstreamSecurity.adopt(configuration)
        names.adopt(configuration, revision)
        names.update(view.current)
        serve(configuration)
        security.adopt(configuration)
        certificates.look(at: security, upstreamSecurity)
        closeUnsecured()
        listen(as: ListenerPlan(node: node, gateway: configuration))
        configureVirtualIP(configuration.virtualAddresses, configuration.listeners.map(\.port))
    }

    /// Serves `base`, extended with the backends from DNS names and self-registration.
    private func serve(_ base: GatewayConfiguration) {
        guard let view = view.current, let served = view.served else { return }
        servedRegistrations = served.registrations
        servedSecret = served.stickySecret
        servedNames = names.backends
        let consumers = served.consumers
        let directory = consumers == servedConsumers ? nil : ConsumerDirectory(consumers)
        servedConsumers = consumers
        let configuration = base.joined(by: servedNames).joined(by: servedRegistrations).sticking(by: servedSecret)
            .answering(servedChallenge)
        let securities = upstreamSecurity.securities
        let targets = configuration.probeTargets(securities)
        let checked = Set(targets.map(\.backend))
        serving.withState { state in
            state.configuration = configuration
            state.securities = securities
            state.consumers = directory ?? state.consumers
            state.verdicts = state.verdicts.filter { checked.contains($0.key) }
        }
        prober.setTargets(targets)
        adopted(configuration)
        publish(view, configurationHasChanged: true)
    }

    private func publish(_ view: ClusterView, configurationHasChanged: Bool) {
        judged = (view.raft.applied, view.raft.recordedCommit, view.raft.hasQuorum)
        let table = serving.nextTable(
            records: view.served?.backends(withHealthOf: view.state) ?? [:], hasQuorum: view.raft.hasQuorum,
            configurationHasChanged: configurationHasChanged,
            oldestAdopted: workers.oldestAdoptedGeneration)
        if let table { workers.publish(table) }
    }

    // MARK: Listeners

    private func listen(as plan: ListenerPlan) {
        for (endpoint, id) in openListeners where !plan.endpoints.contains(endpoint) {
            workers.removeListener(id, acceptsWaiting: true)
            openListeners[endpoint] = nil
            Log.info(
                "listener: closed \(endpoint.address)",
                [.event("listener-closed"), .address("\(endpoint.address)")])
        }
        for endpoint in failedListeners.subtracting(plan.endpoints) { settle(endpoint) }
        for endpoint in plan.endpoints where openListeners[endpoint] == nil { open(endpoint) }
    }

    /// Closes the listeners that can no longer serve TLS as configured, so that they do not continue with their old
    /// settings.
    private func closeUnsecured() {
        for (endpoint, id) in openListeners where security.plan.settings(at: endpoint.address) == nil {
            workers.removeListener(id)
            openListeners[endpoint] = nil
            open(endpoint)
        }
    }

    private func retryListeners() {
        for endpoint in failedListeners { open(endpoint) }
    }

    private func open(_ endpoint: ListenerPlan.Endpoint) {
        do throws(SystemError) {
            let options: Socket.ListenOptions = endpoint.isVirtual ? .addressMayComeLater : []
            openListeners[endpoint] = try workers.addListener(endpoint.address, options: options).0
            settle(endpoint)
            Log.info(
                "listener: serving clients on \(endpoint.address)",
                [.event("listener-opened"), .address("\(endpoint.address)")])
        } catch {
            guard failedListeners.insert(endpoint).inserted else { return }
            Log.error(
                "listener: \(error); \(error.cure); retrying",
                [.event("listener-failed"), .address("\(endpoint.address)"), .error("\(error)")])
            let isTaken = error.code == EADDRINUSE
            serving.supplement.note(
                "listener \(endpoint.address)", .outage,
                what: "cannot listen on \(endpoint.address): \(SystemError.message(for: error.code))",
                effect: isTaken
                    ? "clients of this address reach another program, or nothing"
                    : "clients of this address get no response",
                command: isTaken ? "ss -ltnp 'sport = :\(endpoint.address.port)'" : "journalctl -u gwnode -n 50")
        }
    }

    private func settle(_ endpoint: ListenerPlan.Endpoint) {
        if failedListeners.remove(endpoint) != nil { serving.supplement.settle("listener \(endpoint.address)") }
    }
}
