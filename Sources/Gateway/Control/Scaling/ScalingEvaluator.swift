import Model
import Posix

/// The load on one upstream, aggregated over all nodes.
package struct UpstreamScalingLoad: Sendable {
    package var activeRequests: Int
    /// The 90th percentile of the response time in the last second, or nil if there were no responses.
    package var latency: Nanoseconds?
    /// The number of backends that can receive requests.
    package var backends: Int

    package init(activeRequests: Int, latency: Nanoseconds?, backends: Int) {
        self.activeRequests = activeRequests
        self.latency = latency
        self.backends = backends
    }
}

/// Decides how many backends an upstream needs. It does no I/O, and gets the load and the time a few times a second.
///
/// It scales up when demand has stayed above the current count for all of `scaleUpWindow`, to the lowest demand in that
/// window. It scales down when demand has stayed below the count for all of `scaleDownWindow`, to the highest demand in
/// that window. Shorter spikes and dips therefore change nothing, and an oscillating load gets enough backends for its
/// peaks. A new evaluator, as on a new leader, has no history and waits for a full window.
package struct ScalingEvaluator: Sendable {
    /// The relative deviation from the latency target that causes no scaling.
    private static let tolerance = 0.1

    private let policy: ScalingPolicy
    private var lowestDemand: SlidingWindowExtremum
    private var highestDemand: SlidingWindowExtremum
    private let startedAt: Instant
    private var lastChange: Instant
    private var lastDesired: Int?

    package init(_ policy: ScalingPolicy, desired: Int?, now: Instant) {
        self.policy = policy
        lowestDemand = SlidingWindowExtremum(window: policy.scaleUpWindow, isMoreExtreme: <)
        highestDemand = SlidingWindowExtremum(window: policy.scaleDownWindow, isMoreExtreme: >)
        startedAt = now
        // The previous leader may have changed the backend count a moment ago, so start with a scaling cooldown.
        lastChange = desired == nil ? .zero : now
        lastDesired = desired
    }

    /// Records a load observation and decides whether to scale.
    ///
    /// - Parameter desired: The backend count that the cluster has agreed on, or nil before the first decision.
    /// - Returns: The new backend count to propose, or nil if no change is needed.
    package mutating func observe(_ load: UpstreamScalingLoad, desired: Int?, at now: Instant) -> Int? {
        if desired != lastDesired {
            lastDesired = desired
            lastChange = now
        }
        let current = desired ?? load.backends
        let demand = demand(for: load, current: current)
        lowestDemand.add(demand, at: now)
        highestDemand.add(demand, at: now)
        guard lastChange == .zero || now - lastChange >= policy.cooldown else { return nil }
        if now - startedAt >= policy.scaleUpWindow, lowestDemand.extremum > current { return lowestDemand.extremum }
        if now - startedAt >= policy.scaleDownWindow, highestDemand.extremum < current { return highestDemand.extremum }
        return nil
    }

    /// Returns the number of backends that this observation alone calls for, clamped to the policy's minimum and
    /// maximum.
    private func demand(for load: UpstreamScalingLoad, current: Int) -> Int {
        let demand: Int
        switch policy.target {
        case .requests(let perBackend): demand = (load.activeRequests + perBackend - 1) / perBackend
        case .latency(let target): demand = demandByLatency(load, target, current: current)
        }
        return min(max(demand, policy.minimum), policy.maximum)
    }

    /// Scales the number of backends that served the load by the ratio of observed to target latency. The ratio is
    /// capped at 2 because latency does not grow linearly with load.
    private func demandByLatency(_ load: UpstreamScalingLoad, _ target: Nanoseconds, current: Int) -> Int {
        guard let latency = load.latency else { return policy.minimum }
        let ratio = min(Double(latency.count) / Double(target.count), 2)
        if abs(ratio - 1) <= Self.tolerance { return current }
        return Int((Double(max(load.backends, 1)) * ratio).rounded(.up))
    }
}

/// Tracks the minimum or maximum of the values in a sliding time window. It stores at most one entry per distinct
/// value.
struct SlidingWindowExtremum: Sendable {
    private struct Entry: Equatable {
        let at: Instant
        let value: Int
    }

    private let window: Nanoseconds
    private let sign: Int
    /// A monotonic queue, oldest first. Each entry is more extreme than all later ones, so the first is the extremum.
    private var entries: [Entry] = []

    init(window: Nanoseconds, isMoreExtreme: (Int, Int) -> Bool) {
        self.window = window
        sign = isMoreExtreme(1, 0) ? 1 : -1
    }

    mutating func add(_ value: Int, at now: Instant) {
        entries.removeAll { now - $0.at > window }
        while let last = entries.last, last.value * sign <= value * sign { entries.removeLast() }
        entries.append(Entry(at: now, value: value))
    }

    /// The minimum or maximum of the values in the sliding time window. `add` must have been called at least once.
    var extremum: Int { entries[0].value }
}
