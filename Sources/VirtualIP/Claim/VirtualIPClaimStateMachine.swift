import Posix
import Raft

/// Decides when this node holds the virtual addresses: exactly while its leader lease is valid.
///
/// This is a pure state machine that turns conditions into actions. Its rules are:
/// - A claim waits for `claimableFrom`, when no previous holder's lease can still be valid.
/// - Addresses that were released because the lease lapsed are claimed again when it returns.
/// - After a fault of this node, the leader is told to resign. It claims them again in that term only if it still
///   leads a second later, because nobody else could be elected.
/// - An address that cannot be held does not affect the others, and is retried periodically.
/// - Resignations back off while no node can hold the addresses for long; see `VirtualIPClaimBackoff`.
/// - An address is announced twice when it is claimed, again at each of `announcementOffsets`, and then
///   periodically.
package struct VirtualIPClaimStateMachine: Equatable, Sendable {
    /// A snapshot of the inputs from which `VirtualIPClaimStateMachine` decides which virtual addresses to hold.
    package struct Conditions: Sendable {
        package var now: Instant
        /// The lease under which addresses may be held, or nil if this node has none.
        package var lease: LeaderLease?
        package var wanted: [IPAddress]
        package var tenure: Tenure
        package var hasCarrier: Bool
        package var isShuttingDown: Bool
        /// The longest time between two announcements of a held address. A router that missed the earlier ones would
        /// otherwise send to the previous holder until its ARP cache expires, which takes hours on many.
        package var announcementInterval = Nanoseconds.seconds(10)

        package init(
            now: Instant, lease: LeaderLease?, wanted: [IPAddress], tenure: Tenure = .sole, hasCarrier: Bool = true,
            isShuttingDown: Bool = false
        ) {
            self.now = now
            self.lease = lease
            self.wanted = wanted
            self.tenure = tenure
            self.hasCarrier = hasCarrier
            self.isShuttingDown = isShuttingDown
        }
    }

    /// The basis on which a node holds its virtual addresses.
    package enum Tenure: Equatable, Sendable {
        /// The node is the leader and holds all addresses.
        case sole
        /// The node is the leader and holds the addresses that are not lent out.
        case shared
        /// The leader lent the addresses to this node. After a release, the leader may lend them again in the same
        /// term.
        case borrowed
        /// The node has no quorum and renews a local lease, whose term means nothing to Raft.
        case alone
        /// Every node holds all addresses under a local lease, so there is nothing to resign from.
        case anycast

        package var isLeader: Bool {
            switch self {
            case .sole, .shared: true
            case .borrowed, .alone, .anycast: false
            }
        }
    }

    package enum Action: Equatable, Sendable {
        case claim(IPAddress)
        case announce(IPAddress)
        case release(IPAddress, because: Reason)
        /// This node cannot hold the addresses in this term, so another node should become the leader.
        case resign(because: Reason)
    }

    package enum Reason: UInt8, Hashable, Sendable, CustomStringConvertible {
        case leadershipLost = 1
        case leaseExpired
        case carrierLost
        case claimFailed
        case removedExternally
        case removedFromConfiguration
        case shuttingDown
        case guardLost
        case movedAway
        case loneHoldEnded
        case withdrawn

        package var description: String {
            switch self {
            case .leadershipLost: "this node no longer leads"
            case .leaseExpired: "the lease expired"
            case .carrierLost: "the interface has no carrier"
            case .claimFailed: "the claim failed"
            case .removedExternally: "another program removed the address"
            case .removedFromConfiguration: "it was removed from the configuration"
            case .shuttingDown: "the node is stopping"
            case .guardLost: "the guard process does not respond"
            case .movedAway: "it moves to another node"
            case .loneHoldEnded: "this node no longer holds it alone"
            case .withdrawn: "this node no longer announces it"
            }
        }
    }

    /// The delays after claiming a virtual address at which it is announced again (gratuitous ARP or neighbour
    /// advertisement), in case an announcement was lost.
    package static let announcementOffsets: [Nanoseconds] = [
        .milliseconds(20), .milliseconds(100), .seconds(1), .seconds(5),
    ]
    private static let reclaimDelay: Nanoseconds = .seconds(1)

    private struct ReleasedTerm: Equatable, Sendable {
        var term: Term
        var reason: Reason
        var retryAt: Instant = .distantFuture
    }

    package private(set) var held: [IPAddress] = []
    /// The time at which `turn` must next be called to claim, announce or release a virtual address, or to resign.
    /// Earlier calls do no harm.
    package private(set) var nextDeadline = Instant.distantFuture

    private var heldTerm = Term.zero
    private var heldUntil = Instant.zero
    private var tenure = Tenure.sole
    private var claimedAt = Instant.zero
    private var announcedAt = Instant.zero
    /// The time of the next announcement or retry while addresses are held.
    private var nextTask = Instant.distantFuture
    private var released: ReleasedTerm?
    private var resignationBackoff = VirtualIPClaimBackoff()
    /// The virtual addresses that this node failed to claim or keep while it held others, each with its retry backoff.
    private var refused: [IPAddress: VirtualIPClaimBackoff] = [:]

    package init() {}

    package mutating func turn(_ conditions: Conditions) -> [Action] {
        if let retryAt = released?.retryAt, conditions.now >= retryAt { released = nil }
        let all = conditions.wanted
        if !refused.isEmpty { refused = refused.filter { all.contains($0.key) } }
        let conditions = withoutRefused(conditions)
        var actions: [Action] = []
        if let reason = reasonToRelease(conditions) {
            releaseAll(because: reason, isFault: reason == blocker(conditions), at: conditions.now, &actions)
        }
        if let lease = conditions.lease {
            if let reason = reasonAgainstHolding(lease, conditions) {
                if conditions.tenure != .anycast { resign(because: reason, at: conditions.now, &actions) }
            } else if lease.isHeld(at: conditions.now) {
                hold(lease, conditions, &actions)
            }
        }
        nextDeadline = deadline(conditions)
        return actions
    }

    /// Records a later expiry of the current lease, which is cheaper than calling `turn`. Returns false if `turn` is
    /// needed, for example because another deadline comes before the lease's expiry.
    package mutating func extend(_ lease: LeaderLease) -> Bool {
        guard !held.isEmpty, nextDeadline == heldUntil, lease.term == heldTerm, lease.validUntil > heldUntil else {
            return false
        }
        heldUntil = lease.validUntil
        nextDeadline = min(heldUntil, nextTask)
        return true
    }

    /// Returns `conditions` without the wanted virtual addresses that failed recently and whose retry backoff has not
    /// elapsed.
    private func withoutRefused(_ conditions: Conditions) -> Conditions {
        if refused.isEmpty { return conditions }
        var conditions = conditions
        conditions.wanted.removeAll { address in
            !held.contains(address) && refused[address].map { conditions.now < $0.nextAllowedAt } ?? false
        }
        return conditions
    }

    /// Handles a failure to claim or keep the virtual `address`. The other addresses stay held. If there are none, the
    /// node resigns as leader so that another can try.
    package mutating func refuse(_ address: IPAddress, because reason: Reason, _ conditions: Conditions) -> [Action] {
        guard held != [address] || conditions.tenure == .anycast else {
            refused = [:]
            return fail(because: reason, conditions)
        }
        held.removeAll { $0 == address }
        refused[address, default: VirtualIPClaimBackoff()].record(at: conditions.now)
        nextDeadline = deadline(conditions)
        return [.release(address, because: reason)]
    }

    /// Returns the actions that release all virtual addresses and resign as leader. Call this when no address can be
    /// held any longer.
    package mutating func fail(because reason: Reason, _ conditions: Conditions) -> [Action] {
        var actions: [Action] = []
        releaseAll(because: reason, isFault: true, at: conditions.now, &actions)
        if conditions.lease != nil, conditions.tenure != .anycast {
            resign(because: reason, at: conditions.now, &actions)
        }
        nextDeadline = deadline(conditions)
        return actions
    }

    private func reasonToRelease(_ conditions: Conditions) -> Reason? {
        guard !held.isEmpty else { return nil }
        guard let lease = conditions.lease, isCovered(by: lease, conditions) else {
            return switch tenure {
            case .sole, .shared: .leadershipLost
            case .borrowed: .leaseExpired
            case .alone: .loneHoldEnded
            case .anycast: .withdrawn
            }
        }
        if conditions.now >= lease.validUntil { return .leaseExpired }
        return blocker(conditions)
    }

    /// Returns whether the held addresses can carry over to `lease` without a gap in which another node could claim
    /// them.
    private func isCovered(by lease: LeaderLease, _ conditions: Conditions) -> Bool {
        if lease.term == heldTerm { return true }
        switch conditions.tenure {
        case .sole where tenure != .alone && tenure != .anycast: return false
        case .sole, .shared, .borrowed, .alone, .anycast:
            return conditions.now < heldUntil && lease.isHeld(at: conditions.now)
        }
    }

    private func reasonAgainstHolding(_ lease: LeaderLease, _ conditions: Conditions) -> Reason? {
        guard !conditions.wanted.isEmpty else { return nil }
        if let released, lease.term <= released.term, conditions.tenure.isLeader { return released.reason }
        return blocker(conditions)
    }

    private func blocker(_ conditions: Conditions) -> Reason? {
        if conditions.isShuttingDown { return .shuttingDown }
        return conditions.hasCarrier ? nil : .carrierLost
    }

    private mutating func releaseAll(because reason: Reason, isFault: Bool, at now: Instant, _ actions: inout [Action])
    {
        guard !held.isEmpty else { return }
        // The virtual addresses were held for a while, so this is a new failure and another leader is likely to do
        // better. Reset the backoff that delays resigning.
        if now - claimedAt >= VirtualIPClaimBackoff.minDelay { resignationBackoff = VirtualIPClaimBackoff() }
        actions += held.map { .release($0, because: reason) }
        held = []
        if isFault, tenure.isLeader { released = ReleasedTerm(term: heldTerm, reason: reason) }
    }

    private mutating func resign(because reason: Reason, at now: Instant, _ actions: inout [Action]) {
        guard now >= resignationBackoff.nextAllowedAt else { return }
        resignationBackoff.record(at: now)
        if released?.retryAt == .distantFuture { released?.retryAt = now + Self.reclaimDelay }
        actions.append(.resign(because: reason))
    }

    private mutating func hold(_ lease: LeaderLease, _ conditions: Conditions, _ actions: inout [Action]) {
        // Most turns change nothing, and comparing hundreds of addresses with each other would take long.
        let hasChanged = held != conditions.wanted
        for address in held where hasChanged && !conditions.wanted.contains(address) {
            let holdsAll = conditions.tenure == .sole || conditions.tenure == .anycast
            let reason: Reason = holdsAll ? .removedFromConfiguration : .movedAway
            actions.append(.release(address, because: reason))
        }
        let added = hasChanged ? conditions.wanted.filter { !held.contains($0) } : []
        actions += added.flatMap { [.claim($0), .announce($0), .announce($0)] }
        held = conditions.wanted
        heldTerm = lease.term
        heldUntil = lease.validUntil
        tenure = conditions.tenure
        if !added.isEmpty {
            claimedAt = conditions.now
            announcedAt = conditions.now
        } else if conditions.now >= nextAnnouncement(conditions) {
            announcedAt = conditions.now
            actions += held.map { .announce($0) }
        }
    }

    private func nextAnnouncement(_ conditions: Conditions) -> Instant {
        let offset = Self.announcementOffsets.first { claimedAt + $0 > announcedAt }
        return min(offset.map { claimedAt + $0 } ?? .distantFuture, announcedAt + conditions.announcementInterval)
    }

    private mutating func deadline(_ conditions: Conditions) -> Instant {
        guard let lease = conditions.lease else { return .distantFuture }
        guard held.isEmpty else {

            let retry = refused.values.map(\.nextAllowedAt).filter { $0 > conditions.now }.min() ?? .distantFuture
            nextTask = min(nextAnnouncement(conditions), retry)
            return min(lease.validUntil, nextTask)
        }
        // Each renewal of an anycast lease brings another turn.
        if conditions.tenure == .anycast { return .distantFuture }
        if reasonAgainstHolding(lease, conditions) != nil {
            return min(resignationBackoff.nextAllowedAt, released?.retryAt ?? .distantFuture)
        }
        let isWaitingToClaim = !conditions.wanted.isEmpty && conditions.now < lease.claimableFrom
        return isWaitingToClaim ? lease.claimableFrom : .distantFuture
    }
}
