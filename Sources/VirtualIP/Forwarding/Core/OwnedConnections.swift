import Posix
import Raft

/// This node's own connections to one virtual address: it tells its peers of them, and keeps serving them under the
/// holder's grant once the address has left.
struct OwnedConnections {
    typealias Action = ConnectionForwarding.Action
    typealias Conditions = ConnectionForwarding.Conditions

    enum State: Equatable {
        case none, holding
        /// A planned move is announcing the connections, and has blocked new ones if `isFinal`.
        case leaving(isFinal: Bool)
        /// The next holder has all connections, so none of them is rebuilt if the address leaves now.
        case handingOver
        case suspended, owning
    }

    /// The reports to one peer.
    private struct Stream {
        var pending: ArraySlice<(flow: TCPFlow, isAdded: Bool)>
        var startedAt: Instant
        var sent: UInt32 = 0
        var acknowledged: UInt32 = 0
        var role: ConnectionReport.Role?
        var sentAt = Instant.zero
        var nextAt = Instant.zero
        /// The values of `sent` after the last report that was no mere repetition, and after the first whole list as an owner.
        var changedAt: UInt32 = 0
        var listedAt: UInt32?

        /// Repetitions do not count, because some are always on their way over a slow link.
        var isAcknowledged: Bool { acknowledged >= changedAt }
    }

    static let maxConnections = 1 << 18
    /// No connection outlasts its address by more than this, unless the node file says so.
    static let maxOwnership = Nanoseconds.seconds(3600)
    static let holderReportInterval = Nanoseconds.seconds(1)
    /// A move whose address is still here after this time has failed.
    private static let leavingTimeout = PlannedMove.handoverTimeout * 3
    /// How long an owner waits for a grant, in addition to `pauseTolerance`.
    static let grantTimeout = Nanoseconds.seconds(10)
    private static let unforwardableTimeout = Nanoseconds.seconds(1)
    private static let briefLapse = Nanoseconds.seconds(2)
    private static let maxFinalMigration = Nanoseconds.seconds(5)

    let address: IPAddress
    private(set) var grantDuration: GrantDuration
    private(set) var state = State.none
    private var stateSince = Instant.zero
    private var tenure: UInt64
    private(set) var flows: Set<TCPFlow> = []
    /// The connections that continue elsewhere. The kernel may keep listing one that no worker could drop.
    private var refused: Set<TCPFlow> = []
    /// Those of `refused` that the next holder of a planned move cannot forward to. They end unless they migrate soon.
    private var unforwardable: Set<TCPFlow> = []
    private var recipient: NodeID?
    private var flowsAtGain: Set<TCPFlow> = []
    /// The suspended connections that this holder has continued because it had heard of no successor.
    private var resumedFlows: Set<TCPFlow> = []
    private var streams: [NodeID: Stream] = [:]
    private var nextListing = Instant.zero
    /// Whether peers are told to wait for this node if it falls silent.
    private var canResume = false
    /// Until then, a peer without an open path may merely not have been probed by this process yet.
    private var pathsKnownAt = Instant.zero

    private var evidence: SuccessorEvidence = SuccessorEvidence()
    /// The last time at which no node held the address, and none can have given up these connections before.
    private var vacantAt: Instant = .zero
    /// Whether the connections that can be rebuilt are certain to exist nowhere else.
    private var hasDroppedRebuildable = false
    private(set) var grantedUntil = Instant.zero
    /// Whether the grant has expired at some time since the last listing.
    private var hasLapsed = false
    /// The connections that have ended without a grant, so that no RST or report of it may have left this node.
    private var endedSilently: Set<TCPFlow> = []

    private(set) var endsAt = Instant.distantFuture
    private var timeout: Nanoseconds?
    private var lastMigrationAt = Instant.zero
    private(set) var deadline = Instant.distantFuture

    init(_ address: IPAddress, tenure: UInt64, grantDuration: Nanoseconds) {
        self.address = address
        self.tenure = tenure
        self.grantDuration = GrantDuration(short: grantDuration)
    }

    /// Whether the connections survive the loss of the address.
    var keepsConnections: Bool {
        switch state {
        case .none: false
        case .holding, .leaving: canResume
        case .handingOver, .suspended, .owning: true
        }
    }

