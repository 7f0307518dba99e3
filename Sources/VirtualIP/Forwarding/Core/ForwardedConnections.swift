import Posix
import Raft

/// The connections to one virtual address that other nodes serve. Every node keeps them in its kernel, where they take
/// effect while it holds the address. The holder also decides which owners continue, and which have failed.
struct ForwardedConnections {
    typealias Action = ConnectionForwarding.Action
    typealias Conditions = ConnectionForwarding.Conditions

    private struct Peer {
        var tenure: UInt64
        var mac: EthernetAddress
        var role = ConnectionReport.Role.none
        var heardAt = Instant.zero
        /// The end of an upgrade's pause, in which the silence of an owner does not count.
        var upgradesUntil = Instant.zero
        /// Nil if the list has to start afresh.
        var nextSequence: UInt32?
        var flows: Set<TCPFlow> = []
        /// The connections that a list which started afresh has not repeated yet. They are forwarded meanwhile.
        var unconfirmed: Set<TCPFlow> = []
        var isAfterRestart = false
        var refused: Set<TCPFlow> = []
        /// The connections that this node rebuilt before it lost the address. It may regain that in the same term.
        var rebuiltEarlier: Set<TCPFlow> = []
        var isForwarded = false
        /// Whether this node has gained the address while the peer may have had connections that it had not listed.
        var isAwaited = false
        var isRevoked = false
        var isReportedDead = false
        /// Whether the peer has listed all connections of its tenure.
        var isAccountedFor = false

        var mayReturn: Bool { role != .none && !isForwarded && !isRevoked }

        /// Returns whether the report follows the previous one.
        mutating func record(_ report: ConnectionReport, isHeld: Bool, suppressesResets: Bool, at now: Instant) -> Bool
        {
            if tenure != report.tenure {
                (tenure, nextSequence, isAfterRestart, rebuiltEarlier) = (report.tenure, nil, true, [])
                (isRevoked, isAccountedFor, upgradesUntil) = (false, false, .zero)
            }
            // Of two holders without a quorum, this node may have been the one that yielded.
            if isRevoked, report.role == .holder, !isHeld { (isRevoked, nextSequence) = (false, nil) }
            // A holder that was not waiting has already reset the clients.
            if report.role == .suspended, isHeld, !isForwarded, !isRevoked {
                (isAwaited, isRevoked) = (suppressesResets, !suppressesResets)
            }
            (heardAt, mac, isReportedDead) = (now, report.mac, false)
            let isInOrder = report.sequence == 0 || report.sequence == nextSequence
            nextSequence = isInOrder ? report.sequence &+ 1 : nil
            guard isInOrder, !isRevoked else { return isInOrder }
            if report.sequence == 0 { (unconfirmed, refused) = (flows, []) }
            // A node that has paused in a move first calls itself an owner, and may then list refused connections again.
            if report.role == .suspended, isHeld, isForwarded, role != .suspended || report.sequence == 0 {
                (isForwarded, isAwaited) = (false, true)
            }
            role = report.role
            unconfirmed.subtract(report.added)
            refused.subtract(report.removed)
            return true
        }
    }

    /// A connection whose handshake overlaps a move is listed a little later, and must not be reset before.
    private static let listingDelay = Nanoseconds.milliseconds(300)
    /// A longer silence before a takeover was an outage of the whole cluster, after which the peer needs time to reconnect.
    private static let maxCountedSilence = Nanoseconds.seconds(2)
    /// The wait for a peer that has used up most of `pauseTolerance`, or that its guard has reported dead.
    private static let shortWait = Nanoseconds.seconds(1)
    /// The time by which a node's view of a silent peer may lag behind the holder's.
    private static let reportSlack = Nanoseconds.milliseconds(1500)

    let address: IPAddress
    private let grantDuration: Nanoseconds
    private var peers: [NodeID: Peer] = [:]
    private let createdAt: Instant
    private var heldSince: Instant?
    private var holderTenures: [NodeID: UInt64] = [:]
    private var holderTenuresAtGain: [NodeID: UInt64] = [:]
    private var lastHolder: (node: NodeID, heardAt: Instant)?
    /// The term after that of the last leader before this node's campaign. Failed elections do not count.
    private var termAfterLastLeader: Term?
    private var campaignedAt: Instant = .zero
    /// When this node's carrier on the clients' network last returned, or nil while it has none.
    private var carrierSince: Instant? = .zero
    private var suppressesResetsUntil = Instant.zero
    private var pendingRebuilds = 0
    /// The connections that this node has rebuilt, and those that it resets unless their owner returns.
    private var rebuilt: Set<TCPFlow> = []
    private var remaining: [ConnectionRebuildRecord] = []
    private(set) var deadline = Instant.distantFuture

