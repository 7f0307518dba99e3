import Admin
import Configuration
import Glibc
import HTTP
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import TLS
import VirtualIP

/// A fake node for admin API tests. It applies changes locally, without consensus, and records the requests that it
/// receives.
final class FakeNode: AdminServices {
    struct FakeStorage {
        var state = ClusterState()
        var modes: [BackendKey: BackendAdminMode] = [:]
        var lastUpload: ConfigurationUpload?
        var memberRequests: [MemberChangeCommand.Request] = []
        var requestQueries: [RequestQuery] = []
        var transferTargets: [NodeID?] = []
        var keys = KeyValueStore()

        init() {
            _ = apply(
                ConfigurationUpload(
                    files: [ConfigurationFile(source: "// first\n{}", displayName: "first")], author: "test"))
        }

        private var served: AssembledConfiguration? {
            try? AssembledConfiguration(ConfigurationFile.stored(state.sources))
        }

        mutating func apply(_ upload: ConfigurationUpload) -> Result<AppliedConfiguration, AdminError> {
            let change = ConfigurationChange(
                source: upload.files.first?.source ?? "", configuration: Sample.configuration,
                expectedRevision: upload.expectedRevision,
                author: upload.author, message: upload.message, at: WallTime(millisecondsSince1970: 0))
            var command = ClusterStateCommand.applyConfiguration(change)
            // Most tests use texts that are not gateway files, so only uploads with parts are validated.
            if upload.involvesParts {
                do throws(AdminError) {
                    command = try ConfigurationProposal(upload, reusing: served).command(at: change.at)
                } catch { return .failure(error) }
                _ = state.apply(.raiseLevel(.third, author: "test", at: change.at))
            }
            switch state.apply(command) {
            case .configured(let revision): return .success(AppliedConfiguration(revision: revision))
            case .refused(let refusal): return .failure(.refused(refusal))
            case .applied, .unchanged, .keyChanged: preconditionFailure("a configuration is configured or refused")
            }
        }
    }

    let storage = Lock(FakeStorage())
    let laggingNodes = Lock<[String]>([])
    let refusesPreviews = Lock(false)
    let reasonForNotReady = Lock<String?>(nil)
    /// The cluster view that event stream subscribers receive.
    let view = Lock(Sample.view)
    /// Set this to an empty array to defer the completions of `apply` until `runDeferredCompletions` is called.
    let deferredCompletions = Lock<[@Sendable () -> Void]?>(nil)
    /// Set this to an empty array to collect the completions of `readState` instead of calling them.
    let deferredReads = Lock<[@Sendable () -> Void]?>(nil)

