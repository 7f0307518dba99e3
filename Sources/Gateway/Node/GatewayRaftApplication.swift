import Admin
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import VirtualIP

/// The application that runs on Raft in this process: the replicated state machine and the virtual addresses. Confined
/// to the consensus thread; other threads read the `ClusterStateView` that each iteration of its event loop publishes.
final class GatewayRaftApplication: RaftApplication {
    private static let loanTimeout = Nanoseconds.seconds(1)

    private(set) var log = ReplicatedStateMachine()
    /// The replicated state after applying the entire Raft log, including entries that may be uncommitted. Set only
    /// while the commit index is unknown after a restart, when stale reads use it.
    private(set) var presumedState: ReplicatedStateMachine?
    private var served = ServedStateSelector<ClusterState>()
    private var catchUp: StartupCatchUp
    private var lagBehindCommit: ApplyLagDetector
    /// Compares this node with the others, because giving up clients helps only if another node is more current.
    private var staleness: ApplyLagDetector
    private var isStale: Bool = false
    private var credentialRefusal: CredentialRefusal = CredentialRefusal()
    private let ownership: AddressOwnershipDriver
    private let virtualIP: any VirtualIPController
    let loneHolder: LoneHolderDriver
    private let addressHook: AddressHookRunner?
    private let noticeKey: ReleaseNoticeSigningKey
    private let datagrams: ReleaseNoticeSocket
    private let view: SharedClusterStateView
    private var lastReports: [NodeID: ClusterStatusInputs.LastReport] = [:]
    /// The latest additional status, such as problems and capabilities, received from each other node.
    private var peerVitals: [NodeID: NodeVitals] = [:]
    private var rosters: [NodeID: MemberRoster] = [:]
    private var clusterHasChanged = true
    /// The nodes that are drained or serve clients worse than others. They neither lead nor borrow virtual addresses as
    /// long as another node can.
    private var avoided: Set<NodeID> { state.cluster.drained.union(unfit.asHolders) }
    private var unfit: AvoidedNodes = AvoidedNodes()
    var eligibility = LeaderEligibility()
    var placements: [IPAddress: AddressPlacement] = [:]
    var hasLargeNftablesSets: Bool = false
    /// The nodes that should lead only as a last resort, as last passed to Raft.
    private var lastResorts: Set<NodeID> = []
    private let vitals: LocalNodeVitals
    /// The problems that Raft reported last, kept so that the cluster status is updated only when they change.
    private var raftProblems: [ConsensusProblem] = []
    private var longLease: LongLeaseReporter
    private let node: RaftNode<GatewayRaftApplication>
    private let mover: VirtualIPMover
    /// The service that migrates open client connections between nodes. Nil if migration is disabled or unsupported.
    private let migration: ConnectionMigration?
    private let limits: RateLimitController
    private let encryptionKeys: EncryptionKeyInbox
    private let workers: WorkerPool
    private let joins: JoinServer
    private let requests: RequestQueryController
    private let probes: ProbeController
    private let confirmations: ChangeConfirmationController

    init(
        on node: RaftNode<GatewayRaftApplication>, ownership: AddressOwnershipDriver,
        virtualIP: any VirtualIPController,
        loneHolder: LoneHolderDriver, addressHook: AddressHookRunner?, noticeKey: ReleaseNoticeSigningKey,
        datagrams: ReleaseNoticeSocket, view: SharedClusterStateView,
        vitals: LocalNodeVitals, mover: VirtualIPMover, migration: ConnectionMigration?,
        limits: RateLimitController,
        encryptionKeys: EncryptionKeyInbox, workers: WorkerPool, joins: JoinServer, requests: RequestQueryController,
        probes: ProbeController,
        confirmations: ChangeConfirmationController, timing: RaftTiming, isUpgrade: Bool
    ) {
        catchUp = StartupCatchUp(isUpgrade: isUpgrade)
        lagBehindCommit = ApplyLagDetector(timing)
        staleness = ApplyLagDetector(timing)
        longLease = LongLeaseReporter(vitals, timing: timing, peerPort: node.listenAddress.port)
        self.node = node
        self.mover = mover
        self.migration = migration
        self.limits = limits
        self.encryptionKeys = encryptionKeys
        self.workers = workers
        self.joins = joins
        self.requests = requests
        self.probes = probes
        self.confirmations = confirmations
        self.ownership = ownership
        self.virtualIP = virtualIP
        self.loneHolder = loneHolder
        self.addressHook = addressHook
        self.noticeKey = noticeKey
        self.datagrams = datagrams
        self.view = view
        self.vitals = vitals
        vitals.update { $0.canHoldAddresses = virtualIP.canHoldAddresses }
    }