    /// The connections that continue here if the address returns, or that did when it last returned.
    var retainedFlows: Set<TCPFlow> { state == .owning ? flows : state == .holding ? flowsAtGain : [] }

    var holder: NodeID? { evidence.holder?.node }

    var needsGrant: Bool { state != .none && state != .holding }

    var hasLeft: Bool { state == .suspended || state == .owning }

    /// Whether the address has left, or may do so at any moment.
    var isAway: Bool { state == .handingOver || hasLeft }

    func isGranted(at now: Instant) -> Bool { state == .owning && holder != nil && now < grantedUntil }

    /// The gate suffices for a brief lapse, unless another node may have rebuilt connections that use another interface.
    func mustNotSend(at now: Instant) -> Bool {
        if state == .suspended, evidence.seenAt != nil { return true }
        return hasLeft && now >= max(grantedUntil, stateSince) + Self.briefLapse
    }

    /// A description of the first violated rule among the fields, or nil if all hold.
    func brokenInvariant(isHeld: Bool) -> StaticString? {
        if isHeld != (state != .none && !hasLeft) { return "the state disagrees with whether the address is held" }
        if flows.count > Self.maxConnections { return "too many connections are listed" }
        if endedSilently.count > Self.maxConnections { return "too many connections await a reset" }
        if !flows.isDisjoint(with: refused) { return "a connection that continues elsewhere is listed" }
        if !unforwardable.isSubset(of: refused) { return "a connection that cannot be forwarded may be listed" }
        if hasDroppedRebuildable, !hasLeft { return "connections count as dropped although the address has not left" }
        if timeout == nil, endsAt != .distantFuture { return "the ownership ends without a timeout" }
        if !needsGrant {
            if !flows.isEmpty || !refused.isEmpty { return "connections are listed although none needs a grant" }
            if streams.values.contains(where: { !$0.pending.isEmpty }) { return "forgotten connections are reported" }
        }
        if state != .owning {
            if holder != nil { return "a node that is not an owner has a holder" }
            if timeout != nil { return "a node that is not an owner has an owner's timeout" }
            if grantedUntil != .zero, state != .handingOver { return "a node that is not an owner has a grant" }
        }
        return nil
    }

    private var role: ConnectionReport.Role {
        switch state {
        case .none: .none
        case .holding: canResume ? .holder : .none
        case .leaving(let isFinal): isFinal ? .owner : .holder
        case .suspended: .suspended
        case .handingOver, .owning: .owner
        }
    }

    private mutating func enter(_ state: State, at now: Instant) {
        (self.state, stateSince) = (state, now)
    }

    /// Forgets the connections, either because they have ended or because this node holds their address.
    private mutating func clear(entering state: State, at now: Instant, _ actions: inout [Action]) {
        enter(state, at: now)
        if grantedUntil > now { actions.append(.grant(address, until: .zero)) }
        (flows, refused, unforwardable, streams, grantedUntil) = ([], [], [], [:], .zero)
        (endsAt, timeout, hasDroppedRebuildable) = (.distantFuture, nil, false)
        evidence.forgetHolders()
    }

    private mutating func dropAll(at now: Instant, _ actions: inout [Action]) {
        clear(entering: .none, at: now, &actions)
        actions.append(.drop(.all([address])))
    }

    /// Call this only once the address has left.
    private func successor(grantor: SuccessorEvidence.Holder? = nil, _ conditions: Conditions)
        -> SuccessorEvidence.Successor
    {
        if state == .owning {
            return evidence.successor(owningSince: stateSince - grantDuration.short, grantor: grantor, conditions)
        }
        let grant: Nanoseconds =
            grantDuration.isSlow(at: conditions.now) ? grantDuration.long(conditions) : grantDuration.short
        return evidence.successor(suspendedSince: stateSince, grantor: grantor, grantWait: grant * 3, conditions)
    }

    private mutating func dropRebuildable(_ actions: inout [Action]) {
        if !hasDroppedRebuildable { actions.append(.drop(.rebuildable(address, among: flows))) }
        (hasDroppedRebuildable, nextListing) = (true, .zero)
    }

    private mutating func recordSilentEnd(of ended: [TCPFlow]) {
        endedSilently.formUnion(ended.prefix(max(Self.maxConnections - endedSilently.count, 0)))
    }

