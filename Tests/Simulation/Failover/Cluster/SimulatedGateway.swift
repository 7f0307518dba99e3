import Posix
import Raft
import Simulation
import VirtualIP

/// A gateway process. This file is its consensus thread, which stands for `ConsensusLoop` and `GatewayRaftApplication`.
final class SimulatedGateway {
    /// So few entries are retained that a node that was down needs a snapshot.
    private static let (entriesPerSnapshot, retainedEntries): (UInt64, Int) = (12, 2)
    private static let reportInterval = Nanoseconds.milliseconds(250)

    unowned let machine: SimulatedMachine
    let addressGuard: SimulatedGuard
    let consensus: SimulatedThread
    var core: Raft
    let ownership: AddressOwnershipDriver
    private(set) var state: SimulatedCluster.State
    private(set) var view: AddressView?
    /// The held addresses in `view`.
    private(set) var held: [IPAddress] = []
    private(set) var mover: SimulatedMover!
    private(set) var workers: SimulatedWorkers!
    private(set) var importer: SimulatedImporter!
    private(set) var rebuilder: SimulatedRebuilder!
    private(set) var forwarder: SimulatedForwarder?
    private var stoppingSince: Instant?
    /// The true time at which the last request to the node's own addresses ends.
    var ownRequestsEndAt = Instant.zero
    private(set) var routerAnsweredAt = Instant.zero
    private(set) var lastNoticeAt = Instant.zero
    private var scheduler = RaftApplicationTurnScheduler()
    private var writes: DiskStallDetector
    private var lastStatus: RaftCoreStatus?
    private var lastConnected: [NodeID] = []
    private var reports: [NodeID: AddressView.Report] = [:]
    private var stops: [NodeID: Nanoseconds] = [:]
    /// The random number that identifies this process.
    let boot: UInt64
    private var proposals: UInt64 = 0

    private var cluster: SimulatedCluster { machine.cluster }

    init(on machine: SimulatedMachine, _ addressGuard: SimulatedGuard, resuming: RaftResumeState?) {
        let (cluster, options) = (machine.cluster, machine.cluster.options)
        self.machine = machine
        self.addressGuard = addressGuard
        consensus = SimulatedThread(on: machine)
        boot = cluster.draw()
        writes = DiskStallDetector(stallTimeout: options.timing.diskStallTimeout)
        var limits = RaftLimits()
        limits.retainedEntries = .init(Self.retainedEntries)
        core = Raft(
            RaftSettings(
                id: machine.id, timing: options.timing, adaptsLease: !options.fixedLeaseNodes.contains(machine.id),
                limits: limits, seed: boot),
            recovered: machine.durable, resuming: resuming, at: machine.now)
        state = machine.durable.snapshot.map { cluster.states[Self.number(of: $0.state)] } ?? SimulatedCluster.State()
        if let snapshot = machine.durable.snapshot { core.didApply(through: snapshot.index, at: machine.now) }
        var ownership = AddressOwnership(
            timing: options.timing, supportsAnycast: options.isAnycast, anycast: options.isAnycast ? .announcing : .off,
            stablePeriod: options.stablePeriod, holdBackoff: options.stablePeriod)
        ownership.loneHolder = LoneHolder(timing: options.timing, stateExpiry: machine.stateExpiry)
        ownership.loneHolder.isEnabled = options.holdsWithoutQuorum
        self.ownership = AddressOwnershipDriver(ownership)
        (mover, workers) = (SimulatedMover(self), SimulatedWorkers(self))
        (importer, rebuilder) = (SimulatedImporter(self), SimulatedRebuilder(self))
        if options.forwardsConnections { forwarder = SimulatedForwarder(self) }
    }

    var isStopping: Bool { stoppingSince != nil }

    var threads: [SimulatedThread] { ownThreads + [addressGuard.supervisor] }

    private var ownThreads: [SimulatedThread] {
        [consensus, mover.thread, workers.thread, importer.thread, rebuilder.thread]
            + [forwarder?.thread].compactMap(\.self)
    }

    func start() {
        ownership.configure(addresses: cluster.addresses, ports: [], addressGuard)
        turn()
        workers.start()
        reportPeriodically()
    }

