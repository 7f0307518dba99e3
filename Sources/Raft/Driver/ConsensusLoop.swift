import Posix

/// A result that a disk thread or the DNS resolver thread sends to the consensus loop. These events are never dropped,
/// because each one completes a request of the loop.
private enum DiskOrResolverEvent: Sendable {
    case disk(RaftDiskWriter<PosixFileSystem>.Completion)
    case resolved(PeerNameResolver.Resolution)
}

/// The event loop of the consensus thread. It feeds events to the Raft core and to the application on top of it (the
/// host), and sends their output. Nothing in it blocks.
///
/// One iteration (a turn) handles, in order: requests and disk completions, control connections, bulk connections,
/// timers, the core's `RaftReady`, sending, `RaftApplication.turn` and unauthenticated connections. Between turns,
/// `HeartbeatFastPathLoop` handles heartbeats.
///
/// The clock is read again after requests and messages have been received, so that no read is served under a lease that
/// expired before the read was requested.
final class ConsensusLoop<Host: RaftApplication> {
    private enum Token {
        static var requests: UInt64 { 1 }
        static var helperEvents: UInt64 { 2 }
        static var firstOfTransport: UInt64 { 16 }
    }

    private static var gracefulStopTimeout: Nanoseconds { .seconds(1) }
    /// The mailbox capacity, which exceeds the number of results that the disk threads and the resolver can have
    /// outstanding.
    private static var helperEventCapacity: Int { 1 << 17 }

    private let options: RaftNodeOptions
    let host: Host
    private let heartbeatLoop: HeartbeatFastPathLoop
    private let transport: PeerTransport
    private let storage: StorageDriver
    private var proposals: PendingProposals<Host.Outcome>
    private var reads: PendingLinearizableReads
    private var logStalls: LogStallDetector = LogStallDetector()
    private var savedPeerStarts: PeerStartHistoryFile
    private var problemMonitor = ConsensusProblemMonitor()
    /// Becomes false at the first entry that cannot be decoded, after which nothing more is applied.
    private var canApply = true
    /// The newest applied entry that is not empty.
    private var lastAppliedChange: LogIndex = .zero
    /// Whether this iteration has done nothing but pass on the application's own messages.
    private var hasOnlyPeerMessages = false
    private var now: Instant
    private let lock: DirectoryLock
    private let requests: Mailbox<RaftNode<Host>.Request>
    private let helperEvents: Mailbox<DiskOrResolverEvent>
    private let resolver: PeerNameResolver
    private let publish: (RaftStatus) -> Void
    private let latencies: RaftLatencyStats
    private var leaderChangeLogger = LeaderChangeLogger()
    /// The deadline for stopping, or nil unless the node is stopping. The loop exits earlier as soon as the node is not
    /// the leader.
    private var stopDeadline: Instant?
    private var failure: RaftNodeError?
    /// Whether a new process is taking over this node in an in-place upgrade. The consensus loop then exits as soon as
    /// no work is in progress.
    private(set) var isSuspending = false
    /// The Raft state from which the node's next process resumes after an in-place upgrade. It is set when the
    /// consensus loop has stopped for that upgrade.
    private(set) var resumeState: RaftResumeState?

