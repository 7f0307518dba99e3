import Posix

/// A result from the disk threads or the resolver. These events are never dropped, because each one completes a request
/// of the loop.
private enum HelperEvent: Sendable {
    case disk(DiskThread<FileSystem>.Completion)
    case resolved(PeerNameResolver.Answer)
}

/// The event loop of the consensus thread. It feeds events to the Raft core and the host, and sends their output.
/// Nothing in it blocks.
///
/// One turn handles, in order: requests and disk completions, control lanes, bulk lanes, timers, the core's `Ready`,
/// sending, the host's turn and unauthenticated connections. Between turns, `HeartbeatLoop` handles heartbeats.
///
/// The clock is read again after requests and messages have been received, so that no read is served under a lease that
/// expired before the read was requested.
final class ConsensusLoop<Host: ConsensusHost> {
    private enum Token {
        static var requests: UInt64 { 1 }
        static var arrivals: UInt64 { 2 }
        static var firstOfTransport: UInt64 { 16 }
    }

    private static var gracefulStopTime: Nanoseconds { .seconds(1) }
    /// The mailbox capacity, which exceeds the number of results that the disk threads and the resolver can have
    /// outstanding.
    private static var arrivalCapacity: Int { 1 << 17 }

    let options: RaftNodeOptions
    let host: Host
    let pacemaker: HeartbeatLoop
    let transport: PeerTransport
    let disk: DiskThread<FileSystem>
    var proposals: PendingProposals<Host.Outcome>
    var reads: PendingReads
    var writes: OutstandingWrites
    var snapshots: SnapshotSchedule
    var complaints = ConsensusProblemMonitor()
    /// Becomes false at the first entry that cannot be decoded, after which nothing more is applied.
    var mayApply = true
    var isMeasuring = false
    var now: Instant
    private let lock: DirectoryLock
    private let requests: Mailbox<RaftNode<Host>.Request>
    private let arrivals: Mailbox<HelperEvent>
    private let resolver: PeerNameResolver
    let publish: (RaftStatus) -> Void
    let times: RaftLatencyStats
    var leadershipLog = LeaderChangeLogger()
    /// The deadline for stopping, or nil unless the node is stopping. The loop exits earlier as soon as the node is not
    /// the leader.
    private var endsAt: Instant?
    private var failure: RaftNodeError?
    /// Whether a new process is taking over this node. The loop then exits as soon as no work is in progress.
    private(set) var isBeingSuspended = false
    /// The state from which the node's next process resumes. It is set when the loop has been suspended.
    private(set) var continuation: RaftResumeState?

    init(
        _ resources: consuming RaftNodeResources, host: Host, requests: Mailbox<RaftNode<Host>.Request>,
        times: RaftLatencyStats, publish: @escaping (RaftStatus) -> Void
    ) throws(RaftNodeError) {
        let options = resources.options
        let recovered = resources.recovered
        let identity = resources.storage.identity
        if let snapshot = recovered.snapshot {
            do throws(SnapshotRestoreError) { try host.restore(snapshot.state, through: snapshot.index) } catch {
                throw .restore(error)
            }
        }
        let boot = UInt64.random(in: 1...UInt64.max)
        now = Instant.now()
        let raft = Raft(
            RaftSettings(id: options.id, timing: options.timing, limits: options.limits, seed: boot),
            recovered: RecoveredState(
                hardState: recovered.hardState, snapshot: recovered.snapshot, entries: recovered.entries,
                commit: recovered.commit, foundingMembership: options.founding),
            continuing: options.passed?.continuation, at: now)
        if raft.isCommitUnknown { host.presumeCommitted(raft.unappliedEntries) }
        do throws(SystemError) {
            let arrivals = try Mailbox<HelperEvent>(capacity: Self.arrivalCapacity)
            let resolver = try PeerNameResolver(lookUp: options.lookUp) { arrivals.post(.resolved($0)) }
            let poller = try SharedPoller()
            disk = try DiskThread(resources.storage, syncTimes: times.syncs) { arrivals.post(.disk($0)) }
            transport = try PeerTransport(
                local: .init(
                    cluster: QualifiedClusterName(name: options.cluster, life: Self.life(of: recovered, options)),
                    id: options.id, incarnation: identity.incarnation, starts: resources.starts),
                certificate: resources.certificate, listener: resources.listener, registry: recovered.peers,
                memory: resources.memory, poller: poller,
                firstToken: Token.firstOfTransport, resolve: { resolver.resolve($0) })
            pacemaker = try HeartbeatLoop(raft, transport, poller, times) { host.extended($0) }
            try poller.add(requests.descriptor, .read, token: Token.requests)
            try poller.add(arrivals.descriptor, .read, token: Token.arrivals)
            self.arrivals = arrivals
            self.resolver = resolver
        } catch { throw .system(error) }
        lock = resources.lock
        self.options = options
        self.host = host
        self.requests = requests
        self.publish = publish
        self.times = times
        proposals = PendingProposals(node: options.id, boot: boot)
        reads = PendingReads(boot: boot)
        writes = OutstandingWrites(limit: options.timing.diskStall)
        snapshots = SnapshotSchedule(options.snapshot)
        transport.connect(to: options.peers)
    }