    func stop() {
        machine.stateExpiry = ownership.withState { $0.loneHolder.stateExpiry }
        for thread in ownThreads { thread.stop() }
    }

    // MARK: Requests from other threads

    func perform(_ work: @escaping (SimulatedGateway) -> Void) {
        consensus.post { [self] in
            work(self)
            turn()
        }
    }

    func wake() { perform { _ in } }

    @discardableResult
    func request<Result: Sendable>(_ change: (inout AddressOwnership) -> Result) -> Result {
        defer { wake() }
        return ownership.withState(change)
    }

    func propose(_ command: SimulatedCluster.Command) {
        cluster.commands.append(command)
        proposals += 1
        let (id, bytes) = (
            ProposalID(node: machine.id, boot: boot, sequence: proposals), Self.bytes(of: cluster.commands.count - 1)
        )
        perform { $0.core.propose(id, bytes, at: $0.machine.now) }
    }

    /// Follows `GatewayNode.stop`.
    func stopGracefully() {
        machine.trace("stops")
        stoppingSince = machine.now
        sendReport()
        request { $0.requestStop(mover.settings, mayAwaitVoters: true, at: machine.now) }
        shutDownWhenReady()
    }

    private func shutDownWhenReady() {
        guard ownership.withState({ $0.isReadyToStop }) else {
            return consensus.run(after: .milliseconds(1), shutDownWhenReady)
        }
        perform { [self] _ in
            cluster.observers.willShutDown?(self)
            ownership.shutDown(addressGuard, at: machine.now)
            exitWhenOver(FinalDrain(at: machine.now))
        }
    }

    private func exitWhenOver(_ drain: FinalDrain) {
        var drain = drain
        let isIdle = cluster.now >= ownRequestsEndAt
        if let view, !drain.isOver(view, servesAddresses: true, isIdle: isIdle, at: machine.now) {
            return consensus.run(after: .milliseconds(2)) { [self, drain] in exitWhenOver(drain) }
        }
        perform { [self] _ in
            core.stepDown(at: machine.now)
            exitAsFollower()
        }
    }

    private func exitAsFollower() {
        if core.role == .leader { consensus.run(after: .microseconds(100), exitAsFollower) } else { machine.kill() }
    }

    // MARK: Input

    func receive(_ message: RaftMessage, from sender: SimulatedMachine, sentAt: Instant, isDatagram: Bool = false) {
        if message.isStepOfLease, cluster.options.releasedNodes.contains(machine.id) {
            cluster.fail("node \(machine.id) gets a message that 0.4.0 cannot read")
        }
        consensus.run { [self] in
            if isDatagram {
                core.stepDatagram(message, from: sender.id, at: machine.now)
            } else {
                core.step(message, from: sender.id, at: machine.now)
            }
            cluster.observers.didReceive?(message, sender, self, sentAt)
            turn(mayBeSkipped: message.isHeartbeatOrReply)
        }
    }

    func receive(_ notice: VirtualIPReleaseNotice) {
        if notice.cause == .processGone || notice.cause == .borrowerGone {
            forwarder?.handle(.gatewayDied(notice.node))
        }
        switch notice.cause {
        case .processGone, .leaseExpired:
            core.handleLeaderRelease(
                notice.term, by: notice.node, processGone: notice.cause == .processGone, at: machine.now)
        case .borrowerGone: core.handleBorrowerDeath(notice.node, boot: notice.bootID, at: machine.now)
        case .localLeaseEnded, .probe: break
        }
        lastNoticeAt = cluster.now
        for address in reports[notice.node]?.heldAddresses ?? [] {
            ownership.withState { $0.loneHolder.record(.releaseNotice(notice.node), of: address, at: machine.now) }
        }
        turn()
    }

    func hear(_ observation: LoneHolder.Observation, of address: IPAddress) {
        consensus.run { [self] in
            if observation == .routerAnswer { routerAnsweredAt = cluster.now }
            ownership.withState { $0.loneHolder.record(observation, of: address, at: machine.now) }
            turn()
        }
    }

    private func reportPeriodically() {
        sendReport()
        consensus.run(after: Self.reportInterval, reportPeriodically)
    }