    init(
        _ resources: consuming RaftNodeStartupResources, host: Host, requests: Mailbox<RaftNode<Host>.Request>,
        latencies: RaftLatencyStats, publish: @escaping (RaftStatus) -> Void
    ) throws(RaftNodeError) {
        let options = resources.options
        let recovered = resources.data.stored
        let (directory, starts) = (resources.data.directory, resources.data.starts)
        let storageFailure = resources.data.failure
        if let snapshot = recovered.snapshot {
            do throws(SnapshotRestoreError) { try host.restore(snapshot.state, through: snapshot.index) } catch {
                throw .restore(error)
            }
        }
        let boot = UInt64.random(in: 1...UInt64.max)
        now = Instant.now()
        var raft = Raft(
            RaftSettings(
                id: options.id, timing: options.timing, previousLeaseWaitTime: options.previousLeaseWaitTime,
                adaptsLease: options.adaptsLease, limits: options.limits, seed: boot,
                skippedTerms: options.inherited == nil ? .random(in: 0 ... .max) : 0),
            recovered: RecoveredRaftState(
                hardState: recovered.hardState, snapshot: recovered.snapshot, entries: recovered.entries,
                commit: recovered.commit, initialMembership: options.initialMembership,
                isDurable: storageFailure == nil,
                writerEndedBy: resources.lockedAt),
            resuming: options.inherited?.resumeState, at: now)
        raft.standing = DataStanding(options.standing, peerStarts: resources.peerStarts)
        savedPeerStarts = resources.peerStarts
        if raft.isCommitUnknown { host.assumeCommitted(raft.unappliedEntries) }
        do throws(SystemError) {
            let helperEvents = try Mailbox<DiskOrResolverEvent>(capacity: Self.helperEventCapacity)
            let resolver = try PeerNameResolver(lookUp: options.lookUp) { helperEvents.post(.resolved($0)) }
            let poller = try SharedPoller()
            let disk = try RaftDiskWriter(resources.data.storage, in: directory, syncTimes: latencies.syncs) {
                helperEvents.post(.disk($0))
            }
            storage = StorageDriver(disk, starts: starts, failure: storageFailure, options)
            transport = try PeerTransport(
                local: .init(
                    cluster: ClusterNameAndIncarnation(
                        name: options.cluster, incarnationState: Self.incarnationState(of: recovered, options)),
                    id: options.id, incarnation: directory.identity.incarnation, starts: starts,
                    timing: LeaseTiming(options.timing)),
                certificate: resources.certificate, policy: options.policy, listener: resources.listener,
                registry: recovered.peers,
                poller: poller,
                firstToken: Token.firstOfTransport, resolve: { resolver.resolve($0) })
            heartbeatLoop = try HeartbeatFastPathLoop(raft, transport, poller, latencies) { host.didExtendLease($0) }
            try poller.add(requests.descriptor, .read, token: Token.requests)
            try poller.add(helperEvents.descriptor, .read, token: Token.helperEvents)
            self.helperEvents = helperEvents
            self.resolver = resolver
        } catch { throw .system(error) }
        lock = resources.lock
        self.options = options
        self.host = host
        self.requests = requests
        self.publish = publish
        self.latencies = latencies
        proposals = PendingProposals(node: options.id, boot: boot)
        reads = PendingLinearizableReads(boot: boot)
        transport.delegate = heartbeatLoop
        transport.connect(to: options.peers)
    }

    private static func incarnationState(
        of recovered: NodeStorage<PosixFileSystem>.Recovered, _ options: RaftNodeOptions
    ) -> ClusterNameAndIncarnation.IncarnationState {
        if let incarnation = recovered.peers.cluster { return .later(incarnation) }
        let hasNoData =
            recovered.hardState == HardState() && recovered.snapshot == nil && recovered.entries.isEmpty
        return options.initialMembership.voters.isEmpty && hasNoData ? .unknown : .original
    }

    /// Runs until the node is stopped or fails, and returns the error in the latter case.
    func run() -> RaftNodeError? {
        ThreadPriority.raiseForConsensus()
        let watchdog = LoopWatchdog()
        defer { watchdog.stop() }
        do throws(SystemError) {
            try storage.start()
            while !shouldExit { try turn(heartbeatLoop.wait(watchdog)) }
        } catch {
            fail(.system(error))
        }
        shutDown()
        return failure
    }

    private func turn(_ events: [HeartbeatFastPathLoop.Event]) {
        now = Instant.now()
        hasOnlyPeerMessages = !hasPendingWork
        for event in events {
            switch event.token {
            case Token.requests:
                let drained = requests.drain()
                now = Instant.now()
                for request in drained { handle(request) }
            case Token.helperEvents:
                hasOnlyPeerMessages = false
                for helperEvent in helperEvents.drain() { handle(helperEvent) }
            default: break
            }
        }
        storage.detectStall(&raft, at: now)
        handle(events, .control)
        handleTransportEvents()
        handle(events, .bulk)
        transport.tick(at: now)
        handleTransportEvents()
        if raft.hasPendingOutput || now >= min(raft.nextDeadline, nextTimer) { hasOnlyPeerMessages = false }
        runTimers()
        processPendingWork()
        transport.flush(at: now)
        if !hasOnlyPeerMessages || !skipHostTurn() { runHostTurn() }
        transport.serveUnauthenticated(events, at: .now())
        hasPendingWork = hasPendingWork || transport.hasEvents
        heartbeatLoop.endTurn(at: now, next: min(transport.nextDeadline, nextTimer))
    }

