import Admin
import Glibc
import Model
import Posix
import Proxy
import Raft
import State

/// Implements the operations that the admin API performs on this node. All methods may be called from any thread.
struct NodeAdminServices: Sendable {
    private static let writeTimeout = Nanoseconds.seconds(5)
    private static let readTimeout = Nanoseconds.seconds(2)

    let node: NodeConfiguration
    let view: SharedClusterStateView
    let dataPlane: DataPlaneState
    let liveStats: LiveTrafficStatsStore
    let traffic: TrafficMonitor
    let raft: RaftNode<GatewayRaftApplication>
    /// Runs a closure on the control thread. Returns false if that thread's mailbox is full.
    let control: @Sendable (@escaping @Sendable () -> Void) -> Bool
    /// Returns the workers' aggregated statistics.
    let statistics: @Sendable () -> ProxyStatistics
    let renewals: SharedRegistrationRenewals
    let upgrades: UpgradeTrigger
    let limiter: RateLimiter
    let requests: RequestQueryController
    let startedAt = WallTime.now()
    let pendingTokenChanges = PendingTokenChanges()
    /// The time at which this node first saw each of the current problems.
    let problemStartTimes = ProblemStartTimeTracker()
    private let gatewayFile: UnappliedConfigEditDetector?

    init(
        _ node: NodeConfiguration, view: SharedClusterStateView, dataPlane: DataPlaneState,
        liveStats: LiveTrafficStatsStore, traffic: TrafficMonitor,
        raft: RaftNode<GatewayRaftApplication>,
        control: @escaping @Sendable (@escaping @Sendable () -> Void) -> Bool,
        statistics: @escaping @Sendable () -> ProxyStatistics, renewals: SharedRegistrationRenewals,
        upgrades: UpgradeTrigger,
        limiter: RateLimiter, requests: RequestQueryController
    ) {
        self.node = node
        self.view = view
        self.dataPlane = dataPlane
        self.liveStats = liveStats
        self.traffic = traffic
        self.raft = raft
        self.control = control
        self.statistics = statistics
        self.renewals = renewals
        self.upgrades = upgrades
        self.limiter = limiter
        self.requests = requests
        gatewayFile = UnappliedConfigEditDetector(path: node.gatewayFile)
    }

    /// Checks whether the gateway file on disk has edits that were never applied. Call about once per second on the
    /// control thread.
    func compareGatewayFile() {
        guard let gatewayFile, let view = view.current, view.raft.hasQuorum, let record = view.state.configuration
        else {
            return
        }
        gatewayFile.compare(with: record, dataPlane.reportExtension)
    }

    var adminServices: AdminServices {
        AdminServices(
            status: status, node: describe, access: accessServices, notReadyReason: notReadyReason, metrics: metrics,
            live: live,
            readState: readState,
            validate: { problems(in: $0) }, servedFiles: { dataPlane.files },
            explain: ExplanationDocument.explainer { dataPlane.withState { $0.consumers } },
            apply: apply, setMode: setMode, selectBackend: { changeBackend(.selectBackend($0), $1) },
            changeMember: changeMember, trust: trustServices, transferLeadership: moveLeadership,
            upgrade: upgrades.requestUpgrade,
            orderAddresses: orderAddresses, keys: keyServices,
            registrations: registrationServices, changeConsumer: changeConsumer, signOut: signOut,
            importConsumers: importConsumers,
            purgeCache: purgeCache,
            snapshot: snapshot, secrets: secretServices, requests: requests.ask, flush: raft.flushProposals)
    }

    func describe() -> NodeDocument {
        NodeDocument(
            id: node.node.id.number, name: node.node.name, cluster: node.cluster, pid: getpid(),
            version: gwnodeVersion, startedAt: startedAt.description)
    }

    private func notReadyReason() -> String? {
        if node.isWitness { return "this node is a witness and serves no clients" }
        if dataPlane.configuration == nil { return "this node has no gateway configuration yet" }
        if view.current?.isStale == true { return "the cluster's latest changes are not in effect on this node" }
        return view.current?.state.drained.contains(node.node.id) == true ? "this node is drained" : nil
    }

