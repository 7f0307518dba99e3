import Control
import Model
import Posix

/// The machines behind an upstream, and the requests that they serve. Requests are modelled as a fluid.
struct SimulatedFleet {
    /// A fault that all backends share, also new ones.
    enum CommonFault: CaseIterable {
        case hang, errors, failedChecks
    }

    private struct Machine {
        let readyAt: Instant
        var brokenAt: Instant = .distantFuture
    }

    private static let serviceSeconds = 0.1
    private static let detectionTime = Nanoseconds.seconds(6)

    /// Whether a backend gets at most 10 requests at a time. Otherwise it serves 20, and queues the rest itself.
    private let isLimited: Bool
    private var machines: [Machine] = []
    private var backlog = 0.0
    var fault: CommonFault?

    init(isLimited: Bool) { self.isLimited = isLimited }

    /// Does what a hook should do: it removes broken machines, and counts those that are still starting.
    mutating func resize(to count: Int, at now: Instant, startTime: () -> Nanoseconds) {
        machines = Array(machines.filter { $0.brokenAt > now }.prefix(count))
        while machines.count < count { machines.append(Machine(readyAt: now + startTime())) }
    }

    mutating func breakMachines(_ count: Int, at now: Instant) {
        for index in machines.indices.prefix(count) { machines[index].brokenAt = now }
    }

    func working(at now: Instant) -> Int {
        fault == .failedChecks ? 0 : machines.count { $0.readyAt <= now && $0.brokenAt > now - Self.detectionTime }
    }

    mutating func serve(rate: Double, for step: Nanoseconds, at now: Instant) -> UpstreamLoad {
        let slots = Double(working(at: now) * (isLimited ? 10 : 20))
        if slots == 0 { return UpstreamLoad(refusalRate: Int(rate), failureRate: Int(rate)) }
        if fault == .errors { return UpstreamLoad(active: 1, failureRate: Int(rate), latency: .milliseconds(1)) }
        let intact = fault == .hang ? 0 : machines.count { $0.readyAt <= now && $0.brokenAt > now }
        let capacity = Double(intact * (isLimited ? 10 : 20)) / Self.serviceSeconds
        let served = min(rate + backlog / step.seconds, capacity)
        let unserved = max(backlog + (rate - served) * step.seconds, 0)
        // Requests leave the gateway's queue after a second, and clients give up on a backend after five.
        backlog = min(unserved, rate * (isLimited ? 1 : 5))
        var load = UpstreamLoad(
            active: Int(served * Self.serviceSeconds + backlog), successRate: Int(served),
            failureRate: Int((unserved - backlog) / step.seconds))
        if served >= 1 { load.latency = .milliseconds(UInt64(1000 * (Self.serviceSeconds + backlog / capacity))) }
        if isLimited {
            load.waiting = max(load.active - Int(slots), 0)
            load.active -= load.waiting
            load.refusalRate = load.failureRate
        }
        return load
    }
}