    private static func life(
        of recovered: NodeStorage<FileSystem>.Recovered, _ options: RaftNodeOptions
    ) -> QualifiedClusterName.IncarnationState {
        if let incarnation = recovered.peers.cluster { return .later(incarnation) }
        let hasNothing =
            recovered.hardState == HardState() && recovered.snapshot == nil && recovered.entries.isEmpty
        return options.founding.voters.isEmpty && hasNothing ? .unknown : .founding
    }

    /// Runs until the node is stopped or fails, and returns the error in the latter case.
    func run() -> RaftNodeError? {
        ThreadPriority.raiseConsensus()
        do throws(SystemError) {
            try disk.start()
            while !isOver { try turn(pacemaker.wait()) }
        } catch {
            fail(.system(error))
        }
        shutDown()
        return failure
    }

    private func turn(_ events: [HeartbeatLoop.Event]) {
        now = Instant.now()
        for event in events {
            switch event.token {
            case Token.requests:
                let drained = requests.drain()
                now = Instant.now()
                for request in drained { take(request) }
            case Token.arrivals:
                for arrival in arrivals.drain() { take(arrival) }
            default: break
            }
        }
        handle(events, .control)
        takeTransportEvents()
        handle(events, .bulk)
        transport.tick(at: now)
        takeTransportEvents()
        watchTime()
        carryOutAll()
        transport.flush(at: now)
        letHostAct()
        transport.receiveStrangers(events, at: .now())
        hasMore = hasMore || transport.hasEvents
        transport.lastEntry = raft.last.index
        pacemaker.endTurn(
            at: now,
            next: min(
                transport.nextDeadline, proposals.nextDeadline, reads.nextDeadline, writes.nextDeadline,
                complaints.nextLook, endsAt ?? .distantFuture))
    }

    private func handle(_ events: [HeartbeatLoop.Event], _ order: PeerTransport.Priority) {
        for event in events
        where event.token >= Token.firstOfTransport && transport.order(of: event.token) == order {
            transport.handle(token: event.token, readiness: event.readiness, at: now)
        }
    }

    var raft: Raft {
        _read { yield pacemaker.raft }
        _modify { yield &pacemaker.raft }
    }

    /// Whether the core has work left over that did not fit into the last turn.
    var hasMore: Bool {
        get { pacemaker.hasMore }
        set { pacemaker.hasMore = newValue }
    }

    private var isOver: Bool {
        if isBeingSuspended && !hasFailed { return !hasMore && !snapshots.isUnderWay }
        guard let endsAt else { return false }
        return endsAt <= now || raft.role != .leader
    }

    /// Stops the node after a fatal error. A leader first steps down and notifies its peers if it can.
    func fail(_ error: RaftNodeError) {
        guard failure == nil else { return }
        Log.error("raft: stopping this node: \(error)", [.event("node-failed"), .error("\(error)")])
        failure = error
        endsAt = now + options.timing.electionMinimum
        raft.stepDown(at: now)
    }

    var hasFailed: Bool { failure != nil }

    private func shutDown() {
        if isBeingSuspended && !hasFailed { return suspend() }
        if let lease = raft.status.lease { host.surrendered(lease: lease.term) }
        proposals.failAll(.stopping)
        reads.failAll(.stopping)
        submit(.memory(transport.memory))
        disk.stop()
        resolver.stop()
    }

    /// Stops the loop for a new process to take over, leaving the disk state and the host's lease intact.
    private func suspend() {
        proposals.failAll(.stopping)
        reads.failAll(.stopping)
        disk.stop()
        resolver.stop()
        for arrival in arrivals.drain() { take(arrival) }
        if !hasFailed { continuation = raft.continuation }
    }

    private func stop(graceful: Bool) {
        endsAt = graceful ? now + Self.gracefulStopTime : now
        guard graceful else { return }
        do throws(LeadershipTransferError) { try raft.transferLeadership(to: nil, at: now) } catch { raft.stepDown(at: now) }
    }

