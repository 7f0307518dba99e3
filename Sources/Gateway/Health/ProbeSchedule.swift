import Posix
import TLS

/// Names one probe among all that a schedule ever starts; from 1.
package struct ProbeID: Hashable, Sendable {
    package var number: UInt64
    package init(_ number: UInt64) { self.number = number }
}

/// A probe's result and where it leaves the backend.
package struct HealthObservation: Equatable, Sendable {
    package var backend: BackendKey
    /// nil while every result was inconclusive.
    package var verdict: HealthVerdict?
    package var result: ProbeResult
    /// The verdict is another one than before this result.
    package var isChange: Bool

    package init(backend: BackendKey, verdict: HealthVerdict?, result: ProbeResult, isChange: Bool) {
        self.backend = backend
        self.verdict = verdict
        self.result = result
        self.isChange = isChange
    }
}

/// Decides when which backend is probed, and what the results mean. Pure: time and results come in, probes to start
/// and to give up come out.
package struct ProbeSchedule: Sendable {
    package enum Action: Equatable, Sendable {
        case start(ProbeID, ProbeTarget)
        /// The probe's time is up, or its target is gone. Its result is no longer wanted.
        case abandon(ProbeID)
        case report(HealthObservation)
    }

    /// Probes that run at a time; further ones wait until one has ended.
    package static let maximumRunning = 256
    /// Fresh targets get their first probe within this time, spread evenly.
    package static let spread = Nanoseconds.seconds(1)

    private struct Slot: Sendable {
        let target: ProbeTarget
        var backends: [BackendKey] = []
        /// Those of them that have not been told the verdict.
        var newcomers: [BackendKey] = []
        var judge: HealthJudge
        var running: ProbeID?
        var nextStart: Instant
    }

    /// Targets that differ only in their upstream share a slot.
    private var slots: [ProbeTarget: Slot] = [:]
    /// Every slot that has no probe running, once.
    private var starts = DeadlineQueue<ProbeTarget>()
    /// Of running probes, and of some that have ended.
    private var timeouts = DeadlineQueue<ProbeID>()
    private var running: [ProbeID: ProbeTarget] = [:]
    private var random: RandomSource
    private var lastNumber: UInt64 = 0

    package init(seed: UInt64) { random = RandomSource(seed: seed) }

    /// When `turn` wants to be called next.
    package var nextDeadline: Instant {
        running.count < ProbeSchedule.maximumRunning
            ? min(starts.nextDeadline, timeouts.nextDeadline) : timeouts.nextDeadline
    }

    /// The verdict on a backend so far.
    package func verdict(on backend: BackendKey) -> HealthVerdict? {
        slots.values.first { $0.backends.contains(backend) }?.judge.verdict
    }

    /// Takes the place of all targets. Unchanged ones keep their verdict and their rhythm.
    package mutating func replaceTargets(_ targets: [ProbeTarget], at now: Instant) -> [Action] {
        let before = slots
        slots = [:]
        starts = DeadlineQueue()
        for target in targets {
            let key = target.shared
            let known = before[key]
            var slot = slots[key] ?? known ?? freshSlot(target, at: now)
            if slots[key] == nil { slot.backends = [] }
            slot.backends.append(target.backend)
            if let known, !known.backends.contains(target.backend) {
                slot.newcomers.append(target.backend)
                slot.nextStart = min(slot.nextStart, firstStart(target, at: now))
            }
            slots[key] = slot
        }
        for (key, slot) in slots where slot.running == nil { starts.insert(key, at: slot.nextStart) }
        let orphans = running.filter { probe, key in slots[key]?.running != probe }.keys
        for probe in orphans { running[probe] = nil }
        return orphans.sorted { $0.number < $1.number }.map { .abandon($0) }
    }

    private mutating func freshSlot(_ target: ProbeTarget, at now: Instant) -> Slot {
        let judge = HealthJudge(rise: target.check.rise, fall: target.check.fall)
        return Slot(target: target, judge: judge, nextStart: firstStart(target, at: now))
    }

    private mutating func firstStart(_ target: ProbeTarget, at now: Instant) -> Instant {
        let latest = min(target.check.interval, ProbeSchedule.spread).count
        return now + Nanoseconds(UInt64.random(in: 0...latest, using: &random))
    }

    /// Gives up what is overdue and starts what is due.
    package mutating func turn(at now: Instant) -> [Action] {
        var actions: [Action] = []
        while let probe = timeouts.popDue(at: now) {
            guard let limit = running[probe]?.check.timeout else { continue }
            actions.append(.abandon(probe))
            actions += finish(probe, .timedOut(after: limit), at: now).map { .report($0) }
        }
        while running.count < ProbeSchedule.maximumRunning, let key = starts.popDue(at: now) {
            guard let slot = slots[key] else { continue }
            lastNumber += 1
            let probe = ProbeID(lastNumber)
            slots[key]?.running = probe
            slots[key]?.nextStart = now + slot.target.check.interval
            running[probe] = key
            timeouts.insert(probe, at: now + slot.target.check.timeout)
            actions.append(.start(probe, slot.target))
        }
        return actions
    }

    /// Takes a probe's result in, which is one for each backend that shares it; none when the probe had been given up before.
    package mutating func finish(_ probe: ProbeID, _ result: ProbeResult, at now: Instant) -> [HealthObservation] {
        guard let key = running.removeValue(forKey: probe), var slot = slots[key] else { return [] }
        slot.running = nil
        let isChange = slot.judge.record(result)
        let verdict = slot.judge.verdict
        let newcomers = slot.newcomers
        if verdict != nil { slot.newcomers = [] }
        slots[key] = slot
        starts.insert(key, at: max(now, slot.nextStart))
        while let next = timeouts.first, running[next] == nil { timeouts.removeFirst() }
        return slot.backends.map { backend in
            HealthObservation(
                backend: backend, verdict: verdict, result: result,
                isChange: isChange || verdict != nil && newcomers.contains(backend))
        }
    }
}
