import Admin
import Model
import Posix
import Raft
import State
import Synchronization
import VirtualIP

/// Implements the operations that the admin API performs on this node. All methods may be called from any thread.
///
/// This file has the reads and proposals on which the operations in the extensions are built.
struct NodeAdminServices: AdminServices {
    private static let writeTimeout = Nanoseconds.seconds(5)
    private static let readTimeout = Nanoseconds.seconds(2)

    let context: NodeContext
    let reporter: NodeStatusReporter

    var node: NodeConfiguration { context.configuration }
    var view: SharedClusterStateView { context.view }
    var dataPlane: DataPlaneState { context.dataPlane }
    var raft: RaftNode<GatewayRaftApplication> { context.raft }

    func describeNode() -> NodeDocument { reporter.describeNode() }
    func metrics() -> NodeMetrics { reporter.metrics() }
    func live() -> EventStreamClusterSnapshot { reporter.live() }
    func upgrade(_ completion: @escaping AdminCompletion<UpgradeDocument>) {
        context.upgrades.requestUpgrade(completion)
    }

    func status(_ consistency: Consistency, _ completion: @escaping AdminCompletion<StatusDocument>) {
        reporter.status(consistency, completion)
    }

    func requests(_ query: RequestQuery, _ completion: @escaping AdminCompletion<RequestsDocument>) {
        context.requests.ask(query, completion)
    }

    func notReadyReason() -> String? {
        if node.isWitness { return "this node is a witness and serves no clients" }
        if context.problems.isStopping.load(ordering: .relaxed) { return "this node is stopping" }
        if dataPlane.configuration == nil { return "this node has no gateway configuration yet" }
        if view.current?.isStale == true { return "the cluster's latest changes are not in effect on this node" }
        return view.current?.state.drained.contains(node.node.id) == true ? "this node is drained" : closedPortReason()
    }

    private func closedPortReason() -> String? {
        guard let openCount: Int = dataPlane.withState({ $0.openListenerCount }) else {
            // During an upgrade, the old process accepts the clients until this one does.
            return context.isUpgrade ? nil : "this node has not opened its ports yet"
        }
        guard let closed: NodeImpairment = dataPlane.vitals.current.impairments[.closedPort] else {
            return nil
        }
        // A load balancer that dropped every node over one port would end the sites on all other ports too.
        return openCount > 0 && view.current?.allPeersLackAPort == true ? nil : "this node \(closed.summary)"
    }

    func readState(_ consistency: Consistency, _ completion: @escaping AdminCompletion<ClusterState>) {
        switch consistency {
        case .stale: completion(.success(view.current?.displayed.state ?? ClusterState()))
        case .linearizable:
            // Call the completion on the control thread, because it may process an entire configuration, which would
            // take too long on the consensus thread.
            read(.linearizable, { $0.state.cluster }) { result in context.complete(completion) { result } }
        }
    }

    /// Calls `body` on the control thread, with a state that has every change acknowledged so far.
    func withCurrentState<Value>(
        orFail completion: @escaping AdminCompletion<Value>, _ body: @escaping @Sendable (ClusterState) -> Void
    ) {
        readState(.linearizable) { result in
            switch result {
            case .success(let state): body(state)
            case .failure(let failure): completion(.failure(failure))
            }
        }
    }

