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
    private(set) var log = ReplicatedStateMachine()
    /// The replicated state after applying the entire Raft log, including entries that may be uncommitted. Set only
    /// while the commit index is unknown after a restart, when stale reads use it.
    private(set) var presumedState: ReplicatedStateMachine?
    private var served = ServedStateSelector<ClusterState>()
    private var staleness: ApplyLagDetector
    private let virtualIP: any VirtualIPController
    let loneHolder: LoneHolderDriver
    private let noticeKey: ReleaseNoticeSigningKey
    private let view: SharedClusterStateView
    private var lastReports: [NodeID: ClusterStatusInputs.LastReport] = [:]
    /// The latest additional status, such as problems and capabilities, received from each other node.
    private var reportExtensions: [NodeID: NodeReportExtension] = [:]
    private var rosters: [NodeID: MemberRoster] = [:]
    private var clusterHasChanged = true
    private var isShuttingDown = false
    /// The Raft term of a leader lease that this node has given up, while its virtual addresses are not yet confirmed
    /// to be off this machine.
    private var surrendered: Term?
    /// A leadership transfer request that was applied from the Raft log but not yet executed, with the term of its log
    /// entry.
    private var pendingMove: (move: LeadershipTransferRequest, term: Term)?
    private var spreading = VirtualIPSpreader()
    /// Nil unless the cluster uses anycast. This lease then replaces all others, even while it is not current.
    private var anycastLease: AnycastLease?
    private var addressDeadline = Instant.zero
    /// The subset of the virtual addresses that this node may hold under its current lease.
    private var share = VirtualIPsToHold.all
    /// False once it is known that this node has no virtual address to hold, and therefore needs no lease from Raft.
    private var needsLease = true
    /// After failing to hold a virtual address, this node does not borrow any from the leader until this time.
    private var holdBackoffEnd = Instant.zero
    private var isLeaving = false
    /// Whether this process is about to suspend consensus for an in-place upgrade.
    private var isPausing = false
    /// The nodes that are drained or serve clients worse than others. They neither lead nor borrow virtual addresses as
    /// long as another node can.
    private var avoided: Set<NodeID> { state.cluster.drained.union(unfit) }
    private var unfit: Set<NodeID> = []
    var eligibility = LeaderEligibility()
    /// The nodes that should lead only as a last resort, as last passed to Raft.
    private var lastResorts: Set<NodeID> = []
    private let reportExtension: LocalNodeReportExtension
    /// The problems that Raft reported last, kept so that the cluster status is updated only when they change.
    private var raftProblems: [ConsensusProblem] = []
    private let node: RaftNode<GatewayRaftApplication>
    private let mover: VirtualIPMover
    /// The service that migrates open client connections between nodes. Nil if migration is disabled or unsupported.
    private let migration: ConnectionMigration?
    private let limits: RateLimitController
    private let encryptionKeys: EncryptionKeyInbox
    private let tokenKeys: JWKSFetcher
    private let joins: JoinServer
    private let requests: RequestQueryController

    init(
        on node: RaftNode<GatewayRaftApplication>, virtualIP: any VirtualIPController,
        loneHolder: LoneHolderDriver, noticeKey: ReleaseNoticeSigningKey,
        view: SharedClusterStateView,
        reportExtension: LocalNodeReportExtension, mover: VirtualIPMover, migration: ConnectionMigration?,
        limits: RateLimitController,
        encryptionKeys: EncryptionKeyInbox, tokenKeys: JWKSFetcher, joins: JoinServer, requests: RequestQueryController,
        timing: RaftTiming
    ) {
        staleness = ApplyLagDetector(timing)
        self.node = node
        self.mover = mover
        self.migration = migration
        self.limits = limits
        self.encryptionKeys = encryptionKeys
        self.tokenKeys = tokenKeys
        self.joins = joins
        self.requests = requests
        self.virtualIP = virtualIP
        self.loneHolder = loneHolder
        self.noticeKey = noticeKey
        self.view = view
        self.reportExtension = reportExtension
        reportExtension.update { $0.canHoldAddresses = virtualIP.canHoldAddresses }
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
        if case .transferLeadership(let move) = command { pendingMove = (move, position.term) }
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
        if turn.problems != raftProblems { reportProblems(turn.problems) }
        updateServedState(turn.raft, at: turn.now)
        updateAnycastLease(turn)
        let plan = spreading.turn(conditions(turn))
        let holding = loneHolder.turn(conditions(turn, plan))
        // The guard of another provider may be too old to know anycast.
        share = anycastLease != nil && mover.anycast.isSupported ? .anycast : holding.share
        let deadline = min(holding.deadline, updateAddresses(by: holding.lease, at: turn.now))
        for var change in plan.changes {
            change.at = .now()
            node.propose(ClusterStateCommand.changeLoan(change).encoded(), timeout: Self.loanTimeout) { _ in }
        }
        let departing = anycastLease == nil ? plan.departing.intersection(virtualIP.held) : []
        let departure = VirtualIPMove(departing, to: plan.nextHolder)
        if mover.departures.request(departure, held: virtualIP.held), pendingMove == nil {
            mover.startPendingDeparture()
        }
        confirmSurrender()
        moveLeadership(turn.raft)
        updateLastResorts(turn.raft)
        // Tell the connection migration service which virtual addresses this node holds before publishing them, because
        // other threads may act on them immediately.
        migration?.turn(turn, held: virtualIP.held)
        view.publish(
            ClusterStateView(
                state: state.cluster, served: served.current, isStale: staleness.isStale, raft: turn.raft,
                connected: turn.connected,
                openedConnections: turn.openedConnections, heldAddresses: virtualIP.held,
                isAnycast: anycastLease != nil,
                ingressBlock: virtualIP.ingressBlock,
                fence: virtualIP.fence, guardIdentity: virtualIP.guardIdentity, noticeKey: noticeKey,
                movedConnections: mover.workers.movedConnectionCounts,
                rebuiltConnections: mover.workers.rebuiltConnectionCounts, lastReports: lastReports, rosters: rosters),
            stateHasChanged: clusterHasChanged)
        clusterHasChanged = false
        return RaftApplicationTurnResult(
            deadline: min(deadline, plan.deadline), lent: plan.lent, longGrantees: plan.longGrantees,
            borrowerRequest: plan.request,
            // If no virtual address is or can be lent, Raft may skip calling this host in event loop iterations that
            // only extend this node's own lease.
            isIdle: surrendered == nil && plan.request == nil && holding.lease == turn.raft.lease,
            needsLease: needsLease, holdsAlone: loneHolder.blocksRaft(at: turn.now))
    }

    private func updateAnycastLease(_ turn: RaftApplicationTurnContext) {
        switch mover.anycast.mode {
        case .off: anycastLease = nil
        case .withdrawn: anycastLease = AnycastLease()
        case .announcing, .withdrawing:
            anycastLease = anycastLease ?? AnycastLease()
            anycastLease?.renew(in: turn.raft.term, isUpgrading: isPausing, at: turn.now)
        }
    }

    private func updateServedState(_ raft: RaftCoreStatus, at now: Instant) {
        if !raft.isReplaying { presumedState = nil }
        let hasCaughtUp = served.update(
            state.cluster, lastChange: lastDurableChange, recordedCommit: raft.recordedCommit,
            isReplaying: raft.isReplaying)
        if hasCaughtUp { clusterHasChanged = true }
        let wasStale = staleness.isStale
        let leaderCommit = raft.leader.flatMap { lastReports[$0]?.report.commitIndex } ?? .zero
        staleness.update(
            served: lastDurableChange > raft.recordedCommit ? raft.recordedCommit : raft.applied,
            committed: max(raft.commit, leaderCommit), at: now)
        guard staleness.isStale != wasStale else { return }
        let subject = "stale state"
        guard staleness.isStale else { return reportExtension.resolveProblem(subject) }
        let what = "the cluster's latest changes are not in effect on this node; its disk may hang or be full"
        Log.warning("raft: \(what)")
        reportExtension.recordProblem(
            subject, .degraded, summary: what,
            effect: "it gives up spread addresses, and serves its own address with outdated routes and access rules")
    }

    func didExtendLease(_ lease: LeaderLease) -> Instant {
        let deadline =
            anycastLease != nil
            ? addressDeadline : virtualIP.didExtendLease(to: lease) ?? updateAddresses(by: lease, at: .now())
        view.extend(lease)
        return clusterHasChanged ? .zero : min(deadline, loneHolder.deadline(under: lease))
    }

    /// Claims or releases virtual addresses according to `lease`. Returns the deadline for the next call.
    private func updateAddresses(by lease: LeaderLease?, at now: Instant) -> Instant {
        let lease = anycastLease.map(\.current) ?? lease
        let address = virtualIP.turn(now: now, lease: lease, share: share, isShuttingDown: isShuttingDown)
        if address.didHeldAddressesChange { clusterHasChanged = true }
        if address.resignation != nil {
            node.stepDown()
            loneHolder.release()
            holdBackoffEnd = now + Self.holdBackoff
        }
        addressDeadline = min(address.nextDeadline, anycastLease?.nextRenewal ?? .distantFuture)
        return addressDeadline
    }

    private static let holdBackoff = Nanoseconds.seconds(5)
    private static let loanTimeout = Nanoseconds.seconds(1)

    private func reportProblems(_ raftProblems: [ConsensusProblem]) {
        self.raftProblems = raftProblems
        let problems = raftProblems.map {
            ClusterProblem(
                $0.subject, $0.isUrgent ? .degraded : .warning, summary: $0.summary, effect: $0.effect,
                command: $0.command,
                since: .now())
        }
        reportExtension.update {
            $0.problems.replace(ConsensusProblem.subjectPrefix, with: problems)
            $0.storage.isLogFull = raftProblems.contains(where: \.isFullDisk)
        }
    }

    private func conditions(_ turn: RaftApplicationTurnContext) -> VirtualIPSpreader.Conditions {
        let configuration = state.cluster.configuration
        // The loans from before a switch to anycast end without moving an address.
        let isAnycast = anycastLease != nil && mover.anycast.isSupported
        return VirtualIPSpreader.Conditions(
            now: turn.now, raft: turn.raft, addresses: configuration?.virtualAddresses ?? [],
            isSpread: configuration?.spreadsAddresses ?? false, loans: state.cluster.loans.all,
            drained: avoided, barred: eligibility.outdated, occupied: isAnycast ? [] : virtualIP.occupied,
            evacuated: anycastLease == nil ? mover.departures.evacuated : Set(state.cluster.loans.all.keys),
            refused: virtualIP.refused,
            canHold: virtualIP.canHoldAddresses && !isShuttingDown && !isLeaving && turn.now >= holdBackoffEnd
                && !staleness.isStale,
            isUpgrading: isPausing, heldAlone: turn.raft.holdsAlone ? loneHolder.held : [])
    }

    private func conditions(
        _ turn: RaftApplicationTurnContext, _ plan: VirtualIPSpreader.Decision
    ) -> LoneHolder.Conditions {
        LoneHolder.Conditions(
            now: turn.now, raft: turn.raft, regular: (plan.lease, plan.share), held: virtualIP.held,
            connected: turn.connected, avoided: avoided.union(eligibility.ineligible),
            canHold: virtualIP.canHoldAlone && !isShuttingDown && !isLeaving, isStale: staleness.isStale,
            isUpgrading: isPausing)
    }

    /// Handles a notice that the guard of `node` has removed its virtual addresses.
    func didReceiveReleaseNotice(from node: NodeID) {
        loneHolder.handleReleaseNotice(from: node, of: lastReports[node]?.report.heldAddresses ?? [])
    }

    private func updateLastResorts(_ raft: RaftCoreStatus) {
        let leader = raft.leader ?? state.cluster.leader?.node
        let nodes = eligibility.lastResorts(
            avoiding: avoided, successors: raft.membership.voters.filter { $0 != leader })
        guard nodes != lastResorts else { return }
        lastResorts = nodes
        node.deprioritize(nodes)
    }

    /// Sets the nodes that serve clients worse than others, and so should not lead or borrow virtual addresses.
    func avoid(_ nodes: Set<NodeID>) { unfit = nodes }

    /// Permanently stops using virtual addresses borrowed from the leader, because the node is about to shut down.
    func stopBorrowing() { isLeaving = true }

    /// Sets whether an in-place upgrade is imminent. The leases on virtual addresses lent to or by this node must then
    /// outlast the upgrade's pause in consensus.
    func prepareToPause(_ isPausing: Bool) { self.isPausing = isPausing }

    /// Executes a pending leadership transfer request, but only on the leader of the request's term. A request that is
    /// replayed after a restart, or applied by a later leader, is obsolete.
    private func moveLeadership(_ raft: RaftCoreStatus) {
        // The mover does one thing at a time, so the request waits for an address that is on its way to a borrower.
        guard let (move, term) = pendingMove, !mover.departures.isInProgress else { return }
        pendingMove = nil
        guard raft.role == .leader, raft.term == term, move.target != raft.id else { return }
        // Check the target of the leadership transfer again, because a node that runs the first gwnode release accepts
        // requests for ineligible targets.
        if let target = move.target, eligibility.ineligible.contains(target), !eligibility.outdated.contains(raft.id) {
            return Log.warning("members: not moving leadership to node \(target), which is a witness or too old")
        }
        mover.handOver(to: move.target)
    }

    func didSurrender(lease term: Term) {
        loneHolder.release()
        if share != .anycast {
            _ = virtualIP.turn(now: .now(), lease: nil, share: .all, isShuttingDown: isShuttingDown)
        }
        surrendered = term
        confirmSurrender()
    }

    /// Tells Raft that the leader lease that this node gave up is no longer in use, once no virtual address is left on
    /// this machine. Only then may other nodes be told that they can claim the addresses.
    private func confirmSurrender() {
        guard let term = surrendered, share == .anycast || virtualIP.isClear else { return }
        surrendered = nil
        node.didWithdrawLease(term)
    }

    func didReceive(info: [UInt8], from node: NodeID, at now: Instant) {
        do throws(BinaryDecodingError) {
            let previous = lastReports[node]
            let report = try NodeReport(decoding: info)
            lastReports[node] = ClusterStatusInputs.LastReport(
                report: report, at: now, after: previous, reportExtension: reportExtensions[node])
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
            case .issuerKeys: tokenKeys.handle(peerMessage, from: node)
            case .encryptionKey: encryptionKeys.enqueue(peerMessage, from: node)
            case .requestQuery: requests.enqueue(peerMessage, from: node)
            case .memberRoster:
                rosters[node] = try MemberRoster(decoding: peerMessage)
                clusterHasChanged = true
                self.node.perform { _ in }
            case .reportExtension:
                let reportExtension = try NodeReportExtension(decoding: peerMessage)
                reportExtensions[node] = reportExtension
                if lastReports[node]?.report.pid == reportExtension.pid {
                    lastReports[node]?.reportExtension = reportExtension
                }
                // Only a turn publishes it.
                self.node.perform { _ in }
            case nil: migration?.handleMessage(try ConnectionMigrationMessage(decoding: peerMessage), from: node)
            }
        } catch {
            Log.debug("cannot decode a message from node \(node): \(error)")
        }
    }

    func didReceive(hostConnection: Int32, _ word: UInt64) {
        if word == JoinChannel.tag { return joins.serve(hostConnection) }
        mover.workers.servePeer(on: hostConnection, listener: word)
    }

    func serve(addresses: [IPAddress], ports: [UInt16]) {
        needsLease = virtualIP.canHoldAddresses && !addresses.isEmpty
        virtualIP.configure(addresses: addresses, ports: ports)
        loneHolder.configure(addresses)
        migration?.serve(addresses: addresses, ports: ports)
    }

    func setHold(_ hold: IngressBlockLevel, for addresses: Set<IPAddress>) {
        virtualIP.blockIngress(hold, for: addresses)
    }

    /// Leaves the virtual addresses in place for the new process of an upgrade.
    func leaveAddressesToNewProcess() { virtualIP.detachForUpgrade() }

    /// Releases the virtual addresses permanently, because the node is about to stop.
    func shutDown() {
        isShuttingDown = true
        _ = virtualIP.turn(now: .now(), lease: nil, share: .all, isShuttingDown: true)
    }
}
