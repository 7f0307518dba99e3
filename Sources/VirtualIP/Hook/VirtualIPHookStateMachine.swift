import Posix
import Raft

/// One invocation of the operator's hook command, as `COMMAND VERB ADDRESS EPOCH`. See docs/cluster/clouds.md.
package struct VirtualIPHookCall: Equatable, Sendable, CustomStringConvertible {
    package enum Verb: String, Hashable, Sendable, CaseIterable {
        case claim
        case release
        case status
    }

    package var verb: Verb
    package var address: IPAddress
    /// The Raft term that is passed to the hook command, in which this node holds or held the virtual address. Zero
    /// when releasing an address that an earlier process may have left.
    package var epoch: Term

    package init(_ verb: Verb, _ address: IPAddress, _ epoch: Term) {
        self.verb = verb
        self.address = address
        self.epoch = epoch
    }

    package var arguments: [String] { [verb.rawValue, address.description, epoch.number.description] }
    package var description: String { arguments.joined(separator: " ") }
}

package enum VirtualIPHookOutcome: Equatable, Sendable, CustomStringConvertible {
    case exited(status: Int32)
    /// The command was killed because it timed out or was no longer needed, or by another process.
    case killed
    case notStarted

    package var description: String {
        switch self {
        case .exited(let status): "exit status \(status)"
        case .killed: "killed"
        case .notStarted: "not started"
        }
    }
}