    static let backend = BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!)

    func runDeferredCompletions() {
        let completions = deferredCompletions.withLock { completions in
            defer { completions = nil }
            return completions ?? []
        }
        for completion in completions { completion() }
    }

    private static let sealingKey = SealingKey.random()

    var adminTokens: NamedAdminTokens? { storage.withLock { $0.state.adminTokens } }
    func isRemoved(_ member: NodeID) -> Bool { member == NodeID(9) }
    func notReadyReason() -> String? { reasonForNotReady.withLock { $0 } }
    func metrics() -> NodeMetrics { Sample.metrics() }
    func live() -> EventStreamClusterSnapshot { view.withLock { $0 } }
    func servedFiles() -> AssembledConfiguration? { nil }
    func remoteAccess() -> RemoteAccessDocument { RemoteAccessDocument(addresses: [], authority: nil) }
    func flush() {}
    func queuePreview(_ work: @escaping @Sendable () -> Void) -> Bool {
        if refusesPreviews.withLock({ $0 }) { return false }
        work()
        return true
    }

    func waitUntilInForce(_ completion: @escaping @Sendable ([String]) -> Void) {
        completion(laggingNodes.withLock { $0 })
    }

    func describeNode() -> NodeDocument {
        NodeDocument(
            id: 1, name: "gw1", cluster: "demo", pid: 4711, version: "0.1.0", startedAt: "2026-11-22T13:07:05.123Z")
    }

    func status(_ consistency: Consistency, _ completion: @escaping AdminCompletion<StatusDocument>) {
        var sources = Sample.sources()
        sources.isStale = consistency == .stale
        completion(.success(sources.document()))
    }

    func requests(_ query: RequestQuery, _ completion: @escaping AdminCompletion<RequestsDocument>) {
        storage.withLock { $0.requestQueries.append(query) }
        completion(.success(RequestGathering(query).document))
    }

    func readState(_ consistency: Consistency, _ completion: @escaping AdminCompletion<ClusterState>) {
        let state = storage.withLock { $0.state }
        let isDeferred = deferredReads.withLock { reads in
            reads?.append { completion(.success(state)) }
            return reads != nil
        }
        if !isDeferred { completion(.success(state)) }
    }

    func snapshot(_ consistency: Consistency, _ completion: @escaping AdminCompletion<SnapshotArchive>) {
        let state = storage.withLock { storage in
            var state = ReplicatedState()
            (state.cluster, state.keys) = (storage.state, storage.keys)
            return state
        }
        let archive = try! SnapshotArchive(
            of: state, through: LogIndex(17), term: Term(3), cluster: "demo", by: NodeID(1),
            at: WallTime(millisecondsSince1970: 0))
        completion(.success(archive))
    }

    func exportSnapshot(
        passphrase: String, _ consistency: Consistency, _ completion: @escaping AdminCompletion<SnapshotArchive>
    ) {
        snapshot(consistency, completion)
    }

    func tlsServers() -> [String: TLSServerContext] { [:] }

    func explain(
        _ request: RequestToExplain, _ configuration: GatewayConfiguration, _ consumers: APIConsumers,
        usableBackends: (String) -> [String]
    ) -> Result<ExplanationDocument, RequestToExplainError> {
        let explain = ExplanationDocument.explainer { .none }
        return explain(request, configuration, consumers, usableBackends)
    }

    func testNotifications(_ completion: @escaping AdminCompletion<NotificationTestDocument>) {
        completion(.success(NotificationTestDocument(deliveries: [])))
    }

    func localEvents() -> [ClusterEventEntry] { [] }

    func purgeCache(_ change: CachePurgeChange, _ completion: @escaping AdminCompletion<Void>) {
        _ = commit(.purgeCache(change))
        completion(.success(()))
    }

    func setMode(_ change: BackendModeChange, _ completion: @escaping AdminCompletion<Void>) {
        guard change.backend == Self.backend else {
            return completion(.failure(.refused(.unknownBackend(change.backend))))
        }
        storage.withLock { $0.modes[change.backend] = change.mode }
        completion(.success(()))
    }

    func selectBackend(_ change: BackendSelectionChange, _ completion: @escaping AdminCompletion<Void>) {
        completion(.success(()))
    }

    func register(
        _ key: BackendRegistrationKey, _ registration: BackendRegistration,
        _ completion: @escaping AdminCompletion<Bool>
    ) {
        let change = BackendRegistrationChange(
            key: key, registration: registration, at: WallTime(millisecondsSince1970: 0))
        completion(commit(.register(change)).map { $0 == .unchanged })
    }

    func deregister(
        _ key: BackendRegistrationKey, _ options: ReviewOptions, _ completion: @escaping AdminCompletion<Void>
    ) {
        let removal = BackendRegistrationRemoval(key: key, at: WallTime(millisecondsSince1970: 0))
        completion(commit(.deregister(removal)).map { _ in })
    }

    func changeConsumer(_ change: APIConsumerChange, _ completion: @escaping AdminCompletion<Void>) {
        completion(commit(.changeConsumer(change)).map { _ in })
    }

    func importConsumers(_ change: APIConsumerImport, _ completion: @escaping AdminCompletion<Void>) {
        _ = commit(.importConsumers(change))
        completion(.success(()))
    }

    func signOut(_ change: SignOutChange, _ completion: @escaping AdminCompletion<Void>) {
        _ = commit(.signOut(change))
        completion(.success(()))
    }

    func usage(of consumer: String, in quota: RateLimit) -> QuotaUsage { QuotaUsage(used: 0, resetsAt: .now()) }

    func reset(
        _ quota: RateLimit, of consumer: String, by author: String, _ completion: @escaping AdminCompletion<Void>
    ) {
        completion(.success(()))
    }

    func changeMember(
        _ change: MemberChangeCommand, isForced: Bool, _ options: ReviewOptions,
        _ completion: @escaping AdminCompletion<Void>
    ) {
        storage.withLock { $0.memberRequests.append(change.request) }
        if change.request == .remove(NodeID(9)) {
            return completion(.failure(.refused(.member(.notMember(NodeID(9))))))
        }
        completion(.success(()))
    }

    func transferLeadership(_ move: LeadershipTransferRequest, _ completion: @escaping AdminCompletion<Void>) {
        storage.withLock { $0.transferTargets.append(move.target) }
        if move.target == NodeID(3) { return completion(.failure(.refused(.member(.unreachable(NodeID(3)))))) }
        completion(.success(()))
    }

    func orderAddresses(_ order: LoneHolderOrder, _ completion: @escaping AdminCompletion<Void>) {
        completion(.failure(.notPossible("the cluster has a quorum")))
    }

    func upgrade(_ completion: @escaping AdminCompletion<UpgradeDocument>) {
        completion(.failure(.upgrade("nothing is installed")))
    }

    func changeAdminToken(_ change: AdminTokenChange, _ completion: @escaping AdminCompletion<Void>) {
        completion(commit(.changeAdminToken(change)).map { _ in })
    }

    func createJoinToken(
        uses: Int, lifetimeSeconds: Int, author: String, _ completion: @escaping AdminCompletion<NewJoinTokenDocument>
    ) {
        let token = JoinToken.random()
        let record = try! JoinTokenRecord(
            token, sealedWith: .random(), uses: uses, lifetimeSeconds: lifetimeSeconds, at: .now())
        completion(.success(NewJoinTokenDocument(token, record, address: "10.0.0.1:8101")))
    }

    func changeTrust(_ change: TrustChange, _ completion: @escaping AdminCompletion<Void>) { completion(.success(())) }

    func editSecrets(_ edit: SecretEdit, by author: String, _ completion: @escaping AdminCompletion<Void>) {
        let sealed = SealedSecret(keyID: Self.sealingKey.id, bytes: [])
        let change: SecretChange.Change
        switch edit {
        case .setSecret(let name, _): change = .setSecret(name, sealed)
        case .removeSecret(let name): change = .removeSecret(name)
        case .setCertificate(let name, let bundle): change = .setCertificate(name, chain: bundle.chain, key: sealed)
        case .removeCertificate(let name): change = .removeCertificate(name)
        case .renewCertificate: return completion(.success(()))
        case .restoreCertificate(let name):
            change = .setCertificate(
                name, chain: storage.withLock { $0.state.previousCertificates[name]?.chain ?? [] }, key: sealed)
        }
        completion(commit(.changeSecrets(SecretChange(change, author: author, at: .now()))).map { _ in })
    }

    func rotateEncryptionKey(by author: String, _ completion: @escaping AdminCompletion<UInt64>) {
        completion(.success(Self.sealingKey.id))
    }

    func readKey(
        _ key: KeyValueKey, _ consistency: Consistency, _ completion: @escaping AdminCompletion<KeyValueRecord?>
    ) {
        completion(.success(storage.withLock { $0.keys.records[key] }))
    }

    func listKeys(prefix: String, _ consistency: Consistency, _ completion: @escaping AdminCompletion<KeyValueListing>)
    {
        completion(.success(storage.withLock { $0.keys }.listing(prefix: prefix)))
    }

    func changeKey(_ change: KeyValueChange, _ completion: @escaping AdminCompletion<KeyValueRevision?>) {
        switch storage.withLock({ $0.keys.apply(change) }) {
        case .keyChanged(let revision): completion(.success(revision))
        case .refused(let refusal): completion(.failure(.refused(refusal)))
        case .applied, .configured, .unchanged: completion(.success(nil))
        }
    }

    private func commit(_ command: ClusterStateCommand) -> Result<StateCommandOutcome, AdminError> {
        let outcome = storage.withLock { $0.state.apply(command) }
        return if case .refused(let refusal) = outcome { .failure(.refused(refusal)) } else { .success(outcome) }
    }

    func apply(
        _ upload: ConfigurationUpload, _ completion: @escaping AdminCompletion<AppliedConfiguration>
    ) {
        let result = storage.withLock { storage -> Result<AppliedConfiguration, AdminError> in
            storage.lastUpload = upload
            if let file = upload.files.first(where: { $0.source.contains("bad") }) {
                return .failure(.invalid(["\(file.displayName):1:1: x: bad; good"]))
            }
            return upload.options.isDryRun ? .success(AppliedConfiguration(revision: nil)) : storage.apply(upload)
        }
        let isDeferred = deferredCompletions.withLock { completions in
            completions?.append { completion(result) }
            return completions != nil
        }
        if !isDeferred { completion(result) }
    }
}

