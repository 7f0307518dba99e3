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
final class FakeNode: Sendable {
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
                    command = try ConfigurationProposal(upload, reusing: served).command(at: change.at).command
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
    let notReadyReason = Lock<String?>(nil)
    /// The cluster view that event stream subscribers receive.
    let view = Lock(Sample.view)
    /// Set this to an empty array to defer the completions of `apply` until `runDeferredCompletions` is called.
    let deferredCompletions = Lock<[@Sendable () -> Void]?>(nil)

    static let backend = BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!)

    func runDeferredCompletions() {
        let completions = deferredCompletions.withLock { completions in
            defer { completions = nil }
            return completions ?? []
        }
        for completion in completions { completion() }
    }

    private static let sealingKey = SealingKey.random()

    private var secrets: AdminServices.SecretServices {
        .init(
            edit: { edit, author, completion in
                let sealed = SealedSecret(keyID: Self.sealingKey.id, bytes: [])
                let change: SecretChange.Change =
                    switch edit {
                    case .setSecret(let name, _): .setSecret(name, sealed)
                    case .removeSecret(let name): .removeSecret(name)
                    case .setCertificate(let name, let bundle): .setCertificate(name, chain: bundle.chain, key: sealed)
                    case .removeCertificate(let name): .removeCertificate(name)
                    }
                let command = ClusterStateCommand.changeSecrets(SecretChange(change, author: author, at: .now()))
                guard case .refused(let refusal) = self.storage.withLock({ $0.state.apply(command) }) else {
                    return completion(.success(()))
                }
                completion(.failure(.refused(refusal)))
            },
            rotateKey: { _, completion in completion(.success(Self.sealingKey.id)) },
            export: { _, consistency, completion in self.services.snapshot(consistency, completion) })
    }

    var services: AdminServices {
        AdminServices(
            status: { consistency, completion in
                var sources = Sample.sources()
                sources.isStale = consistency == .stale
                completion(.success(sources.document()))
            },
            node: {
                NodeDocument(
                    id: 1, name: "gw1", cluster: "demo", pid: 4711, version: "0.1.0",
                    startedAt: "2026-11-22T13:07:05.123Z")
            },
            access: access,
            notReadyReason: { self.notReadyReason.withLock { $0 } },
            metrics: { Sample.metrics() },
            live: { self.view.withLock { $0 } },
            readState: { _, completion in completion(.success(self.storage.withLock { $0.state })) },
            validate: { $0.files.filter { $0.source.contains("bad") }.map { "\($0.displayName):1:1: x: bad; good" } },
            servedFiles: { nil }, explain: ExplanationDocument.explainer { .none },
            apply: { upload, completion in self.apply(upload, completion) },
            setMode: { key, mode, _, completion in
                guard key == Self.backend else { return completion(.failure(.refused(.unknownBackend(key)))) }
                self.storage.withLock { $0.modes[key] = mode }
                completion(.success(()))
            },
            selectBackend: { _, completion in completion(.success(())) },
            changeMember: { change, _, completion in
                self.storage.withLock { $0.memberRequests.append(change.request) }
                if change.request == .remove(NodeID(9)) {
                    return completion(.failure(.refused(.member(.notMember(NodeID(9))))))
                }
                completion(.success(()))
            },
            trust: trust,
            transferLeadership: { transfer, completion in
                self.storage.withLock { $0.transferTargets.append(transfer.target) }
                if transfer.target == NodeID(3) {
                    return completion(.failure(.refused(.member(.unreachable(NodeID(3))))))
                }
                completion(.success(()))
            },
            upgrade: { completion in completion(.failure(.upgrade("nothing is installed"))) },
            orderAddresses: { _, completion in completion(.failure(.notPossible("the cluster has a quorum"))) },
            keys: keys,
            registrations: registrations,
            changeConsumer: { change, completion in
                switch self.storage.withLock({ $0.state.apply(.changeConsumer(change)) }) {
                case .refused(let refusal): completion(.failure(.refused(refusal)))
                case .unchanged, .applied, .configured, .keyChanged: completion(.success(()))
                }
            },
            signOut: { change, completion in
                _ = self.storage.withLock { $0.state.apply(.signOut(change)) }
                completion(.success(()))
            },
            importConsumers: { change, completion in
                _ = self.storage.withLock { $0.state.apply(.importConsumers(change)) }
                completion(.success(()))
            },
            purgeCache: { change, completion in
                _ = self.storage.withLock { $0.state.apply(.purgeCache(change)) }
                completion(.success(()))
            },
            snapshot: { _, completion in
                let state = self.storage.withLock { storage in
                    var state = ReplicatedState()
                    (state.cluster, state.keys) = (storage.state, storage.keys)
                    return state
                }
                completion(
                    .success(
                        try! SnapshotArchive(
                            of: state, through: LogIndex(17), term: Term(3), cluster: "demo", by: NodeID(1),
                            at: WallTime(millisecondsSince1970: 0))))
            }, secrets: secrets,
            requests: { query, completion in
                self.storage.withLock { $0.requestQueries.append(query) }
                completion(.success(RequestGathering(query).document))
            },
            flush: {})
    }

    private var access: AdminServices.AccessServices {
        AdminServices.AccessServices(
            tokens: { self.storage.withLock { $0.state.adminTokens } }, isRemoved: { $0 == NodeID(9) },
            change: { change, completion in
                if case .refused(let refusal) = self.storage.withLock({ $0.state.apply(.changeAdminToken(change)) }) {
                    return completion(.failure(.refused(refusal)))
                }
                completion(.success(()))
            }, remoteAccess: { RemoteAccessDocument(addresses: [], authority: nil) })
    }

    private var trust: TrustServices {
        TrustServices(
            createToken: { uses, lifetime, _, completion in
                let token = JoinToken.random()
                let record = try! JoinTokenRecord(
                    token, sealedWith: .random(), uses: uses, lifetimeSeconds: lifetime, at: .now())
                completion(.success(NewJoinTokenDocument(token, record, address: "10.0.0.1:8101")))
            }, change: { _, completion in completion(.success(())) })
    }

    private var registrations: AdminServices.RegistrationServices {
        AdminServices.RegistrationServices(
            put: { key, registration, completion in
                let change = BackendRegistrationChange(
                    key: key, registration: registration, at: WallTime(millisecondsSince1970: 0))
                switch self.storage.withLock({ $0.state.apply(.register(change)) }) {
                case .refused(let refusal): completion(.failure(.refused(refusal)))
                case .unchanged: completion(.success(true))
                case .applied, .configured, .keyChanged: completion(.success(false))
                }
            },
            remove: { key, completion in
                let removal = BackendRegistrationRemoval(key: key, at: WallTime(millisecondsSince1970: 0))
                switch self.storage.withLock({ $0.state.apply(.deregister(removal)) }) {
                case .refused(let refusal): completion(.failure(.refused(refusal)))
                case .unchanged, .applied, .configured, .keyChanged: completion(.success(()))
                }
            })
    }

    private var keys: AdminServices.KeyValueServices {
        AdminServices.KeyValueServices(
            read: { key, _, completion in completion(.success(self.storage.withLock { $0.keys.records[key] })) },
            list: { prefix, _, completion in
                completion(.success(self.storage.withLock { $0.keys }.listing(prefix: prefix)))
            },
            change: { change, completion in
                switch self.storage.withLock({ $0.keys.apply(change) }) {
                case .keyChanged(let revision): completion(.success(revision))
                case .refused(let refusal): completion(.failure(.refused(refusal)))
                case .applied, .configured, .unchanged: completion(.success(nil))
                }
            })
    }

    private func apply(
        _ upload: ConfigurationUpload, _ completion: @escaping AdminServices.Completion<AppliedConfiguration>
    ) {
        let result = storage.withLock { storage -> Result<AppliedConfiguration, AdminError> in
            storage.lastUpload = upload
            if let file = upload.files.first(where: { $0.source.contains("bad") }) {
                return .failure(.invalid(["\(file.displayName):1:1: x: bad; good"]))
            }
            return storage.apply(upload)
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

    /// The tracker is shared so that repeated evaluations report the same start time for a problem.
    private static let problemStartTimes = ProblemStartTimeTracker()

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
        sources.problemStartTimes = problemStartTimes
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