    private func sendReport() {
        let stoppingFor = stoppingSince.map { (machine.now - $0).asStopTime }
        cluster.network.broadcastBulk(from: machine) { [id = machine.id, held] peer in
            (peer.reports[id], peer.stops[id]) = ((held, peer.machine.now), stoppingFor)
            peer.turn()
        }
    }

    // MARK: Turns

    /// - Parameter mayBeSkipped: Whether only a heartbeat or a timer woke the thread.
    func turn(mayBeSkipped: Bool = false) {
        var mayBeSkipped = mayBeSkipped
        _ = writes.detectStall(at: machine.now)
        core.setStorageStalled(writes.isStalled)
        repeat {
            let hasOnlyHeartbeats = processReady()
            let connected = cluster.network.connectedPeers(of: machine)
            let peers = connected.reduce(0) { $0 | 1 << $1.number } as UInt64
            if mayBeSkipped, hasOnlyHeartbeats, lastStatus?.role == core.role, lastStatus?.term == core.term,
                lastStatus?.leader != nil, scheduler.canSkipTurn(core.lease, peers, at: machine.now)
            {
                scheduler.extendLease(core.lease) { [self] in
                    ownership.didExtendLease($0, addressGuard, at: machine.now)
                }
                performOwnershipActions()
            } else {
                deprioritizeLeavingNodes(connected: connected)
                let status = core.status
                scheduler.recordTurn(status.lease, peers, runApplication(status, connected), at: machine.now)
            }
            mayBeSkipped = false
        } while core.hasPendingOutput
        consensus.setTimer(at: min(core.nextDeadline, scheduler.deadline, writes.nextDeadline)) { [self] in
            core.tick(at: machine.now)
            turn(mayBeSkipped: true)
        }
    }

    private func deprioritizeLeavingNodes(connected: [NodeID]) {
        guard let raft = lastStatus else { return }
        let stopping = connected.filter { stops[$0] != nil } + (isStopping ? [machine.id] : [])
        let successors = raft.membership.voters.filter { $0 != raft.leader }
        core.deprioritize(Set(raft.leavingNodes(stopping: stopping, among: successors, connected: connected)))
    }

    private func runApplication(_ status: RaftCoreStatus, _ connected: [NodeID]) -> RaftApplicationTurnResult {
        var conditions = AddressOwnership.Conditions(now: machine.now, raft: status, connected: connected)
        conditions.addresses = cluster.addresses
        conditions.isSpread = cluster.options.isSpread
        conditions.loans = state.loans.all
        conditions.avoided = state.drained
        conditions.isStale = machine.isStale
        conditions.placements = machine.placements
        let result = ownership.turn(conditions, addressGuard)
        performOwnershipActions()
        if status.role == .candidate, lastStatus?.role != .candidate {
            forwarder?.handle(.campaigning(lastTerm: status.last.term))
        }
        if connected != lastConnected { forwarder?.wake() }
        lastConnected = connected
        if held != addressGuard.held {
            held = addressGuard.held
            forwarder?.handle(.held(Set(held)))
            rebuilder.setHeld(held)
            consensus.run(after: cluster.draw(microseconds(100...2000)), sendReport)
        }
        view = AddressView(
            raft: status, loans: state.loans, isDrained: state.drained.contains(machine.id), connectedPeers: connected,
            heldAddresses: held, isAnycast: ownership.withState { $0.isAnycast },
            ingressBlock: addressGuard.ingressBlock, fence: addressGuard.fence, reports: reports, stops: stops)
        lastStatus = status
        mover.didPublishView()
        core.apply(result, at: machine.now)
        return result
    }

    private func performOwnershipActions() {
        for action in ownership.takeActions() {
            switch action {
            case .stepDown: perform { $0.core.resign(at: $0.machine.now) }
            case .reportLapse: perform { $0.core.recordLapse(at: $0.machine.now) }
            case .confirmSurrender(let term): perform { $0.core.didWithdrawLease(term, at: $0.machine.now) }
            case .propose(let change):
                cluster.count("changes of loans")
                machine.trace("proposes \(change.address) \(change.to)")
                cluster.observers.willPropose?(change, self)
                propose(.changeLoan(change))
            case .send(let packets): for packet in packets { cluster.network.send(packet, from: machine) }
            case .reportHeldAddresses, .reportIneligible: break
            }
        }
    }

