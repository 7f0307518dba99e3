import Posix
import Raft

/// Decides which virtual addresses this node holds without a quorum, under a local lease. This is a pure state machine.
///
/// A node takes an address if it has no leader, reaches its router and hears no other holder. That cannot rule out two
/// holders, so a lone holder keeps probing and yields to any other. docs/internals/without-quorum.md has all rules.
package struct LoneHolder: Sendable {
    private typealias Timing = LoneHolderTiming

    private let timing: RaftTiming
    /// Whether the gateway file says `withoutQuorum: "hold"`.
    package var isEnabled = false
    package var order: LoneHolderOrder?
    package var rollback: Rollback?
    /// The time until which this node's state counts as recent.
    package private(set) var stateExpiry: Instant
    package private(set) var status = Status()
    private var addresses: [LoneAddressState] = []
    /// The local lease. Its term only labels log lines and notices.
    private var lease: LeaderLease?
    /// The time until which released addresses may still be on this machine.
    private var releaseDeadline = Instant.zero

    private var announcesUntil = Instant.zero
    private var nextPacket = Instant.zero
    private var nextRouterQuery = Instant.zero
    private var lastRouterQuery = Instant.zero
    /// Whether this node switches to a local lease before its leader lease ends. Only a leader of two voters does. With
    /// more, the others may be electing a leader, which would claim the addresses without asking.
    private var mayContinue = false
    /// The time at which `turn` is due for anything but that switch.
    private var taskDeadline = Instant.distantFuture

    package init(timing: RaftTiming, stateExpiry: Instant) {
        self.timing = timing
        self.stateExpiry = stateExpiry
    }

    private var isActive: Bool { isEnabled || order == .hold }

    package var hasAddresses: Bool { !addresses.isEmpty }

    /// The addresses whose interfaces must be watched.
    package var watched: [IPAddress] { isActive ? addresses.map(\.address) : [] }

    /// The addresses under the local lease.
    package var held: [IPAddress] { lease == nil ? [] : addresses.filter(\.isHeld).map(\.address) }

    package mutating func configure(_ configured: [IPAddress]) {
        addresses = configured.map { address in
            addresses.first { $0.address == address } ?? LoneAddressState(address)
        }
    }

    /// Continues the tenure of the process that this one replaces in an upgrade, whether or not an operator began it.
    package mutating func adopt(_ held: [IPAddress], until end: Instant, at now: Instant) {
        configure(held)
        for index in addresses.indices {
            addresses[index].recordRouterAnswer(at: now)
            addresses[index].take(at: now)
        }
        order = .hold
        lease = LeaderLease(term: Term.zero.next, validUntil: end, claimableFrom: .zero)
    }

    package mutating func record(_ observation: Observation, of address: IPAddress, at now: Instant) {
        guard let index = addresses.firstIndex(where: { $0.address == address }) else { return }
        switch observation {
        case .routerAnswer: addresses[index].recordRouterAnswer(at: now)
        case .holder(let mac): addresses[index].recordHolder(mac, at: now)
        case .probe: addresses[index].recordProbe(at: now, wait: timing.loneHolderWait)
        case .releaseNotice(let node): addresses[index].recordNotice(from: node, at: now)
        }
    }

    /// Gives up all addresses. To hold them again, this node must wait and probe.
    package mutating func release() {
        for index in addresses.indices { addresses[index].stop() }
        mayContinue = false
        endLease()
    }

    private mutating func endLease() {
        if let lease { releaseDeadline = lease.validUntil }
        lease = nil
    }

    /// Returns whether Raft must treat this node as a lone holder. Call it after acting on a decision. `isClear` tells
    /// whether all addresses are off the machine.
    package mutating func blocksRaft(isClear: @autoclosure () -> Bool, at now: Instant) -> Bool {
        if now >= releaseDeadline || isClear() { releaseDeadline = .zero }
        return lease != nil || releaseDeadline != .zero
    }

    package mutating func turn(_ conditions: Conditions) -> Decision {
        let now = conditions.now
        let hasQuorum = conditions.followsLeader || conditions.leaderLease != nil
        if hasQuorum || (rollback == .reported && order == .hold) { order = nil }
        if let lease, now + Timing.renewalAllowance >= lease.validUntil { release() }
        if lease != nil || (hasQuorum && !conditions.isStale) { stateExpiry = now + Timing.maxStateAge }
        let refusal = refusal(conditions)
        if refusal != nil || conditions.followsLeader || conditions.raft.isVoteWithheld {
            release()
        } else {
            updateAddresses(conditions)
        }
        var decision = renewLease(conditions)
        mayContinue = refusal == nil && lease == nil && conditions.leaderLease != nil && conditions.isOneOfTwoVoters

        if releaseDeadline > now { decision.deadline = min(decision.deadline, releaseDeadline) }
        if isActive, let end = conditions.raft.promisedUntil { decision.deadline = min(decision.deadline, end) }
        if isActive { schedulePackets(conditions, &decision) }
        updateStatus(refusal: hasQuorum ? nil : refusal, conditions)
        taskDeadline = decision.deadline
        if let due = conditions.leaderLease.map(deadline(under:)), due > now { decision.deadline = due }
        return decision
    }

    /// Returns when `turn` is next due if heartbeats have extended the leader lease to `leaderLease` since the last one.
    package func deadline(under leaderLease: LeaderLease) -> Instant {
        min(taskDeadline, mayContinue ? leaderLease.validUntil - timing.loneHolderSwitchLead : .distantFuture)
    }

    private func refusal(_ conditions: Conditions) -> Refusal? {
        if order == .release { return .released }
        guard isActive else { return .notEnabled }
        guard conditions.raft.membership.isVoter(conditions.raft.id) else { return .notVoter }
        guard conditions.canHold else { return .cannotHold }
        if rollback != nil, order != .hold { return .rolledBack }
        return order == .hold || conditions.hasEveryCommit || conditions.now < stateExpiry ? nil : .outdatedState
    }

    private mutating func updateAddresses(_ conditions: Conditions) {
        let now = conditions.now
        if let leaderLease = conditions.leaderLease, now + timing.loneHolderSwitchLead < leaderLease.validUntil {
            // The leader lease covers the addresses from here on, so nothing is released.
            for index in addresses.indices { addresses[index].stop() }
            lease = nil
            return
        }

        let (wait, continued) = (timing.loneHolderWait + conditions.slot, conditions.heldUnderLeaderLease)
        // A leader may hold the addresses on the strength of this node's promise.
        let isBoundByPromise = conditions.raft.promisedUntil != nil
        for index in addresses.indices {
            let state = addresses[index]
            if !state.hasRouter(at: now) || conditions.withheld.contains(state.address) {
                addresses[index].stop()
            } else if mayContinue, continued.contains(state.address) {
                addresses[index].take(at: now)
            } else if conditions.raft.role == .leader || conditions.regular.lease != nil || isBoundByPromise {
                if !state.isHeld { addresses[index].stop() }
            } else if let notice = state.notice, now - notice.at < wait, conditions.succeeds(notice.node) {
                addresses[index].take(at: now)
            } else {
                addresses[index].advance(at: now, wait: wait)
            }
        }
    }

    private mutating func renewLease(_ conditions: Conditions) -> Decision {
        let held = addresses.filter(\.isHeld).map(\.address)
        guard !held.isEmpty else {
            endLease()
            return Decision(lease: conditions.regular.lease, share: conditions.regular.share)
        }
        let duration = conditions.isUpgrading ? timing.longLeaseDuration : Timing.lease
        let end = conditions.now + duration
        var renewed =
            lease ?? LeaderLease(term: max(conditions.raft.term, Term.zero.next), validUntil: end, claimableFrom: .zero)
        if renewed.validUntil + Timing.renewalInterval <= end { renewed.validUntil = end }
        lease = renewed
        return Decision(
            lease: renewed, share: .alone(held), deadline: renewed.validUntil + Timing.renewalInterval - duration)
    }

    // MARK: Packets

    private mutating func schedulePackets(_ conditions: Conditions, _ decision: inout Decision) {
        if addresses.isEmpty { return }
        let now = conditions.now
        if mayHaveRival(conditions) { announcesUntil = now + Timing.announcementsAfterReturn }
        let isAnnouncing = now < announcesUntil && decision.lease != nil
        let announced = Set(isAnnouncing ? decision.share.wanted(of: conditions.held) : [])
        let burst = now < nextPacket ? 0 : (addresses.count - 1) / Timing.addressesPerPacket + 1
        for _ in 0..<burst {
            guard let next = nextPacket(announcing: announced), now >= next.due else { break }
            nextPacket = now + Timing.packetGap
            decision.packets.append(next.packet)
            if next.packet == .announcement(addresses[next.index].address) {
                addresses[next.index].nextAnnouncement = now + Timing.announcementInterval
            } else if addresses[next.index].didProbe(at: now) {
                nextRouterQuery = min(nextRouterQuery, now + Timing.probeInterval / 2)
            }
        }
        if now >= routerQueryDue(at: now) {
            (lastRouterQuery, nextRouterQuery) = (now, now + Timing.routerInterval)
            decision.packets.append(.routerQuery)
        }
        let wait = timing.loneHolderWait + conditions.slot
        let changes = addresses.map { $0.deadline(wait: wait) }.filter { $0 > now }
        let packetDue = nextPacket(announcing: announced).map { max($0.due, nextPacket) } ?? .distantFuture
        decision.deadline = min(decision.deadline, changes.min() ?? .distantFuture, packetDue, routerQueryDue(at: now))
    }

    /// Returns whether another node may have announced this node's addresses. Only a leader that hears all voters can
    /// rule that out.
    private func mayHaveRival(_ conditions: Conditions) -> Bool {
        guard lease == nil, conditions.raft.role == .leader else { return true }
        return conditions.raft.peers.contains {
            conditions.raft.membership.isVoter($0.id) && conditions.now - $0.lastContact > timing.minElectionTimeout
        }
    }

    private func nextPacket(announcing announced: Set<IPAddress>) -> (packet: Packet, index: Int, due: Instant)? {
        var candidates: [(packet: Packet, index: Int, due: Instant)] = []
        for (index, state) in addresses.enumerated() {
            if state.nextProbe != .distantFuture { candidates.append((.probe(state.address), index, state.nextProbe)) }
            guard announced.contains(state.address) else { continue }
            candidates.append((.announcement(state.address), index, state.nextAnnouncement))
        }
        return candidates.min { $0.due < $1.due }
    }

    /// Asks again sooner if a router that counts as reachable has not answered the last query.
    private func routerQueryDue(at now: Instant) -> Instant {
        let isUnanswered = addresses.contains {
            $0.hasRouter(at: now) && ($0.routerAnsweredAt ?? .zero) < lastRouterQuery
        }
        return min(nextRouterQuery, isUnanswered ? lastRouterQuery + Timing.routerRetryInterval : .distantFuture)
    }

    // MARK: Status

    private mutating func updateStatus(refusal: Refusal?, _ conditions: Conditions) {
        let now = conditions.now
        status = Status()
        status.refusal = refusal
        // A leader switches to a local lease whenever a heartbeat is late, which is not worth a report.
        if conditions.raft.role != .leader { status.held = held }
        for (index, state) in addresses.enumerated() {
            addresses[index].watchedSince = isActive ? state.watchedSince ?? now : nil
            guard let since = addresses[index].watchedSince else { continue }
            if !state.hasRouter(at: now), now - since > Timing.routerTimeout {
                status.obstacles[state.address] = .noRouter
            } else if state.phase != .idle, !state.isHeld, let other = state.otherHolder,
                now - other.at < timing.loneHolderWait + Timing.routerTimeout
            {
                status.obstacles[state.address] = .heldElsewhere(mac: other.mac)
            }
        }
    }
}