    init(_ address: IPAddress, grantDuration: Nanoseconds, at now: Instant) {
        createdAt = now
        self.address = address
        self.grantDuration = grantDuration
    }

    var isHeld: Bool { heldSince != nil }

    var owners: [ConnectionForwarding.Rules.Owner] {
        peers.filter(\.value.isForwarded).map { .init(node: $0.key, mac: $0.value.mac) }.sorted { $0.node < $1.node }
    }

    var flows: [NodeID: Set<TCPFlow>] { peers.mapValues(\.flows) }

    var awaitsOwner: Bool { peers.values.contains(where: \.isAwaited) }

    var served: [Set<TCPFlow>] { peers.values.filter(\.isForwarded).map(\.flows) }

    /// See `PendingResets.ownersHeardAt`.
    var ownersHeardAt: Instant {
        guard isHeld else { return .distantFuture }
        if awaitsOwner || !remaining.isEmpty { return .zero }
        return peers.values.filter { $0.isForwarded && !$0.flows.isEmpty }.map(\.heardAt).min() ?? .distantFuture
    }

    func isForwarding(to node: NodeID) -> Bool { isHeld && peers[node]?.isForwarded == true }

    func suppressesResets(at now: Instant) -> Bool {
        !isHeld || now < suppressesResetsUntil || peers.values.contains(where: \.isAwaited)
    }

    func plan(_ policy: ConnectionForwarding.Policy, at now: Instant) -> ConnectionForwarding.TakeoverPlan {
        ConnectionForwarding.TakeoverPlan(
            accountedFor: Set(peers.filter(\.value.isAccountedFor).keys),
            served: served, lastHolder: lastHolder,
            awaitsOwner: policy.pauseTolerance > .zero && peers.values.contains(where: \.mayReturn),
            hasOwnerReturned: peers.values.contains(where: \.mayReturn)
                && peers.values.allSatisfy {
                    !$0.mayReturn || $0.role == .suspended && now - $0.heardAt < grantDuration / 2
                })
    }

    // MARK: The address comes and goes

    mutating func campaign(after lastTerm: Term, at now: Instant) {
        (termAfterLastLeader, campaignedAt) = (lastTerm.next, now)
    }