    /// Runs `body` on the applied state, on the consensus thread. A linearizable read first waits for a read barrier.
    func read<Value>(
        _ consistency: Consistency, _ body: @escaping @Sendable (ReplicatedStateMachine) -> Value,
        _ completion: @escaping AdminCompletion<Value>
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
            raft.readBarrier(timeout: Self.readTimeout) { result in
                switch result {
                case .failure(let error): completion(.failure(AdminError(error)))
                case .success: readNow()
                }
            }
        }
    }

    func readKey(
        _ key: KeyValueKey, _ consistency: Consistency, _ completion: @escaping AdminCompletion<KeyValueRecord?>
    ) {
        read(consistency, { $0.state.keys.records[key] }, completion)
    }

    func listKeys(prefix: String, _ consistency: Consistency, _ completion: @escaping AdminCompletion<KeyValueListing>)
    {
        // The consensus thread only takes a copy of the key-value store. Listing the matching keys could delay a Raft
        // heartbeat, so that runs on the control thread.
        read(consistency, { $0.state.keys }) { result in
            context.complete(completion) { result.map { $0.listing(prefix: prefix) } }
        }
    }

    /// Creates a backup of the replicated state. The consensus thread copies the state, and the control thread encodes
    /// it.
    func snapshot(_ consistency: Consistency, _ completion: @escaping AdminCompletion<SnapshotArchive>) {
        let finish = { @Sendable (log: ReplicatedStateMachine, extraEntries: [LogEntry]) in
            context.complete(completion) { archive(of: log, and: extraEntries) }
        }
        switch consistency {
        case .linearizable:
            read(.linearizable, { $0 }) { result in
                switch result {
                case .success(let log): finish(log, [])
                case .failure(let failure): completion(.failure(failure))
                }
            }
        case .stale:
            // Without a quorum, the node may not know which entries are committed. The backup then includes its entire
            // Raft log, as `force-new-cluster` does.
            let isQueued = raft.inspect { host, status, unapplied in
                finish(host.log, status.hasQuorum ? unapplied.filter { $0.index <= status.commit } : unapplied)
            }
            if !isQueued { completion(.failure(.overloaded)) }
        }
    }

    private func archive(of applied: ReplicatedStateMachine, and extraEntries: [LogEntry]) -> Result<
        SnapshotArchive, AdminError
    > {
        var log = applied
        do throws(BinaryDecodingError) {
            try log.apply(extraEntries)
            return .success(
                try SnapshotArchive(
                    of: log.state, through: log.index, term: view.current?.raft.term ?? .zero, cluster: node.cluster,
                    by: node.node.id, timing: node.timing, at: .now()))
        } catch {
            return .failure(.unavailable("cannot make a backup that could be restored: \(error.problem)"))
        }
    }

    func changeKey(_ change: KeyValueChange, _ completion: @escaping AdminCompletion<KeyValueRevision?>) {
        submit(.key(change)) { result in
            completion(result.failingIfRefused.map { if case .keyChanged(let revision) = $0 { revision } else { nil } })
        }
    }

    func waitUntilInForce(_ completion: @escaping @Sendable (_ laggingNodes: [String]) -> Void) {
        if !raft.perform({ context.confirmations.wait(for: $0.lastDurableChange, in: view.current, completion) }) {
            completion([node.node.name])
        }
    }

    func flush() { raft.flushProposals() }

    func conditional(_ command: ClusterStateCommand, on precondition: CommandPrecondition?) -> ClusterStateCommand {
        precondition.map { precondition in .conditional(command, on: precondition) } ?? command
    }

    /// Repeats `attempt`, and with it its checks, while other changes come between those checks and its command.
    func retryingConflicts(
        attemptsLeft: Int = AdminLimits.maxAttempts, _ completion: @escaping AdminCompletion<Void>,
        _ attempt: @escaping @Sendable (@escaping AdminCompletion<Void>) -> Void
    ) {
        attempt { result in
            guard case .failure(.refused(.concurrentChange)) = result, attemptsLeft > 1 else {
                return completion(result)
            }
            withCurrentState(orFail: completion) { _ in
                retryingConflicts(attemptsLeft: attemptsLeft - 1, completion, attempt)
            }
        }
    }

    /// Proposes a command whose only result is whether it was refused.
    func commit(_ command: ClusterStateCommand, _ completion: @escaping AdminCompletion<Void>) {
        propose(command) { completion($0.failingIfRefused.map { _ in }) }
    }

    func propose(_ command: ClusterStateCommand, _ completion: @escaping AdminCompletion<StateCommandOutcome>) {
        propose(command, needing: nil, by: node.node.name, completion)
    }

    /// Appends a change that the cluster's feature level can store.
    func submit(
        _ change: ReplicatedState.Change, _ completion: @escaping AdminCompletion<StateCommandOutcome>
    ) {
        // Writes to the key-value store are batched until the admin thread ends its event loop iteration. Other changes
        // can come from any thread, so they are flushed to Raft immediately.
        let isLast =
            switch change {
            case .key: false
            case .cluster: true
            }
        raft.propose(change.encoded(), timeout: Self.writeTimeout, isLast: isLast) { result in
            completion(result.mapError { AdminError($0) })
        }
    }
}

extension Result<StateCommandOutcome, AdminError> {
    var failingIfRefused: Self {
        if case .success(.refused(let refusal)) = self { .failure(.refused(refusal)) } else { self }
    }
}

extension AdminError {
    static let abandoned = AdminError.unavailable("the client stopped waiting, so nothing was changed")
    static let overloaded = AdminError.unavailable("this node is overloaded, try again")

    init(_ error: ProposalError) {
        switch error {
        case .noLeader:
            self = .unavailable(
                "no leader, so nothing was changed; if `gwnode status` shows no quorum, start the missing nodes, or give "
                    + "them up with `gwnode force-new-cluster`")
        case .overloaded:
            self = .unavailable(
                "the leader is overloaded or cannot write to its disk; nothing was changed: see `gwnode status`, try again"
            )
        case .diskFull:
            self = .unavailable("the leader's disk is full; nothing was changed: free some space and try again")
        case .storageFailed:
            self = .unavailable("the leader cannot write to its disk; nothing was changed: see `gwnode status`")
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

extension ClusterStateView {
    /// Whether the cluster has other gateways, and none of those that take clients has all of its ports open.
    fileprivate var allPeersLackAPort: Bool {
        let gateways: [NodeID: ClusterStatusInputs.LastReport] = lastReports.filter { id, last in
            id != raft.id && !last.vitals.isWitness
        }
        return !gateways.isEmpty
            && gateways.allSatisfy { id, last in
                !connected.contains(id) || state.drained.contains(id)
                    || last.vitals.impairments.contains(.closedPort)
            }
    }
}
