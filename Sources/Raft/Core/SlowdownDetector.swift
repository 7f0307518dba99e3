import Posix

/// A period in which the short lease is not enough for the cluster.
package struct Slowdown: Hashable, Sendable {
    package enum Symptom: Hashable, Sendable {
        case lateAcknowledgements
        case lapse
        /// The voters have replaced a leader that was only slow.
        case needlessElection
    }

    /// The most recent symptom.
    package var symptom: Symptom
    package var since: Instant
    package var lastSeenAt: Instant
    /// The length of the long lease that it calls for.
    package var step: Nanoseconds
}

/// Decides when a slowdown begins and ends, and which step of the long lease it needs.
///
/// A delay calls for the shortest step that is four times as long, at once. Each step ends after a quiet time of its own,
/// which doubles with each relapse. So frequent short stalls keep only the shortest step, and a rare long one passes soon.
package struct SlowdownDetector: Hashable, Sendable {
    private struct Step: Hashable, Sendable {
        let duration: Nanoseconds
        var quietTime: Nanoseconds
        var since: Instant = .zero
        var endsAt: Instant = .zero
    }

    /// A single stall that the lease outlasts can delay two acknowledgements.
    private static let lateAcknowledgementLimit: Int = 3
    private static let maxQuietFactor: UInt64 = 32
    private static let delaysPerStep: UInt64 = 4

    private let minQuietTime: Nanoseconds
    private let lateWindow: Nanoseconds
    /// The shortest comes first. It lasts for the whole slowdown, because no step ends before a longer one.
    private var steps: [Step]
    private var symptom: Slowdown.Symptom = .lapse
    private var lastSeenAt: Instant = .zero
    private var lateCount: Int = 0
    private var lateWindowEnd: Instant = .zero

    package init(_ timing: RaftTiming) {
        let full: Nanoseconds = timing.longLeaseDuration
        let shorter: [Nanoseconds] = [full / 8, full / 4, full / 2].filter { $0 > timing.leaseDuration }
        minQuietTime = full * 8
        lateWindow = full * 2
        steps = (shorter + [full]).map { [minQuietTime] in Step(duration: $0, quietTime: minQuietTime) }
    }

    package func slowdown(at now: Instant) -> Slowdown? {
        currentStep(at: now).map { step in
            Slowdown(symptom: symptom, since: steps[0].since, lastSeenAt: lastSeenAt, step: step.duration)
        }
    }

    private func currentStep(at now: Instant) -> Step? { steps.last { now < $0.endsAt } }

    /// Records an acknowledgement that was late, but soon enough for the short lease.
    package mutating func recordLateAcknowledgement(delay: Nanoseconds, at now: Instant) {
        if now >= lateWindowEnd { (lateCount, lateWindowEnd) = (0, now + lateWindow) }
        lateCount += 1
        if lateCount >= Self.lateAcknowledgementLimit { record(.lateAcknowledgements, delay: delay, at: now) }
    }

    /// Records a lapse whose delay nobody has measured. It counts as long as the current step, unless that has only just
    /// begun, because the guard and Raft report the same stall one after the other.
    package mutating func recordLapse(at now: Instant) {
        let delay: Nanoseconds? = currentStep(at: now).map { step in min(step.duration, now - step.since) }
        record(.lapse, delay: delay ?? .zero, at: now)
    }

    package mutating func record(_ symptom: Slowdown.Symptom, delay: Nanoseconds, at now: Instant) {
        (self.symptom, lastSeenAt) = (symptom, now)
        let needed: Int = steps.firstIndex { $0.duration >= delay * Self.delaysPerStep } ?? steps.count - 1
        var longerStepEnd: Instant = now
        for index in (0...needed).reversed() {
            if now >= steps[index].endsAt { begin(stepAt: index, at: now) }
            steps[index].endsAt = max(steps[index].endsAt, now + steps[index].quietTime, longerStepEnd + minQuietTime)
            longerStepEnd = steps[index].endsAt
        }
    }

    private mutating func begin(stepAt index: Int, at now: Instant) {
        let step: Step = steps[index]
        let isRelapse: Bool = step.endsAt > .zero && now < step.endsAt + step.quietTime * 4
        steps[index].quietTime = isRelapse ? min(step.quietTime * 2, minQuietTime * Self.maxQuietFactor) : minQuietTime
        steps[index].since = now
    }

    mutating func endSlowdown(at now: Instant) {
        for index in steps.indices where now < steps[index].endsAt { steps[index].endsAt = now }
    }
}