    private var nextTimer: Instant {
        min(
            proposals.nextDeadline, reads.nextDeadline, storage.nextDeadline, problemMonitor.nextCheck,
            stopDeadline ?? .distantFuture)
    }

    private func handle(_ events: [HeartbeatFastPathLoop.Event], _ priority: PeerTransport.Priority) {
        for event in events
        where event.token >= Token.firstOfTransport && transport.priority(of: event.token) == priority {
            transport.handle(token: event.token, readiness: event.readiness, at: now)
        }
    }

    var raft: Raft {
        _read { yield heartbeatLoop.raft }
        _modify { yield &heartbeatLoop.raft }
    }

    /// Whether the Raft core has work left over that did not fit into the last iteration of the consensus loop.
    private var hasPendingWork: Bool {
        get { heartbeatLoop.hasPendingWork }
        set { heartbeatLoop.hasPendingWork = newValue }
    }

    private var shouldExit: Bool {
        if isSuspending && !hasFailed { return !hasPendingWork && !storage.snapshots.isInProgress }
        guard let stopDeadline else { return false }
        return stopDeadline <= now || raft.role != .leader
    }

    /// Stops the node after a fatal error. A leader first steps down and notifies its peers if it can.
    private func fail(_ error: RaftNodeError) {
        guard failure == nil else { return }
        Log.error("raft: stopping this node: \(error)", [.event("node-failed"), .error("\(error)")])
        failure = error
        stopDeadline = now + options.timing.minElectionTimeout
        raft.stepDown(at: now)
    }

    private var hasFailed: Bool { failure != nil }

    private func shutDown() {
        if isSuspending && !hasFailed { return suspend() }
        if let lease = raft.status.lease { host.didSurrender(lease: lease.term) }
        proposals.failAll(.stopping)
        reads.failAll(.stopping)
        submit(.peerStarts(raft.standing.peerStarts))
        storage.stop()
        resolver.stop()
    }

    /// Stops the consensus loop so that a new process can take over in an in-place upgrade, leaving the disk state and
    /// the leader lease intact.
    private func suspend() {
        proposals.failAll(.stopping)
        reads.failAll(.stopping)
        storage.stop()
        resolver.stop()
        for helperEvent in helperEvents.drain() { handle(helperEvent) }
        if !hasFailed { resumeState = raft.resumeState }
    }

    private func stop(graceful: Bool) {
        stopDeadline = graceful ? now + Self.gracefulStopTimeout : now
        guard graceful else { return }
        do throws(LeadershipTransferError) { try raft.transferLeadership(to: nil, at: now) } catch {
            raft.stepDown(at: now)
        }
    }

