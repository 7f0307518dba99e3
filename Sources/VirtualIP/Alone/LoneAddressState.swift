import Posix
import Raft

/// The state of one virtual address that a node may have to hold alone, and the progress of its claim.
struct LoneAddressState: Sendable {
    private typealias Timing = LoneHolderTiming

    enum Phase: Equatable, Sendable {
        /// The node has a leader, or may not hold the address.
        case idle
        case waiting(since: Instant)
        case probing(sent: Int)
        case held
    }

    let address: IPAddress
    private(set) var phase = Phase.idle
    private(set) var routerAnsweredAt: Instant?
    private(set) var otherHolder: (mac: [UInt8], at: Instant)?
    /// The node whose guard has reported that it removed the address.
    private(set) var notice: (node: NodeID, at: Instant)?
    /// The time of the next announcement, which applies only while the node announces the address.
    var nextAnnouncement = Instant.zero
    private var lastProbeAt = Instant.zero
    private var attemptStart = Instant.zero

    /// The time of the first query to the router, or nil while the address is not watched.
    var watchedSince: Instant?

    init(_ address: IPAddress) { self.address = address }

    var isHeld: Bool { phase == .held }

    var routerDeadline: Instant { routerAnsweredAt.map { $0 + Timing.routerTimeout } ?? .zero }

    func hasRouter(at now: Instant) -> Bool { now < routerDeadline }

    /// Repeats the probes after a gap in the router's answers, because the link may have lost them all. A router that
    /// limits its answers can postpone the attempt only briefly.
    mutating func recordRouterAnswer(at now: Instant) {
        let followsGap: Bool = now - (routerAnsweredAt ?? now) > Timing.maxRouterGap
        if case .probing = phase, followsGap, now < attemptStart + Timing.routerTimeout { phase = .probing(sent: 0) }
        routerAnsweredAt = now
    }

    /// ARP carries no rank, so any other holder ends this node's attempt or tenure.
    mutating func recordHolder(_ mac: [UInt8], at now: Instant) {
        otherHolder = (mac, now)
        notice = nil
        // A leader does not yield. It announces again once the other node must have, so that the router returns to it.
        nextAnnouncement = min(nextAnnouncement, now + Timing.heldProbeInterval + Timing.probeInterval)
        if phase != .idle { restart(at: now) }
    }

    /// Lets a node that is already probing finish. If two began together, both wait again, and the slots decide.
    mutating func recordProbe(at now: Instant, wait: Nanoseconds) {
        guard phase != .idle, phase != .held, now < attemptStart + wait + Timing.maxDeferral else { return }
        phase = .waiting(since: now + Timing.heldProbeInterval)
    }

    /// Ignores a notice unless the router has answered recently, because it may have waited while this process was
    /// paused.
    mutating func recordNotice(from node: NodeID, at now: Instant) {
        if hasRouter(at: now), !isHeld { notice = (node, now) }
    }

    mutating func stop() { phase = .idle }

    mutating func take(at now: Instant) {
        phase = .held
        notice = nil
        lastProbeAt = now
        nextAnnouncement = min(nextAnnouncement, now + Timing.announcementInterval)
    }

    private mutating func restart(at now: Instant) {
        phase = .waiting(since: now)
        attemptStart = now
    }

    /// Advances the attempt to take the address. `wait` includes this node's slot.
    mutating func advance(at now: Instant, wait: Nanoseconds) {
        switch phase {
        case .idle:
            // The holder that this node heard while it had a leader says nothing about this attempt.
            otherHolder = nil
            restart(at: now)
        case .waiting(let since):
            if now >= since + wait { phase = .probing(sent: 0) }
        case .probing(let sent):
            if sent > 0, now - lastProbeAt > Timing.maxProbeAge { return restart(at: now) }
            // The router's answer shows that the link still worked after the last probe, and that all earlier answers
            // have been read.
            let isLinkProven = routerAnsweredAt.map { $0 >= lastProbeAt } ?? false
            if sent >= Timing.probeCount, isLinkProven, now >= lastProbeAt + Timing.probeInterval { take(at: now) }
        case .held: break
        }
    }

    var nextProbe: Instant {
        switch phase {
        case .idle, .waiting: .distantFuture
        case .probing: lastProbeAt + Timing.probeInterval
        case .held: lastProbeAt + Timing.heldProbeInterval
        }
    }

    /// Records a probe, and returns true if it completes an attempt, so that only the router's answer is missing.
    mutating func didProbe(at now: Instant) -> Bool {
        lastProbeAt = now
        guard case .probing(let sent) = phase else { return false }
        phase = .probing(sent: sent + 1)
        return sent + 1 >= Timing.probeCount
    }

    /// Returns when the phase changes unless something is heard.
    func deadline(wait: Nanoseconds) -> Instant {
        switch phase {
        case .idle: .distantFuture
        case .waiting(let since): since + wait
        case .probing: nextProbe
        case .held: routerDeadline
        }
    }
}
