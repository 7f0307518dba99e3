import Model
import Posix
import Raft

/// The latest scaling decision for an upstream, as agreed on by the cluster.
package struct ScalingDecisionRecord: Equatable, Sendable {
    package var desired: Int
    /// The sequence number of the scaling decision. All upstreams share one sequence for the lifetime of the cluster.
    package var number: UInt64
    /// The Raft term of the leader that made the scaling decision.
    package var term: Term
    package var at: WallTime
    /// The result of running the operator's scaling hook for this decision, or nil until it has been reported.
    package var hook: ScalingHookResult?

    package init(desired: Int, number: UInt64, term: Term, at: WallTime, hook: ScalingHookResult? = nil) {
        self.desired = desired
        self.number = number
        self.term = term
        self.at = at
        self.hook = hook
    }
}

package struct ScalingHookResult: Equatable, Sendable {
    package var hasSucceeded: Bool
    /// The human-readable result of the scaling hook, truncated to `GatewayLimits.reasonBytes`.
    package var text: String

    package init(hasSucceeded: Bool, text: String) {
        self.hasSucceeded = hasSucceeded
        self.text = text.truncated(toBytes: GatewayLimits.reasonBytes)
    }
}

/// The latest scaling decision of each upstream.
package struct ScalingDecisionRecords: Equatable, Sendable {
    package internal(set) var entries: [String: ScalingDecisionRecord] = [:]
    /// The sequence number of the last scaling decision, or 0 before the first.
    package internal(set) var number: UInt64 = 0

    package init() {}
}

/// A command with which the leader sets an upstream's desired backend count. It takes effect only if the decision that
/// it replaces is still the latest.
package struct ScalingDecisionCommand: Equatable, Sendable {
    package var upstream: String
    package var desired: Int
    /// The sequence number of the scaling decision that this one replaces, or 0 for the upstream's first decision.
    package var replaces: UInt64
    package var term: Term
    package var at: WallTime

    package init(upstream: String, desired: Int, replaces: UInt64, term: Term, at: WallTime) {
        self.upstream = upstream
        self.desired = desired
        self.replaces = replaces
        self.term = term
        self.at = at
    }
}

/// A command that records the result of running the scaling hook for a decision.
package struct ScalingHookResultCommand: Equatable, Sendable {
    package var upstream: String
    package var number: UInt64
    package var result: ScalingHookResult
    package var at: WallTime

    package init(upstream: String, number: UInt64, result: ScalingHookResult, at: WallTime) {
        self.upstream = upstream
        self.number = number
        self.result = result
        self.at = at
    }
}

extension ClusterState {
    mutating func apply(_ decision: ScalingDecisionCommand) -> StateCommandOutcome {
        let existing = scaling.entries[decision.upstream]
        guard (existing?.number ?? 0) == decision.replaces, existing?.desired != decision.desired else {
            return .unchanged
        }
        if existing == nil, scaling.entries.count == GatewayConfiguration.Limit.upstreams {
            // The table of scaling decisions can only be full if it has entries for removed upstreams, so evict the
            // oldest decision.
            let oldest = scaling.entries.min { $0.value.number < $1.value.number }
            if let oldest { scaling.entries[oldest.key] = nil }
        }
        scaling.number += 1
        scaling.entries[decision.upstream] = ScalingDecisionRecord(
            desired: decision.desired, number: scaling.number, term: decision.term, at: decision.at)
        journal.append(
            .scalingDecided(decision.upstream, desired: decision.desired, number: scaling.number), at: decision.at)
        return .applied
    }

    mutating func apply(_ acknowledgement: ScalingHookResultCommand) -> StateCommandOutcome {
        guard let record = scaling.entries[acknowledgement.upstream], record.number == acknowledgement.number,
            record.hook == nil
        else { return .unchanged }
        scaling.entries[acknowledgement.upstream]?.hook = acknowledgement.result
        journal.append(
            .scalingHookEnded(acknowledgement.upstream, number: record.number, acknowledgement.result),
            at: acknowledgement.at)
        return .applied
    }
}