    var state: ReplicatedState { log.state }
    var lastDurableChange: LogIndex { log.lastDurableChange }

    static func validate(_ command: [UInt8]) throws(BinaryDecodingError) {
        _ = try ReplicatedState.Change(decoding: command)
    }

    func apply(_ bytes: [UInt8], at position: LogPosition) throws(UnreadableEntryError) -> StateCommandOutcome {
        let command: ClusterStateCommand?
        let outcome: Outcome
        do throws(BinaryDecodingError) { (command, outcome) = try log.apply(bytes, at: position) } catch {
            throw UnreadableEntryError("\(error)")
        }
        if command != nil { clusterHasChanged = true }
        if case .transferLeadership(let move) = command {
            ownership.withState { $0.requestTransfer(to: move.target, in: position.term) }
        }
        if case .refused(.beyondLimit(let error)) = outcome {
            Log.warning("raft: entry \(position.index) has no effect on any node: \(error.problem)")
        }
        return outcome
    }

    func assumeCommitted(_ entries: [LogEntry]) {
        var fullLog = log
        // A failure to decode these possibly uncommitted log entries can be ignored here: an entry from a newer version
        // stops the node as soon as it is known to be committed.
        try? fullLog.apply(entries)
        presumedState = fullLog
        served.serveProvisionally(fullLog.state.cluster)
        Log.info("raft: the commit index is not on disk; serving from the entire log until a leader is known")
    }

    func snapshotEncoder() -> SnapshotEncoder {
        let state = state
        return { () throws(BinaryDecodingError) in try state.checkedEncoding() }
    }

    func restore(_ bytes: [UInt8], through index: LogIndex) throws(SnapshotRestoreError) {
        do throws(BinaryDecodingError) { log = try ReplicatedStateMachine(snapshot: bytes, through: index) } catch {
            throw SnapshotRestoreError("\(error)")
        }
        clusterHasChanged = true
    }

    func turn(_ turn: RaftApplicationTurnContext) -> RaftApplicationTurnResult {
        if case let problems = turn.problems.filter(isUnexplained), problems != raftProblems {
            reportProblems(problems)
        }
        updateServedState(turn.raft, at: turn.now)
        updateCredentialRefusal(turn.raft, at: turn.now)
        updateStaleness(turn)
        forgetChallengeMarks(besides: turn.connected)
        loneHolder.recordObservations()
        var result = ownership.turn(conditions(turn), virtualIP)
        result.deadline = min(result.deadline, catchUp.deadline)
        result.hasCostlyRenewals = hasLargeNftablesSets
        loneHolder.didTurn()
        performOwnershipActions()
        updateLastResorts(turn.raft, connected: turn.connected)
        longLease.update(turn.raft, at: turn.now)
        // Tell the connection migration service which virtual addresses this node holds before publishing them, because
        // other threads may act on them immediately.
        migration?.turn(turn, held: virtualIP.held)
        addressHook?.setHeld(virtualIP.held)
        vitals.update { [staying = virtualIP.stayingUntilClaimed] in $0.stayingUntilClaimed = staying }
        view.publish(
            ClusterStateView(
                state: state.cluster, served: catchUp.isWaiting ? nil : served.current,
                servedThrough: servedThrough(turn.raft), isStale: isStale,
                mayLackRevocations: credentialRefusal.isActive, isLogStalled: turn.isLogStalled, raft: turn.raft,
                connected: turn.connected,
                openedConnections: turn.openedConnections, heldAddresses: virtualIP.held,
                isAnycast: ownership.withState { $0.isAnycast },
                ingressBlock: virtualIP.ingressBlock,
                fence: virtualIP.fence, guardIdentity: virtualIP.guardIdentity, noticeKey: noticeKey,
                movedConnections: workers.movedConnectionCounts,
                rebuiltConnections: workers.rebuiltConnectionCounts, lastReports: lastReports, rosters: rosters),
            stateHasChanged: clusterHasChanged)
        clusterHasChanged = false
        mover.didPublishView()
        return result
    }

