import Posix
import Raft

/// One invocation of the operator's hook command, as `COMMAND VERB ADDRESS EPOCH`. See docs/hooks.md for the contract.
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
/// - A claim that failed or was killed is followed by a release.
/// - A successful claim is verified with `status` at once and then periodically, because a command may be wrong or the
///   address may be removed externally. Only "not here" counts as a loss; a `status` that fails or hangs is
///   inconclusive.
/// - A release is retried until it succeeds. No claim is possible until then, so its failure is reported.
/// - After an upgrade, `status` tells whether the old process held the address, which is then claimed without a release.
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
        /// A hook command that ran in this Raft term may have assigned the virtual address to this node, so it must be
        /// released before it is claimed again.
        case unknown(Term)
        /// The old process of an upgrade may have held the address.
        case unchecked
        /// The old process of an upgrade held the address.
        case inherited
    }

    private struct RunningCall: Equatable, Sendable {
        var call: VirtualIPHookCall
        var deadline: Instant
        var isKilled = false
    }

    /// How long an inherited address stays in place until it is known whether this process is to hold it.
    private static let inheritancePeriod = Nanoseconds.milliseconds(500)

    private let address: IPAddress
    private let limits: VirtualIPHookSettings.Limits
    /// Whether the address is on this node. It starts as unknown, because an earlier process may have left the address
    /// behind.
    private var presence: Presence
    private var run: RunningCall?
    private var wantedTerm: Term?
    /// The earliest time at which the hook command is next run with `status` or `release`.
    private var notBefore = Instant.zero

    package init(_ address: IPAddress, _ limits: VirtualIPHookSettings.Limits, isUpgrade: Bool = false) {
        presence = isUpgrade ? .unchecked : .unknown(.zero)
        self.address = address
        self.limits = limits
    }

    /// Whether the hook command claimed the virtual address in the term in which it is wanted, and no `status` call has
    /// contradicted that since.
    package var isHeld: Bool { wantedTerm.map { presence == .present($0) } ?? false }

    /// Whether the address is known to be released and no hook call is running.
    package var isClear: Bool { presence == .absent && run == nil }

    /// Whether the address counts as being on this node. After an upgrade, a leader keeps all such addresses, so one that
    /// has not been checked yet does not count.
    package var isOccupied: Bool { !isClear && presence != .unchecked }

    /// Sets the term in which this node should hold the address, or nil if it should not hold it.
    package mutating func setWantedTerm(_ term: Term?) {
        guard term != wantedTerm else { return }
        wantedTerm = term
        notBefore = .zero
    }

    /// Returns the hook command to start or kill next, which the caller must do immediately. Call this repeatedly until
    /// it returns nil.
    package mutating func nextAction(at now: Instant) -> Action? {
        if let run {
            let isUnwanted = run.call.verb != .release && presence != .unchecked && run.call.epoch != wantedTerm
            guard !run.isKilled, isUnwanted || now >= run.deadline else { return nil }
            self.run?.isKilled = true
            return .kill
        }
        switch presence {
        case .unchecked: return start(.status, .zero, now)
        case .inherited where wantedTerm == nil: return now >= notBefore ? start(.release, .zero, now) : nil
        case .absent, .inherited:
            guard let wantedTerm else { return nil }
            presence = .unknown(wantedTerm)
            return start(.claim, wantedTerm, now)
        case .present(let epoch) where epoch == wantedTerm:
            return now >= notBefore ? start(.status, epoch, now) : nil
        case .present(let epoch), .unknown(let epoch):
            return now >= notBefore ? start(.release, epoch, now) : nil
        }
    }

    /// Records that the running hook command and all its processes have exited. Returns a failure if the virtual
    /// address is wanted but cannot be held, or cannot be released.
    package mutating func handleExit(_ outcome: VirtualIPHookOutcome, at now: Instant) -> Failure? {
        guard let call = run?.call else { return nil }
        run = nil
        let isWanted = call.epoch == wantedTerm
        switch (call.verb, outcome) {
        case (.claim, .exited(status: 0)):
            if isWanted { presence = .present(call.epoch) }
            return nil
        case (.claim, _):
            return isWanted ? .claimFailed : nil
        case (.status, .exited(status: 0)) where presence == .unchecked:
            presence = .inherited
            notBefore = now + Self.inheritancePeriod
            return nil
        case (.status, _) where presence == .unchecked:
            presence = outcome == .exited(status: 1) ? .absent : .unknown(.zero)
            return nil
        case (.status, .exited(status: 1)):
            presence = .unknown(call.epoch)
            return isWanted ? .notPresent : nil
        case (.status, _):
            if isWanted { notBefore = now + limits.statusInterval }
            return nil
        case (.release, .exited(status: 0)):
            presence = .absent
            return nil
        case (.release, _):
            presence = .unknown(call.epoch)
            notBefore = now + limits.releaseRetryInterval
            return .releaseFailed
        }
    }

    /// The time at which `nextAction` must be called again, to time out the running hook command or to start the next
    /// one.
    package var nextDeadline: Instant {
        if let run { return run.isKilled ? .distantFuture : run.deadline }
        return presence == .absent ? .distantFuture : notBefore
    }

    private mutating func start(_ verb: VirtualIPHookCall.Verb, _ epoch: Term, _ now: Instant) -> Action {
        let call = VirtualIPHookCall(verb, address, epoch)
        run = RunningCall(call: call, deadline: now + limits.timeout)
        return .run(call)
    }
}
