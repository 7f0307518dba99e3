import Posix
import Proxy
import Raft
import State
import Synchronization

/// Runs this node's `RateLimitCoordinator` on a dedicated thread, so that rate limiting never delays a Raft heartbeat.
final class RateLimitController: Sendable {
    private static let mailboxCapacity = 1 << 16

    let limiter: RateLimiter
    private let events: Mailbox<RateLimiter.Event>
    private let checkpoints: RateLimitCheckpointFile
    private let thread = Lock<Posix.Thread?>(nil)
    /// The role and connectivity that were last sent to the rate limit thread, kept so that only changes are sent. Only
    /// the control thread uses it.
    private let lastClusterState = Lock<RateLimitCoordinator.ClusterSnapshot?>(nil)

    init(dataDirectory: String) throws(SystemError) {
        events = try Mailbox(capacity: Self.mailboxCapacity)
        limiter = RateLimiter(events: events)
        checkpoints = try RateLimitCheckpointFile(dataDirectory: dataDirectory, limiter)
    }

    /// Starts the rate limit thread, which exchanges request counts with other nodes and admits or rejects the requests
    /// that wait for its decision.
    func start(
        _ workers: WorkerPool, send: @escaping @Sendable (_ message: [UInt8], _ node: NodeID) -> Void
    ) throws(SystemError) {
        try checkpoints.start()
        let started = try Posix.Thread(name: "limits", stackBytes: 512 << 10) { [self] in run(workers, send) }
        thread.withLock { $0 = started }
    }

    /// Passes changes of Raft role and connectivity to the rate limit thread. Call on the control thread after every
    /// cluster event.
    func update(_ view: ClusterStateView?) {
        guard let view else { return }
        let current = RateLimitCoordinator.ClusterSnapshot(view)
        let hasChanged = lastClusterState.withLock { lastClusterState in
            defer { lastClusterState = current }
            return lastClusterState != current
        }
        if hasChanged { events.post(.clusterChanged(current)) }
    }

    /// Queues a rate limit message from another node. Called on the consensus thread.
    func enqueue(_ message: [UInt8], from node: NodeID) { events.post(.message(message, node)) }

    /// Sends the unreported request counts to the other nodes and stops the rate limit thread. Later requests are
    /// admitted or rejected from local state alone.
    func stop() {
        events.post(blocking: .stop)
        thread.withLock { $0.take() }?.join()
        checkpoints.stop(waitingFor: FileDeadline.limit)
    }

    private func run(_ workers: WorkerPool, _ send: (_ message: [UInt8], _ node: NodeID) -> Void) {
        var agent = RateLimitCoordinator(limiter)
        func perform(_ outputs: [RateLimitCoordinator.Output]) {
            for output in outputs {
                switch output {
                case .send(let message, let node): send(message.encoded(), node)
                case .decided(let request, let decision): workers.resume(request, decision)
                }
            }
        }
        while true {
            events.wait(until: agent.nextDeadline)
            let now = Instant.now()
            for event in events.drain() {
                switch event {
                case .check(let limitRequest): agent.check(limitRequest, at: now)
                case .usageChanged: agent.scheduleSync(at: now)
                case .quotaReset(let state): agent.announce(state, at: now)
                case .clusterChanged(let lastClusterState): agent.update(lastClusterState, at: now)
                case .message(let bytes, let node):
                    do throws(BinaryDecodingError) {
                        agent.handle(try RateLimitSyncMessage(decoding: bytes), from: node, at: now)
                    } catch {
                        Log.debug("limits: cannot decode a message from node \(node): \(error)")
                    }
                case .stop:
                    limiter.shutDown()
                    perform(agent.shutDown(at: now))
                    // Admit or reject the requests that were queued while the rate limit thread was stopping, so that
                    // none waits forever.
                    for case .check(let limitRequest) in events.drain() { agent.check(limitRequest, at: now) }
                    return perform(agent.advance(at: now))
                }
            }
            perform(agent.advance(at: now))
        }
    }
}

extension RateLimitCoordinator.ClusterSnapshot {
    fileprivate init(_ view: ClusterStateView) {
        let raft = view.raft
        let role: Role =
            if raft.role == .leader, raft.hasQuorum {
                .owner
            } else if raft.hasQuorum, let leader = raft.leader, view.connected.contains(leader) {
                .borrower(of: leader)
            } else {
                .leaderless
            }
        // A lone holder serves all clients, so it keeps no share for the voters that it cannot reach.
        // With anycast, learners have as many clients as voters, so the limits are divided among all members.
        let sharers = view.isAnycast ? raft.membership.allMembers.count : raft.membership.voters.count
        let voters = raft.holdsAlone && role == .leaderless ? 1 : sharers
        self.init(
            role: role, voters: voters, connectedPeers: view.connected,
            openedConnections: view.openedConnections)
    }
}