    private func conditions(_ turn: RaftApplicationTurnContext) -> AddressOwnership.Conditions {
        var conditions = AddressOwnership.Conditions(now: turn.now, raft: turn.raft, connected: turn.connected)
        conditions.addresses = state.cluster.configuration?.virtualAddresses ?? []
        conditions.isSpread = state.cluster.configuration?.spreadsAddresses ?? false
        if state.cluster.configuration?.hasAddressRules == true { conditions.placements = placements }
        conditions.loans = state.cluster.loans.all
        conditions.avoided = avoided
        conditions.ineligible = eligibility.witnesses
        conditions.isStale = isStale
        return conditions
    }

    private func performOwnershipActions() {
        for action in ownership.takeActions() {
            switch action {
            case .stepDown: if !isEveryGatewayUnplugged { node.resign() }
            case .reportLapse: node.recordLapse()
            case .confirmSurrender(let term): node.didWithdrawLease(term)
            case .propose(var change):
                change.at = .now()
                node.propose(ClusterStateCommand.changeLoan(change).encoded(), timeout: Self.loanTimeout) { _ in }
            case .send(let packets): loneHolder.send(packets)
            case .reportHeldAddresses: clusterHasChanged = true
            case .reportIneligible(let target):
                Log.warning("members: not moving leadership to node \(target), which is a witness or too old")
            }
        }
    }

    /// The next leader would then only resign in turn.
    private var isEveryGatewayUnplugged: Bool {
        let peers: [NodeVitals] = peerVitals.filter { !eligibility.witnesses.contains($0.key) }.map(
            \.value)
        return (peers + [vitals.current]).allSatisfy { $0.impairments.contains(.noCarrier) } && !peers.isEmpty
    }

    private func updateServedState(_ raft: RaftCoreStatus, at now: Instant) {
        if !raft.isReplaying { presumedState = nil }
        let hasCaughtUp = served.update(
            state.cluster, lastChange: lastDurableChange, recordedCommit: raft.recordedCommit,
            isReplaying: raft.isReplaying, at: now)
        let startsServing: Bool = catchUp.update(
            servedThrough: servedThrough(raft), committed: raft.commitAtStartup, at: now)
        if hasCaughtUp || startsServing { clusterHasChanged = true }
    }

    private func servedThrough(_ raft: RaftCoreStatus) -> LogIndex {
        served.lastChange == lastDurableChange && !raft.isReplaying ? raft.applied : served.lastChange
    }

    /// A peer that restarts connects before its listeners are open, so the mark of its last process must not count.
    private func forgetChallengeMarks(besides connected: [NodeID]) {
        for (peer, report) in peerVitals where report.acmeChallengeMark != 0 && !connected.contains(peer) {
            peerVitals[peer]?.acmeChallengeMark = 0
            lastReports[peer]?.vitals.acmeChallengeMark = 0
        }
    }

    private func updateCredentialRefusal(_ raft: RaftCoreStatus, at now: Instant) {
        let wasRefusing = credentialRefusal.isActive
        credentialRefusal.update(
            applied: raft.applied, inForce: confirmations.inForceThrough,
            commitAwaitingStorage: raft.commitAwaitingStorage, at: now)
        guard credentialRefusal.isActive != wasRefusing else { return }
        workers.setRefusesCredentials(credentialRefusal.isActive)
        let subject = "missed commits"
        guard credentialRefusal.isActive else { return vitals.resolveProblem(subject) }
        let summary = "its disk keeps it from receiving changes, which may have revoked credentials"
        Log.warning("raft: this node refuses requests that need credentials: \(summary)")
        vitals.recordProblem(
            subject, .degraded, summary: summary, effect: "its requests that need credentials get 503")
    }

