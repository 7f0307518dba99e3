import Posix
import Raft

/// Lets connections stay with their node when their address leaves. This is a pure state machine, which
/// `ConnectionForwarder` and the simulator run. docs/internals/forwarding.md explains it.
///
/// The *holder* of an address accepts new connections. The *owner* of a connection serves it, and gets its packets
/// from the holder's kernel.
package struct ConnectionForwarding {
    private struct Move {
        var id: UInt64
        var addresses: Set<IPAddress>
        /// The addresses that move too, but had no connection at the announcement.
        var idle: Set<IPAddress>
        var recipient: NodeID
        var isReported = false
    }

    package static let maxOwnership = OwnedConnections.maxOwnership
    /// Each address needs rules, routes and grants of its own, whose changes delay the renewals of the lease.
    static let maxAddressesPerMove = 32
    /// After this thread has stalled, its peers' messages get this long to arrive before their silence counts.
    private static let stallGrace = Nanoseconds.milliseconds(50)
    /// A grant must end before a client's first retransmission could reach a rebuilt copy of its connection.
    private static let minGrantDuration = Nanoseconds.milliseconds(160)
    /// A rebuild, and the first probes of the clients that it leaves, take this long.
    private static let resetDuration: Nanoseconds = .milliseconds(1500)
    private static let sharedSlots = ConnectionRebuildRecord.placeholderSlots

    private let grantDuration: Nanoseconds
    private let upgradePause: Nanoseconds
    private var isUpgrade: Bool
    private var nextTenure: UInt64
    private var owned: [OwnedConnections] = []
    /// Has the same addresses as `owned`, in the same order.
    private var forwarded: [ForwardedConnections] = []
    private var held: Set<IPAddress> = []
    private var paths: ForwardingPaths
    private var batches: BatchMigration
    /// The Ethernet addresses of the peers' interfaces.
    private var macs: [IPAddress: [NodeID: EthernetAddress]] = [:]
    private var move: Move?
    private var isStopping = false
    private var isInputFiltered = false
    private var nextSharedSlot = sharedSlots.lowerBound
    private var graceEnd = Instant.zero
    private var resetsEnd: Instant = .zero
    private var rules: [Rules] = []
    private var drain = Drain()
    private var exportedFlows: [TCPFlow] = []
    package private(set) var deadline = Instant.zero

    /// - Parameter seed: A random number, which tells this process's messages from those of an earlier one.
    package init(timing: RaftTiming, isUpgrade: Bool, seed: UInt64) {
        grantDuration = max(Self.minGrantDuration, timing.leaseDuration)
        upgradePause = timing.longLeaseDuration
        self.isUpgrade = isUpgrade
        nextTenure = seed
        paths = ForwardingPaths(nonce: UInt32(truncatingIfNeeded: seed))
        batches = BatchMigration(firstID: seed)
    }

    /// How long a holder waits for an owner that it has forwarded to. The owner's grant has expired by then.
    static func maxSilence(_ conditions: Conditions) -> Nanoseconds {
        max(conditions.policy.pauseTolerance, max(minGrantDuration, conditions.cluster.raft.longestLease) * 2)
    }

    // MARK: Queries

    /// The addresses whose connections must not be dropped when another node turns out to hold them.
    package var keptAddresses: Set<IPAddress> { Set(owned.filter(\.keepsConnections).map(\.address)) }

    package func takeoverPlans(_ policy: Policy, at now: Instant) -> [IPAddress: TakeoverPlan] {
        var plans: [IPAddress: TakeoverPlan] = [:]
        for (own, others) in zip(owned, forwarded) {
            plans[own.address] = others.plan(policy, at: now)
            plans[own.address]?.served.append(own.retainedFlows)
        }
        return plans
    }

    /// The times until which this node may serve the connections to the addresses that have left it.
    var grants: [IPAddress: Instant] {
        Dictionary(owned.filter(\.hasLeft).map { ($0.address, $0.grantedUntil) }) { first, _ in first }
    }

    package var pendingResets: PendingResets {
        PendingResets(ownersHeardAt: forwarded.map(\.ownersHeardAt).min() ?? .distantFuture, end: resetsEnd)
    }

    func ownedFlows(to address: IPAddress) -> Set<TCPFlow> { index(of: address).map { owned[$0].flows } ?? [] }

    /// The contents of the kernel's sets, from which a damaged table is repaired.
    var forwardedFlows: [IPAddress: [NodeID: Set<TCPFlow>]] {
        Dictionary(forwarded.map { ($0.address, $0.flows) }) { first, _ in first }
    }

    package var status: ForwardingStatus {
        var status = ForwardingStatus()
        // A node counts as an owner from the handover on, so that no report shows it without both.
        let away = owned.filter(\.isAway)
        status.ownedConnections = away.reduce(0) { $0 + $1.flows.count }
        status.endsAt = away.filter { !$0.flows.isEmpty }.map(\.endsAt).filter { $0 != .distantFuture }.max()
        status.obstacle = isInputFiltered ? MoveObstacle.firewall.description : nil
        status.blockedPeers = paths.blocked
        return status
    }

    /// A description of the first violated invariant, or nil if all hold. Debug builds and tests assert this after every
    /// event, and the simulator checks it after every turn.
    package var brokenInvariant: StaticString? {
        for own in owned {
            if let broken = own.brokenInvariant(isHeld: held.contains(own.address)) { return broken }
        }
        return nil
    }

    // MARK: Turns

    /// Handles one event, several that `canShareTurn`, or only the passing of time. The caller performs the actions in
    /// order, and calls again at `deadline` at the latest.
    package mutating func turn(_ events: [Event], _ conditions: Conditions) -> [Action] {
        var (actions, conditions): ([Action], Conditions) = ([], conditions)
        if isStopping { conditions.policy.ownerTimeout = conditions.policy.stopTimeout }
        if isInputFiltered { conditions.links = [:] }
        if conditions.now > deadline + Self.stallGrace { graceEnd = conditions.now + Self.stallGrace }
        (conditions.graceEnd, conditions.isStopping) = (graceEnd, isStopping)
        batches.pauseTolerance = conditions.policy.pauseTolerance
        for event in events {
            handle(event, conditions, &actions)
            assertInvariant(brokenInvariant == nil, "\(brokenInvariant ?? "") after an event")
        }
        if isInputFiltered { paths.forget() }
        paths.turn(
            conditions, isInUse: owned.contains { $0.state == .owning },
            hasConnections: owned.contains(where: \.hasLeft), &actions)
        let peers = paths.open
        for index in owned.indices {
            let awaitsCommit = batches.isImporting([owned[index].address])
            owned[index].turn(conditions, peers: peers, awaitsCommit: awaitsCommit, &actions)
            forwarded[index].turn(conditions, &actions)
        }
        turnBatches(at: conditions.now, &actions)
        reportMove(conditions, &actions)
        if !held.isEmpty, actions.contains(where: \.resetsClients) { resetsEnd = conditions.now + Self.resetDuration }
        assertInvariant(brokenInvariant == nil, "\(brokenInvariant ?? "") after a turn")
        deadline = (owned.map(\.deadline) + forwarded.map(\.deadline))
            .reduce(min(paths.deadline, batches.deadline(at: conditions.now)), min)
        return ordered(actions + changedRules(at: conditions.now) + changedDrain(at: conditions.now))
    }

    /// Peers and clients must see no effect of a turn before the kernel and the workers have been prepared for it.
    private func ordered(_ actions: [Action]) -> [Action] {
        func rank(_ action: Action) -> Int {
            switch action {
            // A worker cannot drop a connection that it is detaching for a drain.
            case .setDrain(let drain): drain.addresses.isEmpty ? 0 : 3
            case .adopt, .discard, .erase: 0
            case .resume: 1
            case .abort, .drop: 2
            case .changeFlows: 3
            case .setRules: 4
            case .grant, .captureProbes, .sendProbes, .finishExport: 5
            case .send, .share, .rebuild, .reset, .reportMove, .export, .restore: 6
            }
        }
        return actions.enumerated().sorted { (rank($0.element), $0.offset) < (rank($1.element), $1.offset) }
            .map(\.element)
    }

    private func index(of address: IPAddress) -> Int? { owned.firstIndex { $0.address == address } }

    private mutating func handle(_ event: Event, _ conditions: Conditions, _ actions: inout [Action]) {
        let now = conditions.now
        switch event {
        case .configured(let addresses): configure(addresses, conditions, &actions)
        case .held(let addresses): setHeld(addresses, conditions, &actions)
        case .campaigning(let lastTerm):
            for index in owned.indices {
                owned[index].prepareToGain(conditions, &actions)
                forwarded[index].campaign(after: lastTerm, at: now)
            }
        case .message(let message, let node): handle(message, from: node, conditions, &actions)
        case .probeArrived(let nonce, let address): paths.handleFrame(nonce, for: address)
        case .inputFiltered: isInputFiltered = true
        case .upgrading: batches.postpone(until: now + upgradePause)
        case .gatewayDied(let node): for index in forwarded.indices { forwarded[index].handleDeath(of: node) }
        case .conceded(let addresses):
            for index in addresses.compactMap(index(of:)) { owned[index].didSeeHolder(nil, at: now, &actions) }
        case .rebuilt(let address, let restored, let remaining):
            guard let index = index(of: address) else { return }
            forwarded[index].didRebuild(restored, remaining: remaining, &actions)
            owned[index].resetEnded(&actions)
            // Those that a predecessor has shared in this way would otherwise pass from holder to holder forever.
            let deferred = remaining.filter { !$0.isPlaceholder }
            if forwarded[index].isHeld { share(deferred.map(\.flow), &actions) }
        case .resetting(let flows):
            for index in forwarded.indices where forwarded[index].awaitsOwner {
                let deferred = flows.filter { $0.local.ip == forwarded[index].address }
                forwarded[index].deferResets(of: deferred)
                share(deferred, &actions)
            }
        case .move(let request): handle(request, conditions, &actions)
        case .offered(let batch):
            batches.discard(where: { $0.peer == batch.peer }, &actions)
            let index = index(of: batch.address)
            if let index, owned[index].state == .holding, forwarded[index].isForwarding(to: batch.peer) {
                actions.append(.restore(batch))
            } else {
                batches.didRestore(batch, nil, at: now, &actions)
            }
        case .restored(let batch, let flows):
            share(flows ?? [], &actions)
            batches.didRestore(batch, flows, at: now, &actions)
        case .exported(let flows, let timeout):
            exportedFlows = flows
            let delay = owned.map(\.grantDuration).first { $0.isSlow(at: now) }?.long(conditions) ?? .zero
            batches.didExport(timeout: flows.isEmpty ? nil : timeout + delay, at: now)
        case .released(let address):
            guard drain.addresses.contains(address), let holder = index(of: address).flatMap({ owned[$0].holder })
            else { return }
            batches.export(address, to: holder, &actions)
        }
    }

    private mutating func configure(_ addresses: [IPAddress], _ conditions: Conditions, _ actions: inout [Action]) {
        for index in owned.indices.reversed() where !addresses.contains(owned[index].address) {
            var (own, others) = (owned.remove(at: index), forwarded.remove(at: index))
            own.remove(at: conditions.now, &actions)
            others.remove(&actions)
            macs[own.address] = nil
        }
        for address in addresses where index(of: address) == nil {
            nextTenure &+= 1 << 32
            var own = OwnedConnections(address, tenure: nextTenure, grantDuration: grantDuration)
            var others = ForwardedConnections(address, grantDuration: grantDuration, at: conditions.now)
            if held.contains(address) {
                own.gain(conditions, &actions)
                others.gain(conditions, &actions)
                others.didRebuild([], remaining: [], &actions)
            } else if isUpgrade {
                own.inherit(conditions, findingPathsFor: upgradePause)
            }
            if isUpgrade { others.inherit(at: conditions.now) }
            owned.append(own)
            forwarded.append(others)
        }
        isUpgrade = isUpgrade && addresses.isEmpty
    }

    private mutating func setHeld(_ addresses: Set<IPAddress>, _ conditions: Conditions, _ actions: inout [Action]) {
        held = addresses
        batches.setHeld(addresses)
        for index in owned.indices where forwarded[index].isHeld != addresses.contains(owned[index].address) {
            if forwarded[index].isHeld {
                owned[index].lose(conditions, &actions)
                forwarded[index].lose()
            } else {
                owned[index].gain(conditions, &actions)
                forwarded[index].gain(conditions, &actions)
                share(owned[index].retainedFlows, &actions)
            }
        }
    }

    /// Tells the peers of connections that are on no owner's list any more, and that the workers share later or never.
    /// Their clients could otherwise wait forever if this node failed.
    private mutating func share(_ flows: some Collection<TCPFlow>, _ actions: inout [Action]) {
        let records = flows.prefix(Self.sharedSlots.count).map { flow in
            nextSharedSlot =
                Self.sharedSlots.contains(nextSharedSlot + 1) ? nextSharedSlot + 1 : Self.sharedSlots.lowerBound
            return ConnectionRebuildRecord(slot: nextSharedSlot, local: flow.local, peer: flow.peer, idleState: nil)
        }
        actions += records.chunks(of: ConnectionRebuildRecordBatch.maxRecords).map { .share(Array($0)) }
    }

    private mutating func handle(
        _ message: ForwardingMessage, from node: NodeID, _ conditions: Conditions, _ actions: inout [Action]
    ) {
        let now = conditions.now
        switch message {
        case .hello: paths.handleHello(from: node)
        case .probeRequest(let nonce, let targets): paths.handleRequest(nonce, targets, from: node, &actions)
        case .probeSent(let nonce): paths.handleSent(nonce, by: node, at: now)
        case .upgrading:
            for index in forwarded.indices { forwarded[index].expectSilence(of: node, until: now + upgradePause) }
            if owned.contains(where: { $0.holder == node }) { batches.postpone(until: now + upgradePause) }
        case .report(let report):
            guard let index = index(of: report.address) else { return }
            macs[report.address, default: [:]][node] = report.mac
            // A peer that has restarted may have held the address alone, and no longer knows it.
            let mayHaveHeld: Bool =
                conditions.allowsLoneHolders && report.role == .none && forwarded[index].startsTenure(report, of: node)
            if report.role == .holder || mayHaveHeld { owned[index].didSeeHolder(node, at: now, &actions) }
            if mayHaveHeld || forwarded[index].revealsMissedTenure(report, of: node) {
                owned[index].didMissSuccessor(at: now, &actions)
            }
            forwarded[index].handle(report, from: node, conditions, &actions)
        case .reply(let reply):
            guard let index = index(of: reply.address) else { return }
            macs[reply.address, default: [:]][node] = reply.mac
            if case .granted = reply.verdict { forwarded[index].handleGrant(reply, from: node, at: now) }
            let previous = owned[index].holder
            owned[index].handle(reply, from: node, conditions, &actions)
            if owned[index].holder != previous { batches.resetFailures() }
        case .batchReply(let id, let isAccepted):
            batches.handleReply(id, isAccepted: isAccepted, from: node, at: now, &actions)
        case .batchAborted(let id): batches.discard(where: { $0.id == id && $0.peer == node }, &actions)
        case .batchCommitted(let id) where batches.hasAdopted(id, from: node):
            actions.append(.send(.batchAdopted(id), to: node))
        case .batchCommitted(let id):
            guard let commit = batches.handleCommit(id, from: node), let index = index(of: commit.batch.address)
            else { return }
            actions += [.adopt(commit.batch, onlyTLS: commit.wasAddressLost), .send(.batchAdopted(id), to: node)]
            forwarded[index].didImport(commit.flows, from: node, &actions)
            owned[index].add(commit.flows)
        case .batchAdopted(let id):
            guard let batch = batches.handleAdopted(id, by: node) else { return }
            actions.append(.finishExport(batch, relayingTo: macs[batch.address]?[node]))
            if let index = index(of: batch.address) { owned[index].didMigrate(exportedFlows, at: now) }
        }
    }

    // MARK: Planned moves

    private mutating func handle(_ request: MoveRequest, _ conditions: Conditions, _ actions: inout [Action]) {
        switch request {
        case .announce(let id, let addresses, let recipient):
            // An address without a carrier moves as in a failover if the fallback would cut the streams of another.
            let linked: Set<IPAddress> = addresses.filter { conditions.links[$0] != nil }
            guard paths.open.contains(recipient),
                linked == addresses || linked.contains(where: { !isIdle($0, conditions) })
            else { return actions.append(.reportMove(id, isInputFiltered ? .firewall : .noPath(recipient))) }
            let idle: Set<IPAddress> =
                linked.count > Self.maxAddressesPerMove ? linked.filter { isIdle($0, conditions) } : []
            let addresses = linked.subtracting(idle)
            if addresses.count > Self.maxAddressesPerMove { return actions.append(.reportMove(id, .tooManyAddresses)) }
            paths.probeNow(recipient)
            move = Move(id: id, addresses: addresses, idle: idle, recipient: recipient)
            for index in addresses.compactMap(index(of:)) {
                owned[index].stay(at: conditions.now, &actions)
                owned[index].leave(to: recipient, isFinal: false, forwarded: forwarded[index].served, conditions)
            }
        case .complete(let id):
            guard let announced = move, announced.id == id else { return }
            let late = announced.idle.filter { !conditions.listNewConnections($0).isEmpty }
            for index in late.compactMap(index(of:)) {
                owned[index].leave(to: announced.recipient, isFinal: false, conditions)
            }
            let addresses = announced.addresses.union(late)
            move = Move(id: id, addresses: addresses, idle: [], recipient: announced.recipient)
            for index in addresses.compactMap(index(of:)) {
                owned[index].leave(to: announced.recipient, isFinal: true, conditions)
            }
        case .cancel:
            guard let addresses = move.take()?.addresses else { return }
            for index in owned.indices where addresses.contains(owned[index].address) {
                owned[index].stay(at: conditions.now, &actions)
            }
        case .stop: isStopping = true
        }
    }

    private func isIdle(_ address: IPAddress, _ conditions: Conditions) -> Bool {
        index(of: address).map { forwarded[$0].owners.isEmpty } == true && conditions.listConnections(address).isEmpty
    }

    private mutating func reportMove(_ conditions: Conditions, _ actions: inout [Action]) {
        guard let move, !move.isReported, paths.hasResult(move.recipient), !batches.isImporting(move.addresses)
        else { return }
        let indices = owned.indices.filter { move.addresses.contains(owned[$0].address) }
        // An address that has lapsed and returned is no obstacle. The move times out, and announces it again.
        if indices.contains(where: { owned[$0].state == .holding }) { return }
        var obstacle: MoveObstacle? =
            !paths.open.contains(move.recipient) || indices.count < move.addresses.count
            ? .noPath(move.recipient)
            : indices.compactMap { owned[$0].obstacle(toMovingTo: move.recipient) }.first
        guard obstacle != nil || indices.allSatisfy({ owned[$0].isStored(by: move.recipient) }) else { return }
        // The fallback lets the requests of local clients finish, but it would cut the streams of all addresses.
        if obstacle == nil, indices.allSatisfy({ owned[$0].flows.isEmpty }) {
            obstacle = indices.compactMap { owned[$0].unforwardableClient }.first.map { .localClient($0) }
        }
        self.move?.isReported = true
        for index in indices where obstacle == nil { owned[index].handOverIfFinal(at: conditions.now, &actions) }
        actions.append(.reportMove(move.id, obstacle))
    }

    // MARK: The kernel and the workers

    private mutating func turnBatches(at now: Instant, _ actions: inout [Action]) {
        let served = owned.filter { $0.state != .none }.map(\.address)
        batches.discard(where: { !served.contains($0.address) }, &actions)
        let isDropping = actions.contains { if case .drop = $0 { true } else { false } }
        let holders = Dictionary(owned.map { ($0.address, $0.holder) }) { first, _ in first }
        let receiving = owned.filter { !isDropping && ($0.state == .holding || $0.isGranted(at: now)) }.map(\.address)
        batches.turn(
            at: now, isWanted: { !isDropping && holders[$0.address] == $0.peer }, mayReceive: receiving.contains,
            &actions)
    }

    private mutating func changedRules(at now: Instant) -> [Action] {
        let current = zip(owned, forwarded).map { own, others in
            let owners = others.owners
            let peers = own.needsGrant || !owners.isEmpty ? macs[own.address] ?? [:] : [:]
            return Rules(
                address: own.address, suppressesResets: others.suppressesResets(at: now) || own.isAway,
                isOwner: own.needsGrant, owners: owners, peers: peers.sorted { $0.key < $1.key }.map(\.value),
                isSuspended: own.mustNotSend(at: now))
        }
        guard current != rules else { return [] }
        rules = current
        return [.setRules(current)]
    }

    /// Connections whose time is up come first, because the workers follow one drain at a time.
    private mutating func changedDrain(at now: Instant) -> [Action] {
        let ending = owned.filter { $0.state == .owning && now >= $0.endsAt }
        let granted = batches.isBackingOff(at: now) ? [] : owned.filter { $0.isGranted(at: now) }
        let draining = ending.isEmpty ? granted : ending
        var current = Drain()
        if !draining.isEmpty {
            current.addresses = Set(draining.map(\.address))
            current.holders = Set(draining.compactMap(\.holder))
            current.migrates = batches.migrates && draining.allSatisfy { $0.isGranted(at: now) }
            current.isFinal = !ending.isEmpty
        }
        guard current != drain else { return [] }
        drain = current
        return [.setDrain(current)]
    }
}

extension ConnectionForwarding.Action {
    fileprivate var resetsClients: Bool {
        if case .rebuild(let flows, _) = self { return !flows.isEmpty }
        if case .reset = self { return true }
        return false
    }
}