/// Sample data for a three-node cluster with one dead node and one backend down.
enum Sample {
    static let configuration = GatewayConfiguration(
        virtualAddresses: [IPAddress("127.0.0.100")!], listeners: [Listener(name: "web", port: 8080)],
        routes: [Route(path: "/", upstream: "app")],
        upstreams: [
            Upstream(
                name: "app",
                backends: [
                    Backend(address: SocketAddress("10.0.0.1:80")!),
                    Backend(address: SocketAddress("10.0.0.2:80")!, weight: 5),
                ])
        ])

    static func report(
        _ role: NodeRole, pid: Int32, applied: UInt64, heldAddresses: [IPAddress] = [], active: Int = 0
    ) -> NodeReport {
        NodeReport(
            pid: pid, version: "0.1.0", role: role, term: Term(3), commitIndex: LogIndex(17),
            appliedIndex: LogIndex(applied), heldAddresses: heldAddresses, fence: .guard,
            engine: .epoll, noticeKey: ReleaseNoticeSigningKey(first: 1, second: 2),
            activeRequests: active == 0 ? [:] : [FakeNode.backend: active])
    }

    private static let problemsStartedAt = WallTime.now()

    /// Gives the sample's problems the same start time, and so the same order, in every test.
    private static func problemStartTimes(at now: Instant) -> ProblemStartTimeTracker {
        let tracker = ProblemStartTimeTracker()
        let problems = ["node gw3", "backends of app"].map {
            ClusterProblem($0, .degraded, summary: "", effect: "", since: problemsStartedAt)
        }
        _ = tracker.backdate(problems, at: now)
        return tracker
    }