    func readState(
        _ consistency: AdminServices.Consistency, _ completion: @escaping AdminServices.Completion<ClusterState>
    ) {
        switch consistency {
        case .stale: completion(.success(view.current?.displayed.state ?? ClusterState()))
        case .linearizable:
            // Call the completion on the control thread, because it may process an entire configuration, which would
            // take too long on the consensus thread.
            read(.linearizable, { $0.state.cluster }) { result in
                if !control({ completion(result) }) {
                    completion(.failure(.overloaded))
                }
            }
        }
    }

    /// Runs `body` on the applied state, on the consensus thread. A linearizable read first waits for a read barrier.
    func read<Value>(
        _ consistency: AdminServices.Consistency, _ body: @escaping @Sendable (ReplicatedStateMachine) -> Value,
        _ completion: @escaping AdminServices.Completion<Value>
    ) {
        let readNow = { @Sendable in
            let isQueued = raft.perform { host in
                completion(.success(body(consistency == .stale ? host.presumedState ?? host.log : host.log)))
            }
            if !isQueued { completion(.failure(AdminError(LinearizableReadError.overloaded))) }
        }
        switch consistency {
        case .stale: readNow()
        case .linearizable:
            raft.readBarrier(timeout: NodeAdminServices.readTimeout) { result in
                switch result {
                case .failure(let error): completion(.failure(AdminError(error)))
                case .success: readNow()
                }
            }
        }
    }

    private func setMode(
        _ backend: BackendKey, _ mode: BackendAdminMode, _ author: String,
        _ completion: @escaping AdminServices.Completion<Void>
    ) {
        // Older nodes could not read the command, and the cluster cannot have such a backend yet.
        guard backend.address.requiredLevel <= view.current?.state.level ?? .released else {
            return completion(.failure(.refused(.unknownBackend(backend))))
        }
        changeBackend(
            .setBackendMode(BackendModeChange(backend: backend, mode: mode, author: author, at: .now())), completion)
    }

    private func changeBackend(_ command: ClusterStateCommand, _ completion: @escaping AdminServices.Completion<Void>) {
        propose(command) { result in
            completion(
                result.flatMap { outcome in
                    switch outcome {
                    case .applied, .unchanged: .success(())
                    case .refused(let refusal): .failure(.refused(refusal))
                    case .configured, .keyChanged: preconditionFailure("unexpected outcome of a change to a backend")
                    }
                })
        }
    }

    func propose(_ command: ClusterStateCommand, _ completion: @escaping AdminServices.Completion<StateCommandOutcome>)
    {
        propose(.cluster(command), completion)
    }

    func propose(
        _ change: ReplicatedState.Change, _ completion: @escaping AdminServices.Completion<StateCommandOutcome>
    ) {
        // Writes to the key-value store are batched until the admin thread ends its event loop iteration. Other changes
        // can come from any thread, so they are flushed to Raft immediately.
        let isLast =
            switch change {
            case .key: false
            case .cluster: true
            }
        raft.propose(change.encoded(), timeout: NodeAdminServices.writeTimeout, isLast: isLast) { result in
            completion(result.mapError { AdminError($0) })
        }
    }
}

extension AdminError {
    static let overloaded = AdminError.unavailable("this node is overloaded, try again")

    init(_ error: ProposalError) {
        switch error {
        case .noLeader:
            self = .unavailable(
                "no leader, so nothing was changed; is there a quorum? see `gwnode status`")
        case .overloaded:
            self = .unavailable(
                "the leader is overloaded; nothing was changed: see `gwnode status`, try again")
        case .diskFull:
            self = .unavailable("the leader's disk is full; nothing was changed: free some space and try again")
        case .beyondLimit(let limitError): self = .refused(.beyondLimit(limitError))
        case .timedOut, .unknownOutcome, .stopping: self = .timedOut
        }
    }

    init(_ error: LinearizableReadError) {
        switch error {
        case .noLeader, .timedOut: self = .unavailable("no quorum; use `--stale` to read this node's local state")
        case .overloaded: self = .unavailable("too many pending reads, try again")
        case .stopping: self = .unavailable("this node is stopping; try another one")
        }
    }
}