    private func updateStaleness(_ turn: RaftApplicationTurnContext) {
        let raft = turn.raft
        vitals.update { $0.promptlyServedChange = turn.isDiskSlow ? .zero : served.lastChange }
        let servedHere = lastDurableChange > served.lastChange ? raft.recordedCommit : raft.applied
        let committed = max(raft.commit, raft.leader.flatMap { lastReports[$0]?.report.commitIndex } ?? .zero)
        let servedElsewhere = servedHere < committed || isStale ? newestChange(servedBy: substitutes(turn)) : .zero
        staleness.update(served: servedHere, committed: min(committed, servedElsewhere), at: turn.now)
        // A slow disk catches up between changes, and its addresses would move back and forth.
        isStale =
            credentialRefusal.isActive || staleness.isStale || isStale && turn.isDiskSlow && servedElsewhere > .zero
        let wasLagging = lagBehindCommit.isStale
        // A diverged log has a problem of its own, and the disk is not to blame.
        let due: LogIndex = turn.raft.standing.divergedThrough == nil ? committed : .zero
        lagBehindCommit.update(served: servedHere, committed: due, at: turn.now)
        if lagBehindCommit.isStale != wasLagging { reportLag() }
    }

    /// Returns the nodes that would get this node's clients. Borrowed addresses go back to the leader.
    private func substitutes(_ turn: RaftApplicationTurnContext) -> [NodeID] {
        let hasLoans = turn.raft.role != .leader && turn.raft.borrowed?.resources.isEmpty == false
        return hasLoans ? turn.connected.filter { $0 == turn.raft.leader } : turn.connected
    }

    private func newestChange(servedBy peers: [NodeID]) -> LogIndex {
        peers.reduce(.zero) { newest, peer in
            guard let last = lastReports[peer], !eligibility.witnesses.contains(peer) else { return newest }
            return max(newest, last.vitals.promptlyServedChange ?? last.report.commitIndex)
        }
    }

    private func reportLag() {
        let subject = "stale state"
        guard lagBehindCommit.isStale else { return vitals.resolveProblem(subject) }
        let what =
            "the cluster's latest changes are not in effect on this node; its disk may hang or be full, or large "
            + "packets may not reach it"
        Log.warning("raft: \(what)")
        vitals.recordProblem(
            subject, .degraded, summary: what,
            effect: "it serves outdated routes and access rules, and leaves virtual addresses to nodes that are current"
        )
    }

    func didExtendLease(_ lease: LeaderLease) -> Instant {
        let deadline = ownership.didExtendLease(lease, virtualIP, at: .now())
        performOwnershipActions()
        view.extend(lease)
        return clusterHasChanged ? .zero : deadline
    }

    private func isUnexplained(_ problem: ConsensusProblem) -> Bool {
        problem.stuckMembers.isEmpty
            || problem.stuckMembers.contains { member in
                guard let impairments = peerVitals[member]?.impairments else { return true }
                return !impairments.contains(.fullDisk) && !impairments.affectVotes
            }
    }

    private func reportProblems(_ raftProblems: [ConsensusProblem]) {
        self.raftProblems = raftProblems
        let problems = raftProblems.map {
            ClusterProblem(
                $0.subject, $0.isUrgent ? .degraded : .warning, summary: $0.summary, effect: $0.effect,
                command: $0.command,
                since: .now())
        }
        let causes: [NodeCondition: ConsensusProblem?] = [
            .fullDisk: raftProblems.first(where: \.isFullDisk),
            .divergedLog: raftProblems.first { $0.subject == ConsensusProblem.divergenceSubject },
            .failedDisk: raftProblems.first { $0.subject == ConsensusProblem.failedStorageSubject },
            .slowDisk: raftProblems.first { $0.subject == ConsensusProblem.slowDiskSubject },
        ]
        vitals.update { report in
            report.problems.replace(ConsensusProblem.subjectPrefix, with: problems)
            for (condition, cause) in causes {
                report.impairments.set(
                    NodeImpairment(condition, count: cause == nil ? 0 : 1, command: cause?.command ?? ""))
            }
        }
    }

    /// Handles a notice that the guard of `node` has removed its virtual addresses.
    func didReceiveReleaseNotice(from node: NodeID) {
        loneHolder.handleReleaseNotice(from: node, of: lastReports[node]?.report.heldAddresses ?? [])
    }