    /// Does the work that the core has asked for. Returns whether that was nothing but heartbeats.
    private func processReady() -> Bool {
        var hasOnlyHeartbeats = true
        while case let ready = core.ready(), !ready.isEmpty {
            if let term = ready.surrenderedLease {
                ownership.didSurrender(lease: term, addressGuard, at: machine.now)
                performOwnershipActions()
            }
            for outgoing in ready.messages {
                cluster.observers.willSend?(outgoing.message, self)
                cluster.network.send(outgoing, from: machine)
                if core.needsDatagramCopy(of: outgoing.message) {
                    cluster.network.sendDatagram(outgoing, from: machine)
                }
            }
            if let ticket = ready.write { write(ticket) }
            if let successor = ready.abdication?.successor { request { $0.startTransfer(to: successor) } }
            for entry in ready.committed { apply(entry) }
            if let last = ready.committed.last { core.didApply(through: last.index, at: machine.now) }
            if let snapshot = ready.restore {
                cluster.count("snapshots installed")
                state = cluster.states[Self.number(of: snapshot.state)]
                core.didRestore(snapshot, at: machine.now)
            }
            hasOnlyHeartbeats =
                hasOnlyHeartbeats && ready.messages.allSatisfy(\.message.isHeartbeatOrReply) && ready.write == nil
                && ready.committed.isEmpty && ready.restore == nil && ready.surrenderedLease == nil
        }
        takeSnapshotIfDue()
        return hasOnlyHeartbeats
    }

    private func apply(_ entry: LogEntry) {
        guard case .command(_, let bytes) = entry.payload else { return }
        switch cluster.commands[Self.number(of: bytes)] {
        case .changeLoan(let change): if change.term == entry.term { _ = state.loans.apply(change) }
        case .drain(let node): state.drained.insert(node)
        case .transferLeadership(let target):
            ownership.withState { $0.requestTransfer(to: target, in: entry.term) }
            if core.role == .leader, core.term == entry.term, target != machine.id {
                mover.expectTransfer(in: entry.term)
            }
        }
    }

    // MARK: Disk

    private func write(_ ticket: RaftDiskWrite) {
        let delay = cluster.draw(machine.diskDelay ?? cluster.options.diskDelay)
        machine.diskFreeAt = max(machine.diskFreeAt, cluster.now) + delay
        writes.add(ticket.id, at: machine.now)
        consensus.run(after: machine.diskFreeAt - cluster.now) { [self] in
            if let hardState = ticket.hardState { machine.durable.hardState = hardState }
            if let snapshot = ticket.snapshot { (machine.durable.snapshot, machine.durable.entries) = (snapshot, []) }
            if let first = ticket.entries.first { machine.durable.entries.removeAll { $0.index >= first.index } }
            machine.durable.entries += ticket.entries
            writes.recordCompletion(through: ticket.id, at: machine.now)
            core.didPersist(ticket.id, at: machine.now)
            turn()
        }
    }

    /// The write is instantaneous, so it covers only entries that are already durable.
    private func takeSnapshotIfDue() {
        guard core.applied.number >= core.snapshotIndex.number + Self.entriesPerSnapshot,
            machine.durable.entries.contains(where: { $0.index == core.applied })
        else { return }
        cluster.count("snapshots")
        cluster.states.append(state)
        let snapshot = core.snapshot(ofAppliedState: Self.bytes(of: cluster.states.count - 1))
        machine.durable.snapshot = snapshot
        machine.durable.entries.removeAll { $0.index <= snapshot.index }
        core.didTakeSnapshot(snapshot, at: machine.now)
    }

    private static func bytes(of number: Int) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }

    private static func number(of bytes: [UInt8]) -> Int { bytes.reversed().reduce(0) { $0 << 8 | Int($1) } }
}

extension RaftMessage {
    fileprivate var isHeartbeatOrReply: Bool {
        switch self {
        case .heartbeat, .heartbeatReply: true
        default: false
        }
    }
}