    static func sources() -> ClusterStatusInputs {
        let now = Instant.zero + .seconds(100)
        var state = ClusterState()
        let timestamp = WallTime(millisecondsSince1970: 0)
        _ = state.apply(
            .applyConfiguration(
                ConfigurationChange(
                    source: "{}", configuration: configuration, expectedRevision: nil, author: "test", at: timestamp)))
        let second = BackendKey(upstream: "app", address: SocketAddress("10.0.0.2:80")!)
        for node in UInt64(1)...2 {
            let change = HealthReportChange.Change(second, HealthVerdict(.down, reason: "connect refused"))
            _ = state.apply(.reportHealth(HealthReportChange(node: NodeID(node), changes: [change], at: timestamp)))
        }
        let peers = (UInt64(1)...3).map { id in
            NodeConfiguration.Peer(
                id: NodeID(id), name: "gw\(id)", raft: HostPort(host: "127.0.0.1", port: 8100 + UInt16(id)),
                admin: .tcp(HostPort(host: "127.0.0.1", port: 8090 + UInt16(id))))
        }
        let voters = Membership(voters: peers.map(\.id))
        let node = NodeConfiguration(
            cluster: "demo", node: .init(id: NodeID(2), name: "gw2"), dataDirectory: "data",
            admin: .tcp(HostPort(host: "127.0.0.1", port: 8092)), peers: peers)
        let directory = MemberDirectory(node: node, state: state, membership: voters, committed: voters)
        var sources = ClusterStatusInputs(
            cluster: "demo", now: now, node: NodeID(2), directory: directory, leader: NodeID(1), hasQuorum: true,
            isStale: false,
            localReport: report(.follower, pid: 102, applied: 15, active: 2),
            lastReports: [
                NodeID(1): .init(
                    report: report(
                        .leader, pid: 101, applied: 17, heldAddresses: configuration.virtualAddresses, active: 3),
                    at: now - .milliseconds(100)),
                NodeID(3): .init(report: report(.follower, pid: 103, applied: 9), at: now - .seconds(2)),
            ],
            connected: [NodeID(1), NodeID(3)], state: state, configuration: configuration, localBackends: [:])
        sources.problemStartTimes = problemStartTimes(at: now)
        return sources
    }

    static var view: EventStreamClusterSnapshot {
        let live = sources().liveDocument(at: WallTime(millisecondsSince1970: 0))
        return EventStreamClusterSnapshot(
            node: NodeDocument(
                id: 2, name: "gw2", cluster: "demo", pid: 1, version: "0.1.0", startedAt: "2026-11-22T13:07:05.123Z"),
            status: sources().document(), live: live, history: [live.point], journal: sources().state.journal)
    }

    static var upstreamStats: UpstreamStats {
        var upstreamStats = UpstreamStats()
        upstreamStats.responses[1] = 3
        upstreamStats.durations.record(.microseconds(100))
        upstreamStats.durations.record(.milliseconds(3))
        upstreamStats.durations.record(.seconds(100))
        return upstreamStats
    }

    static func metrics() -> NodeMetrics {
        NodeMetrics(
            name: "gw\"2", version: "0.1.0", status: sources(), raft: nil, proxy: ProxyStatistics(),
            upstreams: [("app", upstreamStats)],
            backends: [
                FakeNode.backend: .init(requests: 7, failures: 2, activeRequests: 1, isAvoided: true)
            ],
            fsyncDurations: LatencyHistogram(), heartbeatRoundTrips: [NodeID(1): LatencyHistogram()],
            process: ProcessUsage(
                cpuTime: .milliseconds(1500), residentBytes: 4096, openDescriptors: 9, maximumDescriptors: 1024,
                startedAt: WallTime(millisecondsSince1970: 1500)))
    }
}
