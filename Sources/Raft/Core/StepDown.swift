import Posix

/// Why a leader should make way for another.
package enum StepDownReason: Hashable, Sendable {
    /// The host has lost its addresses, for example with the carrier.
    case cannotServe
    case betterSuccessor(NodeID)
    case failedDisk
    case slowDisk
}

/// The verdict that a leader should move its clients to `successor`, and then transfer leadership.
package struct Abdication: Hashable, Sendable {
    package var successor: NodeID
    package var reason: StepDownReason
}

struct StepDownAttempt: Hashable, Sendable {
    enum Phase: Hashable, Sendable {
        /// An earlier probe is not stored yet. Disks that hang would otherwise collect entries without bound.
        case waiting
        case probing(since: Instant)
        /// The others have stored the probe, and the leader's slow disk has until the deadline to follow.
        case comparing
    }

    let reason: StepDownReason
    var phase: Phase = .waiting
    var deadline: Instant
    /// Whether the others were quicker in the previous probe. Once may only show that a shared stall has ended.
    var followsLostComparison: Bool = false

    init(_ reason: StepDownReason, at now: Instant) {
        (self.reason, deadline) = (reason, now + StepDownState.probeTimeout)
    }
}

struct StepDownState: Hashable, Sendable {
    /// A campaign waits as long for its votes.
    static let probeTimeout: Nanoseconds = .seconds(2)
    static let diskProbeInterval: Nanoseconds = .seconds(5)
    /// A write can wait for others, so equal disks differ by a factor of two or three.
    static let slowDiskFactor: UInt64 = 4

    var attempt: StepDownAttempt?
    /// The empty entry that was appended last.
    var probe: LogIndex = .zero
    var nextDiskProbe: Instant = .zero
    /// Until this time, a probe stands as proof that a successor can be elected.
    var provenUntil: Instant = .zero
}

/// Decides whether a leader that cannot serve or write leaves. That is final, and an election needs writes on a quorum,
/// whose disks often fail together. So the leader leaves once a quorum has stored, in time, an empty entry that it
/// appended after the trouble began. One that was rolled back stays, because it would not vote for its followers.
extension Raft {
    /// Steps down because this node cannot hold the addresses. A deposed leader does so after its reinstatement.
    package mutating func resign(at now: Instant) {
        advanceClock(to: now)
        // Another node can then hold the addresses without an election.
        if hostMayHoldAlone { return stepDown(at: now) }
        deposedLeadership?.stepDown.attempt = StepDownAttempt(.cannotServe, at: self.now)
        beginStepDown(.cannotServe)
    }

    /// Asks for `RaftReady.abdication` in favour of a node that serves clients better.
    package mutating func makeWay(for successor: NodeID, at now: Instant) {
        advanceClock(to: now)
        beginStepDown(.betterSuccessor(successor))
    }

    private mutating func beginStepDown(_ reason: StepDownReason) {
        let current: StepDownReason? = leadership?.stepDown.attempt?.reason
        guard current != reason, current != .cannotServe else { return }
        leadership?.stepDown.attempt = StepDownAttempt(reason, at: now)
        continueStepDown()
    }

    /// Whether `continueStepDown` may have work without any other event.
    var considersSteppingDown: Bool { storage != .sound || leadership?.stepDown.attempt != nil }

    /// Call this on each tick, and whenever a node has stored more.
    mutating func continueStepDown() {
        guard considersSteppingDown, let leadership, !leadership.leaseSurrendered,
            let attempt = leadership.stepDown.attempt ?? attemptForDisk(leadership)
        else { return }
        let probe: LogIndex = leadership.stepDown.probe
        if standing.isRolledBack || attempt.reason == .failedDisk && storage != .failed { return endStepDown() }
        switch attempt.phase {
        case .waiting where now >= attempt.deadline, .probing where now >= attempt.deadline: endStepDown()
        case .waiting:
            self.leadership?.stepDown.attempt = attempt
            if storedByMajority ?? .zero >= probe { appendProbe() }
        case .probing(let since):
            guard hasQuorumStored(probe, with: successor(for: attempt.reason)) else { return }
            self.leadership?.stepDown.provenUntil = now + StepDownState.probeTimeout
            guard attempt.reason == .slowDisk else { return leave(attempt.reason) }
            let allowance: Nanoseconds = max((now - since) * StepDownState.slowDiskFactor, timing.diskStallTimeout)
            self.leadership?.stepDown.attempt?.phase = .comparing
            self.leadership?.stepDown.attempt?.deadline = since + allowance
        case .comparing where writes.durable >= probe: endStepDown()
        case .comparing where now < attempt.deadline: break
        case .comparing where attempt.followsLostComparison: leave(.slowDisk)
        case .comparing:
            self.leadership?.stepDown.attempt = StepDownAttempt(.slowDisk, at: now)
            self.leadership?.stepDown.attempt?.followsLostComparison = true
            appendProbe()
        }
    }

    private func attemptForDisk(_ leadership: LeaderState) -> StepDownAttempt? {
        guard storage != .sound, now >= leadership.stepDown.nextDiskProbe, leadership.handover == nil,
            membership.hasMajority(where: { $0 != id })
        else { return nil }
        return StepDownAttempt(storage == .failed ? .failedDisk : .slowDisk, at: now)
    }

    private mutating func appendProbe() {
        appendAsLeader(.noop)
        let (index, now): (LogIndex, Instant) = (log.last.index, now)
        leadership?.stepDown.probe = index
        leadership?.stepDown.attempt?.phase = .probing(since: now)
        leadership?.stepDown.attempt?.deadline = now + StepDownState.probeTimeout
    }

    /// A leader that cannot serve has no clients to move, so any successor will do.
    private func successor(for reason: StepDownReason) -> NodeID? {
        switch reason {
        case .cannotServe: nil
        case .betterSuccessor(let node): node
        case .failedDisk, .slowDisk: mostUpToDateVoter
        }
    }

    private func hasQuorumStored(_ probe: LogIndex, with successor: NodeID?) -> Bool {
        func hasStored(_ node: NodeID) -> Bool {
            node == id
                ? storage != .failed && writes.durable >= probe
                : leadership?.progress(of: node)?.matched ?? .zero >= probe
        }
        return membership.hasMajority(where: hasStored) && successor.map(hasStored) != false
    }

    private mutating func leave(_ reason: StepDownReason) {
        endStepDown()
        guard let successor = successor(for: reason) else { return stepDown(at: now) }
        output.abdication = Abdication(successor: successor, reason: reason)
    }

    private mutating func endStepDown() {
        let reason: StepDownReason? = leadership?.stepDown.attempt.take()?.reason
        guard reason == .failedDisk || reason == .slowDisk else { return }
        let next: Instant = now + StepDownState.diskProbeInterval
        leadership?.stepDown.nextDiskProbe = next
    }
}