/// Decides which hook command to run next for one address, and interprets its result. `VirtualIPClaimStateMachine` decides
/// whether the address is wanted; this pure state machine gets there with commands that may be slow.
///
/// - One command runs at a time. It is killed if it times out, and a claim is killed if it is no longer wanted.
/// - A successful claim is verified with `status` at once and then periodically, because a command may be wrong or the
///   address may be removed externally. Only "not here" counts as a loss, and only after the settle time; a `status`
///   that fails or hangs is inconclusive.
/// - A release is retried until it succeeds, and its failure is reported.
/// - After an upgrade, `status` tells whether the old process held the address, which is then claimed without a release.
///
/// By default, an address is released when it is no longer wanted, and before each claim. With `claimsFirst`, it is
/// released only when `status` shows that it has gone, and a loss is first met by another claim. A claim that
/// fails does not matter if `status` shows that the address has never left.
package struct VirtualIPHookStateMachine: Equatable, Sendable {
    package enum Action: Equatable, Sendable {
        case run(VirtualIPHookCall)
        /// Kill the running hook call and all processes that it started.
        case kill
    }

    package enum Failure: Equatable, Sendable {
        case claimFailed
        case notPresent
        case releaseFailed
    }

    private enum Presence: Equatable, Sendable {
        case absent
        case present(Term)
        /// A hook command that ran in this Raft term may have assigned the virtual address to this node.
        case unknown(Term)
        /// The claim in this term has failed, but the address may still be here from an earlier one.
        case refused(Term)
        /// Another node has the address, but the command may have something to clean up on this one.
        case taken(Term)
        /// The old process of an upgrade may have held the address.
        case unchecked
        /// The address is probably still here from the old process of an upgrade, or from before a lapse.
        case inherited(isConfirmed: Bool)
    }

    private struct RunningCall: Equatable, Sendable {
        var call: VirtualIPHookCall
        var wantedTerm: Term?
        /// Whether the call claims an inherited address, which its failure does not take away.
        var isRenewal: Bool
        var startedAt: Instant
        var deadline: Instant
        var isKilled = false
    }

    /// How long an inherited address stays in place until it is known whether this process is to hold it.
    private static let inheritancePeriod = Nanoseconds.milliseconds(500)

    /// The number of `status` calls in a row that must fail before a node that does not want the address reports that.
    private static let maxFailedChecks: Int = 3

    private let address: IPAddress
    private let limits: VirtualIPHookSettings.Limits
    /// Whether the address is on this node. It starts as unknown, because an earlier process may have left the address
    /// behind.
    private var presence: Presence
    private var run: RunningCall?
    private var wantedTerm: Term?
    /// The earliest time at which the hook command is next run with `status` or `release`.
    private var notBefore = Instant.zero
    /// The time until which `status` may not know of the last claim.
    private var settledAt: Instant = .zero
    private var isSuspended: Bool = false
    private var suspensionSpansTerms: Bool = false
    /// Whether the address was claimed again after a loss, and `status` has not confirmed that yet.
    private var isReclaimed: Bool = false
    /// Whether `status` has confirmed the last claim.
    private var isConfirmed: Bool = false
    /// Whether the last conclusive `status` has found the address on this node.
    private var wasHere: Bool = false
    private var failedChecks: Int = 0
    /// Whether the last release has failed, or the checks that must precede it keep failing.
    package private(set) var cannotRelease: Bool = false
    /// False once the address has left the configuration, so that no other node will claim it.
    package var isConfigured: Bool = true
    /// Whether the address is exclusive and this node fails its needs, so that the release must not wait for a claim.
    package var isWithheld: Bool = false

    package init(_ address: IPAddress, _ limits: VirtualIPHookSettings.Limits, isUpgrade: Bool = false) {
        presence = isUpgrade ? .unchecked : .unknown(.zero)
        self.address = address
        self.limits = limits
    }

    private var isInherited: Bool { if case .inherited = presence { true } else { false } }
    private var claimsFirst: Bool { limits.claimsFirst && isConfigured && !isWithheld }

    /// Whether the hook command claimed the virtual address in the term in which it is wanted, and no `status` call has
    /// contradicted that since.
    package var isHeld: Bool { wantedTerm.map { presence == .present($0) } ?? false }

    /// Whether the address is on this node until another one claims it, whether or not it is wanted.
    var staysUntilClaimed: Bool { claimsFirst && (wasHere || isHeld) && presence != .absent }

    /// Whether the address is known to be released and no hook call is running.
    package var isReleased: Bool { presence == .absent && run == nil }

    /// Whether another node may claim the address.
    package var isClear: Bool {
        guard claimsFirst, presence != .unchecked, !isInherited else { return isReleased }
        return wantedTerm == nil && run?.call.verb != .claim
    }

    /// Whether the address counts as being on this node. After an upgrade, a leader keeps all such addresses, so one that
    /// has not been checked yet does not count.
    package var isOccupied: Bool { !isClear && presence != .unchecked && presence != .inherited(isConfirmed: false) }

    /// Sets the term in which this node should hold the address, or nil if it should not hold it.
    package mutating func setWantedTerm(_ term: Term?) {
        guard term != wantedTerm || isSuspended else { return }
        if isSuspended, let term, case .present(let earlier) = presence, term != earlier {
            if suspensionSpansTerms {
                presence = .present(term)
            } else if !claimsFirst {
                presence = .inherited(isConfirmed: true)
            }
        }
        (wantedTerm, notBefore, isSuspended, isReclaimed) = (term, .zero, false, false)
    }

    /// Like `setWantedTerm(nil)`, but if the address is wanted again before `deadline`, it stays without a release.
    ///
    /// - Parameter spansTerms: Whether it needs no new claim in a later term either.
    package mutating func suspend(until deadline: Instant, spansTerms: Bool = true) {
        let wasHeld = isHeld
        setWantedTerm(nil)
        if wasHeld { (isSuspended, suspensionSpansTerms, notBefore) = (true, spansTerms, deadline) }
    }

    /// Returns the hook command to start or kill next, which the caller must do immediately. Call this repeatedly until
    /// it returns nil.
    package mutating func nextAction(at now: Instant) -> Action? {
        if let run {
            let isUnwanted = run.call.verb != .release && presence != .unchecked && run.wantedTerm != wantedTerm
            guard !run.isKilled, isUnwanted || now >= run.deadline else { return nil }
            self.run?.isKilled = true
            return .kill
        }
        if presence == .unchecked { return start(.status, .zero, now) }
        if let wantedTerm, presence == .refused(wantedTerm) { return start(.status, wantedTerm, now) }
        if let wantedTerm, !isHeld, claimsFirst || presence == .absent || isInherited {
            defer { (presence, isConfirmed) = (.unknown(wantedTerm), false) }
            return start(.claim, wantedTerm, now)
        }
        guard now >= notBefore else { return nil }
        isSuspended = false
        if isInherited { presence = .unknown(.zero) }
        switch presence {
        case .absent, .unchecked, .inherited: return nil
        case .present(let epoch), .unknown(let epoch), .refused(let epoch):
            return start(isHeld || claimsFirst ? .status : .release, epoch, now)
        case .taken(let epoch): return start(.release, epoch, now)
        }
    }

    /// Records that the running hook command and all its processes have exited. Returns a failure if the virtual
    /// address is wanted but cannot be held, or cannot be released.
    package mutating func handleExit(_ outcome: VirtualIPHookOutcome, at now: Instant) -> Failure? {
        guard let run = run.take() else { return nil }
        let (epoch, isCurrent) = (run.call.epoch, run.wantedTerm == wantedTerm)
        switch run.call.verb {
        case .claim:
            // Even a claim that has failed or was killed may take effect.
            settledAt = now + limits.settleTime
            guard isCurrent else { return nil }
            guard outcome == .exited(status: 0) || run.isRenewal else {
                guard claimsFirst, wasHere else { return .claimFailed }
                presence = .refused(epoch)
                return nil
            }
            (presence, cannotRelease) = (.present(epoch), false)
            return nil
        case .status where presence == .unchecked:
            presence = outcome == .exited(status: 1) ? .absent : .inherited(isConfirmed: outcome == .exited(status: 0))
            if isInherited, wantedTerm == nil { notBefore = now + Self.inheritancePeriod }
            return nil
        case .status: return isCurrent ? handleStatus(outcome, of: run, at: now) : nil
        case .release:
            cannotRelease = outcome != .exited(status: 0)
            presence = !cannotRelease ? .absent : claimsFirst ? .taken(epoch) : .unknown(epoch)
            if cannotRelease { notBefore = now + limits.releaseRetryInterval }
            return cannotRelease && !claimsFirst ? .releaseFailed : nil
        }
    }

    private mutating func handleStatus(_ outcome: VirtualIPHookOutcome, of run: RunningCall, at now: Instant)
        -> Failure?
    {
        let (isHere, isGone) = (outcome == .exited(status: 0), outcome == .exited(status: 1))
        failedChecks = isHere || isGone ? 0 : failedChecks + 1
        if wantedTerm == nil { cannotRelease = failedChecks >= Self.maxFailedChecks }
        if isHere || isGone { wasHere = isHere }
        if case .refused(let term) = presence {
            presence = isHere && term == wantedTerm ? .present(term) : .unknown(term)
            if term == wantedTerm, !isHere { return .claimFailed }
            if isHere { cannotRelease = false }
        }
        if isHere { (isReclaimed, isConfirmed) = (false, true) }
        // This is either a stale read or a late claim of the previous holder. Another claim suits both.
        if isGone, isConfirmed, wantedTerm != nil, run.startedAt < settledAt {
            presence = .absent
            return nil
        }
        guard isGone, run.startedAt >= settledAt else {
            notBefore = now + limits.statusInterval
            return nil
        }
        presence = wantedTerm == nil ? .taken(run.call.epoch) : .unknown(run.call.epoch)
        guard wantedTerm != nil else { return nil }
        defer { isReclaimed = true }
        return claimsFirst && !isReclaimed ? nil : .notPresent
    }

    /// The time at which `nextAction` must be called again, to time out the running hook command or to start the next
    /// one.
    package var nextDeadline: Instant {
        if let run { return run.isKilled ? .distantFuture : run.deadline }
        return presence == .absent ? .distantFuture : notBefore
    }

    private mutating func start(_ verb: VirtualIPHookCall.Verb, _ epoch: Term, _ now: Instant) -> Action {
        let call = VirtualIPHookCall(verb, address, epoch)
        run = RunningCall(
            call: call, wantedTerm: wantedTerm, isRenewal: isInherited, startedAt: now, deadline: now + limits.timeout)
        return .run(call)
    }
}