    /// Call this when a holder can be reached, or when this node has become one.
    mutating func resetEnded(_ actions: inout [Action]) {
        if !endedSilently.isEmpty { actions.append(.reset(ConnectionRebuildRecord.all(of: endedSilently))) }
        endedSilently = []
    }

    // MARK: The address comes and goes

    mutating func gain(_ conditions: Conditions, _ actions: inout [Action]) {
        prepareToGain(conditions, &actions)
        flowsAtGain = state == .owning ? flows : []
        resumedFlows = state == .suspended && successor(conditions) == .nobody ? flows : []
        clear(entering: .holding, at: conditions.now, &actions)
        tenure &+= 1
    }

    /// Drops what another holder may have taken over, before a claim lets its packets in again.
    mutating func prepareToGain(_ conditions: Conditions, _ actions: inout [Action]) {
        guard hasLeft, successor(conditions) != .nobody else { return }
        // After so long, the other holder has reset the clients.
        if state == .suspended, let seenAt = evidence.seenAt,
            conditions.now - max(seenAt, vacantAt) > conditions.policy.pauseTolerance
        {
            actions.append(.drop(.flows(address, flows)))
            clear(entering: .none, at: conditions.now, &actions)
        } else {
            dropRebuildable(&actions)
        }
    }

    mutating func lose(_ conditions: Conditions, _ actions: inout [Action]) {
        guard keepsConnections else { return clear(entering: .none, at: conditions.now, &actions) }
        enter(state == .handingOver ? .owning : .suspended, at: conditions.now)
        // A process that was stopped reads its peers' messages before it notices the loss.
        if evidence.seenAt.map({ conditions.now - $0 > VirtualIPOwnershipTracker.evidenceLifetime }) == true {
            evidence.seenAt = nil
        }
        if state == .suspended {
            nextListing = .zero
            // The move has failed, so the holder must check these connections like all others.
            refused.subtract(unforwardable)
            unforwardable = []
        }
    }

    /// Continues the connections that the old process of an upgrade served without their address.
    mutating func inherit(_ conditions: Conditions, findingPathsFor time: Nanoseconds) {
        let (now, raft) = (conditions.now, conditions.cluster.raft)
        grantDuration.didShareRecords(with: raft.membership.allVoters.filter { $0 != raft.id }, at: now)
        enter(.owning, at: now)
        (grantedUntil, pathsKnownAt) = (now, now + time)
    }

    mutating func remove(at now: Instant, _ actions: inout [Action]) {
        if hasLeft { dropAll(at: now, &actions) }
    }

    mutating func didSeeHolder(_ node: NodeID?, at now: Instant, _ actions: inout [Action]) {
        // A grant is better evidence, because the holder may have sent this before a pause.
        if state == .none { resetEnded(&actions) }
        if state != .suspended || evidence.seenAt == nil { evidence.seenAt = now }
        if let node, needsGrant, node != holder { streams[node]?.nextAt = .zero }
    }

    /// A copy that is behind its client would give it neither data nor a reset. Late news drops nothing, because most
    /// connections that are left by then work.
    mutating func didMissSuccessor(at now: Instant, _ actions: inout [Action]) {
        if !resumedFlows.isEmpty, now <= stateSince + Self.grantTimeout {
            actions.append(.drop(.rebuildable(address, among: resumedFlows)))
        }
        resumedFlows = []
    }

    // MARK: Planned moves

    /// - Parameter forwarded: The other owners' connections. This kernel has a half-open socket for one of them if both
    ///   nodes got its SYN, and the next holder must not forward its packets here.
    mutating func leave(to recipient: NodeID, isFinal: Bool, forwarded: [Set<TCPFlow>] = [], _ conditions: Conditions) {
        guard state == .holding && !isFinal || state == .leaving(isFinal: false) else { return }
        enter(.leaving(isFinal: isFinal), at: conditions.now)
        self.recipient = recipient
        if isFinal {
            let new = conditions.listNewConnections(address)
            add(new)
            exclude(new.filter { flows.contains($0) && conditions.isFromThisMachine($0) })
        } else {
            for others in forwarded { refused.formUnion(others) }
            list(conditions)
            exclude(flows.filter(conditions.isFromThisMachine))
        }
        // A listing during the handover would take processor time from it.
        nextListing = conditions.now + .milliseconds(50)
        for node in streams.keys { streams[node]?.nextAt = .zero }
    }

