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
}

/// Decides when a slowdown begins and ends. It ends after a quiet time, which doubles with each relapse.
package struct SlowdownDetector: Hashable, Sendable {
    /// A single stall that the lease outlasts can delay two acknowledgements.
    private static let lateAcknowledgementLimit: Int = 3
    private static let maxQuietFactor: UInt64 = 32

    private let minQuietTime: Nanoseconds
    private let lateWindow: Nanoseconds
    private var quietTime: Nanoseconds
    private var latest: Slowdown?
    private var endsAt: Instant = .zero
    private var lateCount: Int = 0
    private var lateWindowEnd: Instant = .zero

    package init(_ timing: RaftTiming) {
        minQuietTime = timing.longLeaseDuration * 8
        lateWindow = timing.longLeaseDuration * 2
        quietTime = minQuietTime
    }

    package func slowdown(at now: Instant) -> Slowdown? { now < endsAt ? latest : nil }

    /// Records an acknowledgement that was late, but soon enough for the short lease.
    package mutating func recordLateAcknowledgement(at now: Instant) {
        if now >= lateWindowEnd { (lateCount, lateWindowEnd) = (0, now + lateWindow) }
        lateCount += 1
        if lateCount >= Self.lateAcknowledgementLimit { record(.lateAcknowledgements, at: now) }
    }

    package mutating func record(_ symptom: Slowdown.Symptom, at now: Instant) {
        let current = slowdown(at: now)
        if current == nil {
            let isRelapse = latest != nil && now < endsAt + quietTime * 4
            quietTime = isRelapse ? min(quietTime * 2, minQuietTime * Self.maxQuietFactor) : minQuietTime
        }
        latest = Slowdown(symptom: symptom, since: current?.since ?? now, lastSeenAt: now)
        endsAt = now + quietTime
    }

    mutating func endSlowdown(at now: Instant) { endsAt = min(endsAt, now) }
}