    mutating func gain(_ conditions: Conditions, _ actions: inout [Action]) {
        (heldSince, pendingRebuilds) = (conditions.now, pendingRebuilds + 1)
        holderTenuresAtGain = holderTenures
        // A node that has just started may not have heard from the previous holder yet.
        if conditions.now < createdAt + Self.reportSlack,
            conditions.cluster.connectedPeers.contains(where: { peers[$0] == nil })
        {
            suppressesResetsUntil = max(suppressesResetsUntil, conditions.now + Self.listingDelay)
        }
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) {
            peers[node]?.isAwaited = peer.mayReturn
            if peer.isForwarded { refuse(peer.flows.filter(conditions.isFromThisMachine), of: node, &actions) }
        }
    }

    mutating func lose() {
        for (node, peer) in peers where peer.mayReturn { peers[node]?.rebuiltEarlier.formUnion(rebuilt) }
        (heldSince, rebuilt, campaignedAt) = (nil, [], .zero)
        for node in peers.keys { peers[node]?.isAwaited = false }
    }

    /// Gives owners the time to repeat their lists to the new process of an upgrade.
    mutating func inherit(at now: Instant) { suppressesResetsUntil = now + Self.reportSlack }

    mutating func remove(_ actions: inout [Action]) {
        for node in peers.keys.sorted() { forget(node, &actions) }
    }

    mutating func didRebuild(
        _ restored: Set<TCPFlow>, remaining: [ConnectionRebuildRecord], _ actions: inout [Action]
    ) {
        pendingRebuilds = max(pendingRebuilds - 1, 0)
        rebuilt.formUnion(restored)
        self.remaining += remaining
        for node in peers.keys.sorted() { refuse(restored, of: node, &actions) }
    }

    /// Repeats the resets once no owner is awaited, or passes them to the next holder.
    mutating func deferResets(of flows: [TCPFlow]) {
        let room = max(ConnectionResetSchedule.Limit.capacity - remaining.count, 0)
        remaining += ConnectionRebuildRecord.all(of: flows.prefix(room))
    }

    mutating func expectSilence(of node: NodeID, until end: Instant) { peers[node]?.upgradesUntil = end }

    /// The guard hands over or resets the connections of a killed holder, but knows nothing of an owner's.
    mutating func handleDeath(of node: NodeID) {
        peers[node]?.upgradesUntil = .zero
        peers[node]?.isReportedDead = true
        if peers[node] != nil, !isForwarding(to: node) { revoke(node) }
    }

    mutating func didImport(_ flows: [TCPFlow], from node: NodeID, _ actions: inout [Action]) {
        change(node, added: [], removed: flows, &actions)
    }

    // MARK: Reports

    /// Whether the peer has held the address in a tenure of which this holder knew nothing when it gained it.
    func revealsMissedTenure(_ report: ConnectionReport, of node: NodeID) -> Bool {
        isHeld && report.role == .suspended && holderTenuresAtGain[node] != report.tenure
    }

    func startsTenure(_ report: ConnectionReport, of node: NodeID) -> Bool {
        peers[node].map { peer in peer.tenure != report.tenure } == true
    }

    /// A node that returns from a pause grants old reports before it notices that it has lost the address.
    mutating func handleGrant(_ reply: ConnectionReportReply, from node: NodeID, at now: Instant) {
        let isReplaced: Bool = holderTenures[node] != nil && lastHolder?.node != node
        if !isReplaced || now - reply.sentAt < grantDuration { lastHolder = (node, now) }
    }

    mutating func handle(
        _ report: ConnectionReport, from node: NodeID, _ conditions: Conditions, _ actions: inout [Action]
    ) {
        guard let mac = conditions.links[address] else { return }
        // A node that returns from a pause still calls itself the holder, in a tenure that another one has followed.
        if report.role == .holder,
            holderTenures.updateValue(report.tenure, forKey: node) != report.tenure || lastHolder?.node == node
        {
            lastHolder = (node, conditions.now)
        }
        let verdict = store(report, from: node, conditions, &actions)
        let refused = isHeld || report.role == .holder ? peers[node]?.refused ?? [] : []
        let reply = ConnectionReportReply(
            address: address, tenure: report.tenure, sequence: report.sequence, sentAt: report.sentAt,
            verdict: verdict, refused: Array(refused.prefix(ConnectionReport.maxChanges)), mac: mac)
        actions.append(.send(.reply(reply), to: node))
    }

    private mutating func store(
        _ report: ConnectionReport, from node: NodeID, _ conditions: Conditions, _ actions: inout [Action]
    ) -> ConnectionReportReply.Verdict {
        let suppressesResets = suppressesResets(at: conditions.now)
        let isInOrder = peers[node, default: Peer(tenure: report.tenure, mac: report.mac)]
            .record(report, isHeld: isHeld, suppressesResets: suppressesResets, at: conditions.now)
        let (isRevoked, room) = (peers[node]!.isRevoked, OwnedConnections.maxConnections * 2 - peers[node]!.flows.count)
        if isRevoked { return isHeld && report.role != .none && report.role != .holder ? .revoked : .stored }
        guard isInOrder else { return .resend }
        change(node, added: Array(report.added.prefix(max(room, 0))), removed: report.removed, &actions)
        if isHeld || report.role == .holder {
            refuse(Set(report.added.filter(conditions.isFromThisMachine)), of: node, &actions)
        }
        if report.isComplete { complete(node, conditions, &actions) }
        let raft = conditions.cluster.raft
        guard isForwarding(to: node), peers[node]?.refused.isEmpty == true else { return .stored }
        let term = min(raft.term, termAfterLastLeader ?? raft.term)
        return .granted(leaderTerm: raft.role == .leader ? term : .zero, applied: raft.applied)
    }

    /// Acts on a list that is up to date.
    private mutating func complete(_ node: NodeID, _ conditions: Conditions, _ actions: inout [Action]) {
        guard let (role, missing, isAfterRestart) = peers[node].map({ ($0.role, $0.unconfirmed, $0.isAfterRestart) })
        else { return }
        // A process that has restarted has lost its connections without telling their clients.
        if isAfterRestart, role != .holder, isForwarding(to: node), !missing.isEmpty {
            actions.append(.reset(ConnectionRebuildRecord.all(of: missing)))
        }
        change(node, added: [], removed: Array(missing), &actions)
        (peers[node]!.unconfirmed, peers[node]!.isAfterRestart) = ([], false)
        switch role {
        case .none: (peers[node]!.isForwarded, peers[node]!.isAwaited) = (false, false)
        case .holder:
            (peers[node]!.isForwarded, peers[node]!.isAccountedFor) = (false, false)
            // The peer has held the address so briefly that its report is late. Its list will follow. Later on, the
            // report is that of this node's successor, which must not time out before this node notices its loss.
            if let heldSince, conditions.now < heldSince + conditions.policy.pauseTolerance / 2 {
                peers[node]!.isAwaited = true
            }
        case .suspended, .owner:
            guard isHeld ? pendingRebuilds == 0 : role == .owner else { return }
            if role == .suspended, awaitsOtherLists(than: node, at: conditions.now) { return }
            if isHeld, !peers[node]!.isForwarded || isAfterRestart {
                refuseServed(of: node, conditions, &actions)
            }
            if !peers[node]!.isForwarded { suppressesResetsUntil = conditions.now + Self.listingDelay }
            (peers[node]!.isForwarded, peers[node]!.isAwaited, peers[node]!.isAccountedFor) = (true, false, true)
        }
    }

    /// The previous holder may have adopted a batch that stays on its owner's list until that node's next report.
    private func awaitsOtherLists(than node: NodeID, at now: Instant) -> Bool {
        guard let heldSince, now < heldSince + grantDuration, let peer = peers[node], !peer.isForwarded else {
            return false
        }
        return served.contains { !$0.isDisjoint(with: peer.flows) }
    }

    /// A rebuild is final, and so is a connection that this node or another owner serves. A half-open socket here stems
    /// from the relay of a SYN that the owner has answered first.
    private mutating func refuseServed(of node: NodeID, _ conditions: Conditions, _ actions: inout [Action]) {
        let others = peers.filter { $0.key != node && $0.value.isForwarded }.map(\.value.flows)
        let local: Set<TCPFlow> = conditions.listConnections(address).filter { !conditions.isHalfOpen($0) }
        let served: [Set<TCPFlow>] = others + [rebuilt, peers[node]!.rebuiltEarlier, local]
        let conflicts = peers[node]!.flows.filter { flow in
            conditions.isFromThisMachine(flow) || served.contains { $0.contains(flow) }
        }
        refuse(conflicts, of: node, &actions)
    }

    private mutating func refuse(_ flows: Set<TCPFlow>, of node: NodeID, _ actions: inout [Action]) {
        guard let listed = peers[node]?.flows.intersection(flows), !listed.isEmpty else { return }
        peers[node]?.refused.formUnion(listed)
        change(node, added: [], removed: Array(listed), &actions)
    }

    /// The kernel fails a whole transaction that deletes a missing element, so only real changes are passed on.
    private mutating func change(_ node: NodeID, added: [TCPFlow], removed: [TCPFlow], _ actions: inout [Action]) {
        let removed = removed.filter { peers[node]?.flows.remove($0) != nil }
        let added = added.filter { peers[node]?.flows.insert($0).inserted == true }
        if added.isEmpty, removed.isEmpty { return }
        actions.append(.changeFlows(of: node, address, added: added, removed: removed))
    }

    // MARK: Timeouts

    mutating func turn(_ conditions: Conditions, _ actions: inout [Action]) {
        let now: Instant = conditions.now
        let maxSilence = ConnectionForwarding.maxSilence(conditions)
        carrierSince = conditions.links[address] == nil ? nil : carrierSince ?? now
        deadline = now < suppressesResetsUntil ? suppressesResetsUntil : .distantFuture
        for node in peers.keys.sorted() {
            let peer = peers[node]!
            let end: Instant
            if let heldSince {
                // A list that has started to arrive is waited for as long as its sender is heard.
                let isListing = peer.role != .holder && peer.heardAt > heldSince
                let wait = peer.isReportedDead ? min(maxSilence, Self.shortWait) : maxSilence
                let usualEnd =
                    peer.isForwarded || peer.isAwaited && isListing
                    ? max(peer.heardAt, heldSince, peer.upgradesUntil) + wait
                    : peer.isAwaited
                        ? endOfPause(of: node, heardAt: peer.heardAt, heldSince: heldSince, conditions)
                        : .distantFuture
                end = extend(usualEnd, whileHearing: node, conditions)
            } else {
                let isHeldByAnother = peers.contains {
                    $0.key != node && $0.value.role == .holder && $0.value.heardAt > peer.heardAt + maxSilence
                }
                end =
                    peer.role != .none && isHeldByAnother
                    ? peer.heardAt + maxSilence + Self.reportSlack : .distantFuture
            }
            if case let end = max(end, conditions.graceEnd), now < end {
                deadline = min(deadline, end)
            } else {
                if isForwarding(to: node) { actions.append(.rebuild(peer.flows, of: node)) }
                if isHeld { revoke(node) } else { forget(node, &actions) }
            }
        }
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) where peer.isRevoked {
            change(node, added: [], removed: Array(peer.flows), &actions)
        }
        // The next holder cannot know of the connections that this node has not reset yet.
        guard isHeld else { return resetRemaining(&actions) }
        guard pendingRebuilds == 0, !peers.values.contains(where: \.isAwaited) else { return }
        rebuilt = []
        if now >= suppressesResetsUntil { resetRemaining(&actions) }
    }

    /// The silence during a long lease and a slow election counts as part of the pause. Clients retransmit after about
    /// 3.2 s, and those without a record would wait twice as long if that got no reset.
    private func endOfPause(of node: NodeID, heardAt: Instant, heldSince: Instant, _ conditions: Conditions) -> Instant
    {
        let tolerance: Nanoseconds = conditions.policy.pauseTolerance
        let contact: (node: NodeID?, at: Instant) = conditions.cluster.raft.leaderContact
        let nextReportAt: Instant = heardAt + OwnedConnections.holderReportInterval
        let silentSince: Instant = contact.node == node ? min(max(contact.at, heardAt), nextReportAt) : nextReportAt
        // A candidate has won a pre-vote, so the network has worked since then.
        let takeoverAt: Instant = campaignedAt > max(silentSince, contact.at) ? min(campaignedAt, heldSince) : heldSince
        let silence: Nanoseconds = min(takeoverAt - silentSince, Self.maxCountedSilence)
        let end: Instant = takeoverAt + max(tolerance - silence, min(tolerance, Self.shortWait))
        // The peer's carrier may have left with this node's, and a switch does not bring up all ports at once.
        return max(end, min(carrierSince ?? heldSince, heldSince) + tolerance)
    }

    /// A lossy link can hold reports up for seconds. While the lease is long, an answer to a heartbeat counts too,
    /// unless the peer has no carrier on the clients' network.
    private func extend(_ end: Instant, whileHearing node: NodeID, _ conditions: Conditions) -> Instant {
        let raft = conditions.cluster.raft
        guard end != .distantFuture, conditions.now < raft.longLeaseEnd ?? .zero,
            conditions.policy.forwardingPeers.contains(node),
            conditions.policy.unusableInterfaces[node]?.affects(address) != true,
            let contact = raft.peers.first(where: { $0.id == node })?.lastContact
        else { return end }
        let wait: Nanoseconds = min(Self.shortWait, conditions.policy.pauseTolerance)
        return max(end, min(contact + wait, end + OwnedConnections.grantTimeout))
    }

    private mutating func resetRemaining(_ actions: inout [Action]) {
        if remaining.isEmpty { return }
        let served = served
        let lost = remaining.filter { record in !served.contains { $0.contains(record.flow) } }
        remaining = []
        if !lost.isEmpty { actions.append(.reset(lost)) }
    }

    private mutating func revoke(_ node: NodeID) {
        // The clients of connections without a record learn of their end from the list.
        if let peer = peers[node], !peer.isForwarded, isHeld {
            remaining += ConnectionRebuildRecord.all(of: peer.flows)
        }
        (peers[node]!.isRevoked, peers[node]!.isAccountedFor, peers[node]!.rebuiltEarlier) = (true, false, [])
        (peers[node]!.role, peers[node]!.isForwarded, peers[node]!.isAwaited) = (.none, false, false)
    }

    private mutating func forget(_ node: NodeID, _ actions: inout [Action]) {
        change(node, added: [], removed: Array(peers[node]?.flows ?? []), &actions)
        peers[node] = nil
    }
}