    private mutating func exclude(_ listed: Set<TCPFlow>) {
        unforwardable.formUnion(listed)
        refused.formUnion(listed)
        change(added: [], removed: Array(listed))
    }

    /// Adds the connections that have arrived since the move was announced, or since the address left.
    mutating func add(_ new: some Sequence<TCPFlow>) {
        guard needsGrant else { return }
        let room = max(Self.maxConnections - flows.count, 0)
        change(added: Array(new.filter { !flows.contains($0) && !refused.contains($0) }.prefix(room)), removed: [])
    }

    mutating func stay(at now: Instant, _ actions: inout [Action]) {
        switch state {
        case .leaving, .handingOver: clear(entering: .holding, at: now, &actions)
        case .none, .holding, .suspended, .owning: break
        }
    }

    /// The holder grants itself the time until the next one does.
    mutating func handOverIfFinal(at now: Instant, _ actions: inout [Action]) {
        guard state == .leaving(isFinal: true) else { return }
        enter(.handingOver, at: now)
        extendGrant(to: now + grantDuration.short, &actions)
    }

    func isStored(by node: NodeID) -> Bool {
        streams[node].map { $0.pending.isEmpty && $0.isAcknowledged && $0.role == role } == true
    }

    func obstacle(toMovingTo node: NodeID) -> ConnectionForwarding.MoveObstacle? {
        guard case .leaving(let isFinal) = state else { return .addressLost }
        return !isFinal && isStored(by: node) && flows.count >= Self.maxConnections ? .tooManyConnections : nil
    }

    /// A client whose packets cannot be forwarded, while the move can still fall back on migration.
    var unforwardableClient: SocketAddress? {
        guard state == .leaving(isFinal: false) else { return nil }
        // The kernel lists both ends of a local connection, and the client's port is usually the higher one.
        return unforwardable.map(\.peer).max { $0.port < $1.port }
    }

    mutating func didMigrate(_ migrated: [TCPFlow], at now: Instant) {
        lastMigrationAt = now
        unforwardable.subtract(migrated)
        change(added: [], removed: migrated.filter(flows.contains))
    }

    // MARK: Replies

    mutating func handle(
        _ reply: ConnectionReportReply, from node: NodeID, _ conditions: Conditions, _ actions: inout [Action]
    ) {
        guard reply.tenure == tenure, let stream = streams[node], reply.sentAt >= stream.startedAt,
            reply.sentAt <= conditions.now
        else { return }
        streams[node]?.acknowledged = reply.sequence &+ 1
        if case let new = reply.refused.filter(flows.contains), !new.isEmpty {
            if case .leaving = state, node == recipient {
                exclude(Set(new))
            } else if hasLeft, reply.sentAt >= stateSince {
                refused.formUnion(new)
                change(added: [], removed: new)
                actions.append(.drop(.flows(address, Set(new))))
            }
        }
        if reply.verdict != .resend, let listedAt = stream.listedAt, reply.sequence &+ 1 >= listedAt {
            grantDuration.didStoreList(on: node)
        }
        switch reply.verdict {
        case .stored: break
        case .resend: streams[node] = nil
        case .revoked: if hasLeft { dropAll(at: conditions.now, &actions) }
        case .granted(let leaderTerm, let applied):
            grantDuration.didGetReply(toReportSentAt: reply.sentAt, at: conditions.now)
            let end = reply.sentAt + grantDuration.current(conditions)
            let isRecent = conditions.now < reply.sentAt + grantDuration.long(conditions)
            // After a lapse, tunnels to a backend that the cluster has deselected must close before they continue.
            let isCurrent = conditions.now < grantedUntil || conditions.cluster.raft.applied >= applied
            guard hasLeft, isCurrent, !conditions.policy.isStale, isRecent else { return }
            let grantor: SuccessorEvidence.Holder = SuccessorEvidence.Holder(node: node, leaderTerm: leaderTerm)
            if successor(grantor: grantor, conditions) == .unknown { dropRebuildable(&actions) }
            if state == .suspended { (hasDroppedRebuildable, state) = (false, .owning) }
            evidence.recordGrant(by: grantor, ofReportSentAt: reply.sentAt)
            if end > conditions.now { extendGrant(to: end, &actions) }
        }
    }