    private func updateLastResorts(_ raft: RaftCoreStatus, connected: [NodeID]) {
        let leader = raft.leader ?? state.cluster.leader?.node
        let withBadDisks = peerVitals.compactMap { peer, report in report.impairments.affectVotes ? peer : nil }
        let successors = raft.membership.voters.filter { $0 != leader }
        var stopping: [NodeID] = connected.filter { peer in lastReports[peer]?.vitals.stoppingFor != nil }
        if ownership.withState({ $0.isStopping }) { stopping.append(raft.id) }
        let leaving: [NodeID] = raft.leavingNodes(stopping: stopping, among: successors, connected: connected)
        var nodes = eligibility.lastResorts(
            avoiding: state.cluster.drained.union(unfit.asSuccessors).union(withBadDisks + leaving),
            successors: successors)
        if !placements.isEmpty {
            let loans = state.cluster.loans.all
            let ofLeader = placements.lazy.filter { (loans[$0.key]?.node ?? leader) == leader }.map(\.value)
            nodes.formUnion(ofLeader.worseSuccessors(among: Set(successors).subtracting(nodes)))
        }
        guard nodes != lastResorts else { return }
        lastResorts = nodes
        node.deprioritize(nodes)
    }

    /// Sets the nodes that serve clients worse than others, and so should not lead or borrow virtual addresses.
    func avoid(_ nodes: AvoidedNodes) { unfit = nodes }

    func handOver(to successor: NodeID) { mover.handOver(to: successor) }

    func didSurrender(lease term: Term) {
        ownership.didSurrender(lease: term, virtualIP, at: .now())
        performOwnershipActions()
    }

    func didReceive(info: [UInt8], from node: NodeID, at now: Instant) {
        do throws(BinaryDecodingError) {
            let previous = lastReports[node]
            let report = try NodeReport(decoding: info)
            lastReports[node] = ClusterStatusInputs.LastReport(
                report: report, at: now, after: previous, vitals: peerVitals[node])
            if previous?.report.role != report.role || previous?.report.heldAddresses != report.heldAddresses {
                clusterHasChanged = true
            }
        } catch {
            Log.debug("cannot decode the report of node \(node): \(error)")
        }
    }

    func didReceive(peerMessage: [UInt8], from node: NodeID) {
        do throws(BinaryDecodingError) {
            switch PeerMessageKind(of: peerMessage) {
            case .rateLimits: limits.enqueue(peerMessage, from: node)
            case .issuerKeys: workers.tokenKeys.handle(peerMessage, from: node)
            case .encryptionKey: encryptionKeys.enqueue(peerMessage, from: node)
            case .requestQuery: requests.enqueue(peerMessage, from: node)
            case .changeProbe: probes.enqueue(peerMessage, from: node)
            case .changeConfirmation: confirmations.handle(try ChangeConfirmation(decoding: peerMessage), from: node)
            case .memberRoster:
                rosters[node] = try MemberRoster(decoding: peerMessage)
                clusterHasChanged = true
                self.node.perform { _ in }
            case .vitals:
                let vitals = try NodeVitals(decoding: peerMessage)
                peerVitals[node] = vitals
                if lastReports[node]?.report.pid == vitals.pid {
                    lastReports[node]?.vitals = vitals
                }
                // Only a turn publishes it.
                self.node.perform { _ in }
            case nil:
                guard let migration else { return }
                let message = try ConnectionMigrationMessage(decoding: peerMessage)
                migration.handleMessage(message, from: node)
                mover.handle(message, from: node)
            }
        } catch {
            Log.debug("cannot decode a message from node \(node): \(error)")
        }
    }

    func sendDatagram(_ message: RaftMessage, from node: NodeID, to address: SocketAddress) {
        datagrams.send(RaftDatagram(sender: node, message).encoded(key: noticeKey), to: address)
    }

    func didReceive(hostConnection: Int32, _ word: UInt64) {
        if word == JoinChannel.tag { return joins.serve(hostConnection) }
        workers.servePeer(on: hostConnection, listener: word)
    }

    func serve(addresses: [IPAddress], networks: [IPAddress: AddressNetwork], ports: ServedPorts) {
        virtualIP.setNetworks(networks)
        loneHolder.setNetworks(networks)
        ownership.configure(addresses: addresses, ports: ports, virtualIP)
        migration?.serve(addresses: addresses, networks: networks, ports: ports)
        addressHook?.configure(addresses)
    }

    func blockIngress(_ level: IngressBlockLevel, for addresses: Set<IPAddress>) {
        virtualIP.blockIngress(level, for: addresses)
    }

    /// Leaves the virtual addresses in place for the new process of an upgrade.
    func leaveAddressesToNewProcess() { virtualIP.detachForUpgrade() }

    /// Releases the virtual addresses permanently, because the node is about to stop.
    func shutDown() { ownership.shutDown(virtualIP, at: .now()) }
}