    private func handle(_ request: RaftNode<Host>.Request) {
        if case .peerMessage = request {} else { hasOnlyPeerMessages = false }
        switch request {
        case .propose(let command, let deadline, let completion):
            guard let id = proposals.add(command, deadline: deadline, completion) else {
                return completion(.failure(.overloaded))
            }
            logStalls.recordProposal(at: now)
            raft.propose(id, command, at: now)
        case .read(let deadline, let completion):
            guard let id = reads.add(deadline: deadline, retryAt: readRetryAt, completion) else {
                return completion(.failure(.overloaded))
            }
            raft.read(id, at: now)
        case .perform(let body): body(host)
        case .inspect(let body): body(host, raft.status, raft.unappliedEntries)
        case .publish(let info): transport.publish(info: info)
        case .peerMessage(let payload, let peer, let requiresTLS, nil):
            transport.send(peerMessage: payload, to: peer, requiresTLS: requiresTLS)
        case .peerMessage(let payload, let peer, let requiresTLS, let series?):
            transport.send(peerMessage: payload, to: peer, requiresTLS: requiresTLS, series: series)
        case .connect(let peers, let removed):
            transport.connect(to: peers, removed: removed)
            raft.forgetTimings(of: removed)
        case .secure(let update): transport.apply(update, at: now)
        case .didWithdrawLease(let term): raft.didWithdrawLease(term, at: now)
        case .leaderReleased(let node, let term, let processGone):
            raft.handleLeaderRelease(term, by: node, processGone: processGone, at: now)
        case .handleBorrowerDeath(let node, let boot): raft.handleBorrowerDeath(node, boot: boot, at: now)
        case .resign: raft.resign(at: now)
        case .makeWay(let successor): raft.makeWay(for: successor, at: now)
        case .deprioritize(let nodes): raft.deprioritize(nodes)
        case .requestLongLease: raft.requestLongLease(at: now)
        case .recordLapse: raft.recordLapse(at: now)
        case .datagram(let message, let sender):
            if transport.datagramAddress(of: sender, at: now) != nil {
                raft.stepDatagram(message, from: sender, at: now)
            }
        case .suspend: isSuspending = true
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

    private func handle(_ helperEvent: DiskOrResolverEvent) {
        switch helperEvent {
        case .resolved(let resolution): transport.handleResolution(resolution, at: now)
        case .disk(let completion):
            storage.handle(completion, &raft, at: now)
            guard case .recovered(.success) = completion else { return }
            submit(.peers(transport.registry))
            submit(.peerStarts(raft.standing.peerStarts))
        }
    }

    private func handleTransportEvents() {
        raft.setRefusingPeers(transport.rollbackReporters)
        let events = transport.drainEvents()
        if events.isEmpty { return }
        now = Instant.now()
        for event in events {
            if case .peerMessage = event {} else { hasOnlyPeerMessages = false }
            switch event {
            case .message(.proposal(let proposal), let sender) where (try? Host.validate(proposal.command)) == nil:
                // Drop a forwarded proposal that cannot be decoded. Once in the log, it would stop every node that
                // cannot decode it, including this one.
                Log.warning("raft: cannot read a change from node \(sender); ignoring it")
            case .message(let message, let sender):
                raft.step(message, from: sender, at: now)
                if case .heartbeatReply(let reply) = message, reply.term == raft.term {
                    latencies.recordRoundTrip(reply.stamp, from: sender, at: now)
                }
            case .info(let info, let sender): host.didReceive(info: info, from: sender, at: now)
            case .introduction(let message, let peer):
                raft.handleIntroduction(message, of: peer, at: now)
                savePeerStartsIfChanged()
            case .inboundConnectionLost: savePeerStartsIfChanged()
            case .logComparison(let message, let sender):
                if let reply = raft.handle(message, from: sender) {
                    transport.send(peerMessage: reply.encoded(), to: sender)
                }
            case .peerMessage(let payload, let sender): host.didReceive(peerMessage: payload, from: sender)
            case .hostConnection(let descriptor, let tag): host.didReceive(hostConnection: descriptor, tag)
            case .processGone(let node): raft.handleProcessDeath(node, at: now)
            case .removed: fail(.removed)
            case .registryChanged(let registry): submit(.peers(registry))
            }
        }
    }

    /// The peers' commits change all the time, but matter only once a peer may have stopped.
    private func savePeerStartsIfChanged() {
        guard raft.standing.peerStarts != savedPeerStarts else { return }
        savedPeerStarts = raft.standing.peerStarts
        submit(.peerStarts(savedPeerStarts))
    }

    /// Runs everything that is due: the core's timers, retries and the comparison of logs.
    private func runTimers() {
        // The clock has advanced since the start of the turn.
        storage.detectStall(&raft, at: now)
        if raft.nextDeadline <= now { raft.tick(at: now) }
        for due in proposals.takeDue(at: now) { raft.propose(due.id, due.command, at: now) }
        for id in reads.takeDue(at: now, retryAt: readRetryAt) { raft.read(id, at: now) }
        if let (query, leader) = raft.reviewStanding(at: now) {
            transport.send(peerMessage: query.encoded(), to: leader)
        }
    }

    /// The time by which the reply to a read that is sent now is considered lost.
    private var readRetryAt: Instant { now + options.timing.maxElectionTimeout }

    // MARK: The work that the core requests, in the order that `RaftReady` prescribes

    /// The maximum number of `ready()` calls in one iteration of the consensus loop. Remaining work waits for the next
    /// iteration, so that sockets are polled in between.
    private static var maxReadyRounds: Int { 16 }

    private func processPendingWork() {
        for _ in 0..<Self.maxReadyRounds {
            let ready = raft.ready()
            hasPendingWork = !ready.isEmpty
            if !hasPendingWork { break }
            process(ready)
        }
        proposals.handleDurableCommit(through: raft.isBuffering ? raft.applied : raft.recordedCommit)
        // A snapshot on disk must not be ahead of the log.
        if !isSuspending, !raft.isBuffering, storage.snapshots.startIfDue(at: now) { takeSnapshot() }
    }

    private func process(_ ready: RaftReady) {
        if let term = ready.surrenderedLease { host.didSurrender(lease: term) }
        for outgoing in ready.messages { send(outgoing) }
        if let ticket = ready.write, !hasFailed { storage.write(ticket, at: now) }
        apply(ready.committed)
        if let snapshot = ready.restore, canApply { restore(snapshot) }
        raft.recordCommit(through: host.lastDurableChange)
        for read in ready.servedReads { reads.handleServed(read.id, index: read.index) }
        for read in ready.failedReads {
            reads.handleFailure(read.id, read.reason, retryAt: now + options.timing.heartbeatInterval)
        }
        for proposal in ready.failedProposals { failProposal(proposal.id, proposal.reason) }
        if let abdication = ready.abdication, !isSuspending { abdicate(abdication) }
        for event in ready.standingEvents { handle(event) }
    }

    private func handle(_ event: DataStanding.Event) {
        switch event {
        case .readmitted(let peer): transport.forgetRollback(of: peer)
        case .restoresAllVoters:
            Log.warning(
                "raft: all other voters were rolled back to older copies, so the cluster continues from this node's "
                    + "data; repeat any change that it has missed")
        case .defersCampaign(let voter):
            Log.info("raft: letting node \(voter) campaign first, because its log is newer")
        case .caughtUp: Log.info("members: this node has all committed changes again")
        }
    }

    private func abdicate(_ abdication: Abdication) {
        if abdication.reason == .failedDisk || abdication.reason == .slowDisk {
            let trouble: String = abdication.reason == .failedDisk ? "has failed" : "is much slower than the others"
            Log.warning("raft: handing over to node \(abdication.successor), because this node's disk \(trouble)")
        }
        host.handOver(to: abdication.successor)
    }

    private func send(_ outgoing: OutgoingMessage) {
        if raft.needsDatagramCopy(of: outgoing.message),
            let address = transport.datagramAddress(of: outgoing.to, at: now)
        {
            host.sendDatagram(outgoing.message, from: options.id, to: address)
        }
        if transport.send(outgoing.message, to: outgoing.to) { return }
        // The transport dropped the message. Raft resends everything except forwarded proposals, which could be
        // appended twice. This one was never sent, so fail it in a way that allows a retry.
        if case .proposal(let proposal) = outgoing.message {
            failProposal(proposal.id, .notLeader(leader: outgoing.to))
        }
    }

    private func failProposal(_ proposal: ProposalID, _ reason: ProposalFailure) {
        proposals.handleFailure(
            proposal, reason, retryAt: now + options.timing.heartbeatInterval, limit: options.limits.maxProposalBytes)
    }

    /// Applies committed entries, and stops permanently at the first one that cannot be decoded.
    private func apply(_ entries: [LogEntry]) {
        var last: LogIndex?
        for entry in entries where canApply {
            do throws(UnreadableEntryError) {
                try apply(entry)
                last = entry.index
            } catch {
                canApply = false
                fail(.entry(entry.index, error))
            }
        }
        if let last { raft.didApply(through: last, at: now) }
    }

    private func apply(_ entry: LogEntry) throws(UnreadableEntryError) {
        if entry.payload != .noop { lastAppliedChange = entry.index }
        switch entry.payload {
        case .noop, .membership:
            storage.snapshots.recordAppliedEntry(commandBytes: 0)
        case .command(let id, let command):
            let outcome = try host.apply(command, at: entry.position)
            storage.snapshots.recordAppliedEntry(commandBytes: command.count)
            if host.lastDurableChange == entry.index, entry.index > raft.recordedCommit {
                proposals.handleApplied(id, outcome, awaitingRecordOf: entry.index)
            } else {
                proposals.handleApplied(id, outcome)
            }
        }
    }

    /// Installs a snapshot from the leader. It is decoded before it is stored, so the local state survives if it is
    /// unreadable.
    private func restore(_ snapshot: RaftSnapshot) {
        do throws(SnapshotRestoreError) {
            guard storage.hasSpace(for: snapshot) else {
                throw SnapshotRestoreError("there is not enough disk space for it")
            }
            try host.restore(snapshot.state, through: snapshot.index)
        } catch {
            problemMonitor.record(refused: snapshot, "\(error)")
            return raft.didReject(snapshot, at: now)
        }
        Log.info(
            "raft: installed a snapshot through index \(snapshot.index) (\(snapshot.state.count) bytes)",
            [.event("snapshot-installed"), .index(snapshot.index.number), .bytes(snapshot.state.count)])
        raft.didRestore(snapshot, at: now)
    }

    private func takeSnapshot() {
        let (encode, limit) = (host.snapshotEncoder(), options.limits.maxSnapshotBytes)
        let encodeWithinLimit: SnapshotEncoder = { () throws(BinaryDecodingError) in
            let state = try encode()
            // Refuse to save a snapshot above the size limit, because no follower would accept it.
            guard state.count <= limit else { throw .tooLong(label: "state", limit: limit, offset: 0) }
            return state
        }
        submit(.snapshot(raft.snapshot(ofAppliedState: []), state: encodeWithinLimit))
    }

    /// A node that is stopping after a fatal error writes nothing more.
    private func submit(_ job: StorageDriver.Writer.Job) {
        if !hasFailed { storage.submit(job) }
    }

    private func runHostTurn() {
        let status = raft.status
        let peers = transport.peers(at: now)
        leaderChangeLogger.update(status)
        if problemMonitor.isDue(at: now) { runPeriodicChecks(status, peers) }
        let result = host.turn(
            RaftApplicationTurnContext(
                now: .now(), raft: status, connected: peers.filter(\.isConnected).map(\.id),
                openedConnections: transport.openedCount, problems: problemMonitor.problems,
                isDiskSlow: storage.isSlow(at: now), isLogStalled: logStalls.update(status, at: now)))
        heartbeatLoop.hostScheduler.recordTurn(status.lease, transport.connectionChanges, result, at: now)
        raft.apply(result, at: now)
        hasPendingWork = hasPendingWork || raft.hasPendingOutput
        publish(RaftStatus(at: now, raft: status, transport: peers))
    }

    /// Returns false if the application needs its turn. A turn costs in proportion to the number of nodes, and so does the
    /// number of rate limit messages, so a turn for each would make the leader's cost quadratic.
    private func skipHostTurn() -> Bool {
        let lease = raft.heartbeatState().lease
        guard heartbeatLoop.hostScheduler.canSkipTurn(lease, transport.connectionChanges, at: now) else { return false }
        heartbeatLoop.hostScheduler.extendLease(lease, host.didExtendLease)
        return true
    }

    /// Runs the once-per-second work: checking for problems, testing the disk, and recording commit indexes.
    private func runPeriodicChecks(_ status: RaftCoreStatus, _ peers: [PeerTransport.PeerState]) {
        let storageProblems = StorageProblems(storage, directory: options.dataDirectory, status: status)
        problemMonitor.check(
            status, peers, implausibleTerms: raft.implausibleTerms, hasDiverged: raft.hasDivergedFromLeader,
            storage: storageProblems.all(bufferedBytes: raft.bufferedBytes, at: now), at: now)
        raft.recordPeerCommits()
        guard !isSuspending, !hasFailed else { return }
        // Persist the commit index periodically, so that changes that take effect without waiting for that write, such
        // as key-value writes, are also replayed after a restart. A probe must not keep a slow disk busy.
        raft.recordCommit(through: storage.isSlow(at: now) ? lastAppliedChange : status.commit)
        storage.checkIfDue(hasLeader: status.leader != nil, at: now)
    }
}