    private mutating func extendGrant(to end: Instant, _ actions: inout [Action]) {
        guard end > grantedUntil else { return }
        grantedUntil = end
        actions.append(.grant(address, until: end))
    }

    // MARK: Turns

    /// - Parameters:
    ///   - peers: The nodes whose forwarded frames reach this one.
    ///   - awaitsCommit: Whether a batch of connections may yet be added.
    mutating func turn(_ conditions: Conditions, peers: [NodeID], awaitsCommit: Bool, _ actions: inout [Action]) {
        let now = conditions.now
        deadline = .distantFuture
        canResume = conditions.policy.pauseTolerance > .zero && !peers.isEmpty
        if state != .none, !hasLeft {
            let uninformed = conditions.cluster.connectedPeers.filter { streams[$0]?.listedAt == nil }
            grantDuration.didShareRecords(with: uninformed, at: now)
            evidence.recordTerm(holding: address, conditions.cluster.raft)
        }
        switch state {
        case .none, .holding: break
        case .leaving, .handingOver:
            if now >= stateSince + Self.leavingTimeout {
                stay(at: now, &actions)
            } else if state == .handingOver, grantedUntil < now + renewalInterval * 3 {
                extendGrant(to: now + grantDuration.short, &actions)
            }
            // A node that keeps the address after all, as one without a quorum may, accepts connections again.
            if state == .handingOver, now >= nextListing { list(conditions) }
            deadline = now + renewalInterval
        case .suspended, .owning: serve(conditions, peers: peers, awaitsCommit: awaitsCommit, &actions)
        }
        report(to: peers.filter(conditions.cluster.connectedPeers.contains), conditions, &actions)
    }

    private var renewalInterval: Nanoseconds { grantDuration.short / 4 }

    private mutating func serve(
        _ conditions: Conditions, peers: [NodeID], awaitsCommit: Bool, _ actions: inout [Action]
    ) {
        let (now, policy) = (conditions.now, conditions.policy)
        if now >= grantedUntil { hasLapsed = true }
        if now >= nextListing {
            let ended = list(conditions)
            if hasLapsed { recordSilentEnd(of: ended) }
            hasLapsed = false
        }
        if now < grantedUntil { resetEnded(&actions) }
        // Until the clients have learnt of the next holder, the grant lets this node forward earlier owners' packets.
        let isHandingOver = now < min(grantedUntil, stateSince + renewalInterval)
        if !unforwardable.isEmpty, now >= stateSince + Self.unforwardableTimeout {
            actions += [.abort(unforwardable), .drop(.flows(address, unforwardable))]
            unforwardable = []
        }
        if flows.isEmpty, unforwardable.isEmpty, !isHandingOver, !awaitsCommit {
            return clear(entering: .none, at: now, &actions)
        }
        let lastContact = max(grantedUntil, evidence.confirmedAt, stateSince)
        let isHeldByOutsider = conditions.cluster.reports.contains {
            !peers.contains($0.key) && $0.value.at > max(lastContact, pathsKnownAt)
                && $0.value.heldAddresses.contains(address)
        }
        // While nobody else holds the address, it may yet return to a suspended owner.
        let waitingSince: Instant? = (state == .owning ? lastContact : evidence.seenAt).map { max($0, vacantAt) }
        // Only a holder resets clients, so the wait starts again after a time without one.
        if let waitingSince, now - waitingSince <= policy.pauseTolerance, conditions.cluster.isVacant(address) {
            vacantAt = now
        }
        // It cannot return to a node that stops.
        let hasTimedOut =
            conditions.isStopping && state == .suspended
            ? now - stateSince > ConnectionForwarding.maxSilence(conditions)
            : waitingSince.map { now - $0 > policy.pauseTolerance + Self.grantTimeout } == true
        if isHeldByOutsider { resetEnded(&actions) } else if hasTimedOut { recordSilentEnd(of: Array(flows)) }
        if isHeldByOutsider || hasTimedOut { return dropAll(at: now, &actions) }
        deadline = min(nextListing, now + renewalInterval)
        switch successor(conditions) {
        // Stale copies would also keep the holder's connections from migrating back in a move without forwarding.
        case .unknown: if !hasDroppedRebuildable { dropRebuildable(&actions) }
        case .nobody: if isGranted(at: now) { hasDroppedRebuildable = false }
        case .direct: break
        }
        guard state == .owning else { return }
        if timeout != policy.ownerTimeout {
            timeout = policy.ownerTimeout
            endsAt = min(now + policy.ownerTimeout, stateSince + max(policy.ownerTimeout, Self.maxOwnership))
        }
        let lastChance = min(max(endsAt, lastMigrationAt), endsAt + Self.maxFinalMigration)
        if now >= lastChance + PlannedMove.maxBlockTime { dropAll(at: now, &actions) }
    }