    private func take(_ request: RaftNode<Host>.Request) {
        switch request {
        case .propose(let command, let deadline, let completion):
            guard let id = proposals.add(command, deadline: deadline, completion) else {
                return completion(.failure(.overloaded))
            }
            raft.propose(id, command, at: now)
        case .read(let deadline, let completion):
            guard let id = reads.add(deadline: deadline, again: readAgainAt, completion) else {
                return completion(.failure(.overloaded))
            }
            raft.read(id, at: now)
        case .perform(let body): body(host)
        case .inspect(let body): body(host, raft.status, raft.unappliedEntries)
        case .publish(let info): transport.publish(info: info)
        case .note(let note, let peer): transport.send(note: note, to: peer)
        case .connect(let peers, let removed): transport.connect(to: peers, removed: removed)
        case .leaseWithdrawn(let term): raft.leaseWithdrawn(term, at: now)
        case .leaderReleased(let node, let term, let processGone):
            raft.leaderReleased(term, by: node, processGone: processGone, at: now)
        case .borrowerGone(let node, let boot): raft.borrowerGone(node, boot: boot, at: now)
        case .stepDown: raft.stepDown(at: now)
        case .spare(let nodes): raft.spare(nodes)
        case .prepareToPause: raft.prepareToPause(at: now)
        case .suspend: isBeingSuspended = true
        case .transfer(let target, let completion):
            do throws(LeadershipTransferError) {
                try raft.transferLeadership(to: target, at: now)
                completion(nil)
            } catch { completion(error) }
        case .change(let change, let completion):
            do throws(MembershipChangeError) {
                try raft.changeMembership(change, at: now)
                completion(nil)
            } catch { completion(error) }
        case .stop(let graceful): stop(graceful: graceful)
        }
    }

    private func take(_ arrival: HelperEvent) {
        switch arrival {
        case .resolved(let answer): transport.resolved(answer, at: now)
        case .disk(.written(let ticket)):
            writes.finished(through: ticket)
            raft.persisted(ticket, at: now)
            proposals.recorded(through: raft.recordedCommit)
        case .disk(.room(let room)):
            isMeasuring = false
            complaints.note(room)
            raft.room = room.log == .max ? .max : room.log - writes.bytes
        case .disk(.snapshotPostponed): snapshots.postponed(at: now)
        case .disk(.snapshotUnreadable(let fault)):
            snapshots.postponed(at: now)
            complaints.unreadableState = fault
        case .disk(.snapshotSaved(let snapshot)):
            snapshots.saved()
            complaints.unreadableState = nil
            raft.snapshotTaken(snapshot, at: now)
            submit(.forget(before: snapshot.index))
        case .disk(.failed(let error)): fail(.storage(error))
        }
    }

    private func takeTransportEvents() {
        let events = transport.takeEvents()
        if events.isEmpty { return }
        now = Instant.now()
        for event in events {
            switch event {
            case .message(.proposal(let proposal), let sender) where (try? Host.check(proposal.command)) == nil:
                // Once in the log, the command would stop every node that cannot decode it, including this one.
                Log.warning("raft: cannot read a change from node \(sender); ignoring it")
            case .message(let message, let sender):
                raft.step(message, from: sender, at: now)
                if case .heartbeatReply(let reply) = message, reply.term == raft.term {
                    times.note(reply.stamp, answeredBy: sender, at: now)
                }
            case .info(let info, let sender): host.received(info: info, from: sender, at: now)
            case .note(let note, let sender): host.received(note: note, from: sender)
            case .visitor(let descriptor, let word): host.received(visitor: descriptor, word)
            case .processGone(let node): raft.leaderProcessGone(node, at: now)
            case .removed: fail(.removed)
            case .met(let registry): submit(.peers(registry))
            case .learnt(let memory): submit(.memory(memory))
            }
        }
    }

    /// Runs everything that is due: the core's timers, retries of proposals and reads, and disk stall detection.
    private func watchTime() {
        if raft.nextDeadline <= now { raft.tick(at: now) }
        for due in proposals.takeDue(at: now) { raft.propose(due.id, due.command, at: now) }
        for id in reads.takeDue(at: now, again: readAgainAt) { raft.read(id, at: now) }
        if let waited = writes.noticeStall(at: now) {
            Log.warning(
                "raft: a disk write has taken \(waited) so far; this node is stepping down",
                [.event("disk-stalled")])
            raft.stepDown(at: now)
        }
    }

    /// The time by which the reply to a read that is sent now is considered lost.
    private var readAgainAt: Instant { now + options.timing.electionMaximum }
}