    /// Listings are frequent at first, when late handshakes complete and most connections end, unless they are long.
    ///
    /// - Returns: The connections that have ended since the last listing.
    @discardableResult
    private mutating func list(_ conditions: Conditions) -> [TCPFlow] {
        var current = conditions.listConnections(address)
        if !refused.isEmpty {
            refused.formIntersection(current)
            unforwardable.formIntersection(current)
            current.subtract(refused)
        }
        if current.count > Self.maxConnections { current = Set(current.prefix(Self.maxConnections)) }
        let added = current.filter { !flows.contains($0) }
        let hasAll = current.count - added.count == flows.count
        let removed = hasAll ? [] : Array(flows.subtracting(current))
        change(added: Array(added), removed: removed)
        let interval = min((conditions.now - stateSince) / 4, .milliseconds(500))
        let cost = min(Nanoseconds.microseconds(10) * UInt64(flows.count), .milliseconds(200))
        nextListing = conditions.now + max(interval, cost, .milliseconds(20))
        return removed
    }

    private mutating func change(added: [TCPFlow], removed: [TCPFlow]) {
        if added.isEmpty, removed.isEmpty { return }
        flows.subtract(removed)
        flows.formUnion(added)
        let changes = removed.map { (flow: $0, isAdded: false) } + added.map { (flow: $0, isAdded: true) }
        for node in streams.keys { streams[node]?.pending += changes }
    }

    /// Changes go out at once, but only one report at a time, so that a long list cannot fill the lane.
    private mutating func report(to peers: [NodeID], _ conditions: Conditions, _ actions: inout [Action]) {
        guard let mac = conditions.links[address] else { return }
        let now = conditions.now
        streams = streams.filter { peers.contains($0.key) }
        for node in peers {
            var stream =
                streams.removeValue(forKey: node)
                ?? Stream(pending: flows.map { (flow: $0, isAdded: true) }[...], startedAt: now)
            let hasNews = stream.role != role || !stream.pending.isEmpty && stream.isAcknowledged
            if hasNews || now >= stream.nextAt {
                // Only the last change of a connection counts.
                let changes = Dictionary(stream.pending.prefix(ConnectionReport.maxChanges).map { ($0, $1) }) { $1 }
                stream.pending = stream.pending.dropFirst(ConnectionReport.maxChanges)
                let report = ConnectionReport(
                    address: address, role: role, tenure: tenure, sequence: stream.sent,
                    added: changes.filter(\.value).map(\.key), removed: changes.filter { !$0.value }.map(\.key),
                    isComplete: stream.pending.isEmpty, mac: mac, sentAt: now)
                actions.append(.send(.report(report), to: node))
                if stream.pending.isEmpty { stream.pending = [] }
                stream.sent &+= 1
                if stream.role != role || !changes.isEmpty { stream.changedAt = stream.sent }
                if role != .owner {
                    stream.listedAt = nil
                } else if report.isComplete, stream.listedAt == nil {
                    stream.listedAt = stream.sent
                }
                stream.role = role
                (stream.sentAt, stream.nextAt) = (now, now + renewalInterval)
            } else if !needsGrant, stream.isAcknowledged {
                // A node without connections only repeats itself until it is heard.
                stream.nextAt = role == .none ? .distantFuture : stream.sentAt + Self.holderReportInterval
            }
            deadline = min(deadline, stream.nextAt)
            streams[node] = stream
        }
    }
}
