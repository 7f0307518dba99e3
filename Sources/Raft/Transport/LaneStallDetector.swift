import Posix

/// Decides when to replace a lane's connection because TCP's retransmission backoff keeps it silent after an outage.
/// It performs no I/O.
///
/// While nothing is acknowledged, the peer is probed with connection attempts. A new connection loses the messages in
/// flight, so a probe replaces the old one only if an earlier probe has shown an outage. A slow link, a lost packet and
/// an MTU black hole show none.
package struct LaneStallDetector {
    /// The state of a connection that has unacknowledged segments.
    package struct Sample {
        package var acknowledgedBytes: UInt64
        package var sinceLastAcknowledgement: Nanoseconds
        package var roundTripTime: Nanoseconds
        /// Whether the congestion window is full, so that the kernel sends no new data.
        package var isWindowFull: Bool

        package init(
            acknowledgedBytes: UInt64, sinceLastAcknowledgement: Nanoseconds, roundTripTime: Nanoseconds,
            isWindowFull: Bool
        ) {
            self.acknowledgedBytes = acknowledgedBytes
            self.sinceLastAcknowledgement = sinceLastAcknowledgement
            self.roundTripTime = roundTripTime
            self.isWindowFull = isWindowFull
        }
    }

    private enum State {
        case flowing
        case unacknowledged(since: Instant, acknowledgedBytes: UInt64)
        case stalled(acknowledgedBytes: UInt64, isWindowFull: Bool)
        /// The connection is lost. Its redial would repeat a lost SYN only after a second.
        case lost(probeUntil: Instant)
    }

    /// This exceeds the 40 ms by which Linux delays an ACK, and leaves time for a probe before the first retransmission
    /// timeout of 200 ms.
    private static let stallThreshold = Nanoseconds.milliseconds(60)
    private static let probeTimeout = Nanoseconds.milliseconds(20)
    /// The pause after an answered probe, which the peer logs as a refused connection.
    private static let pauseAfterAnswer = Nanoseconds.milliseconds(500)
    private static let probeDurationAfterLoss = Nanoseconds.seconds(10)

    private var state = State.flowing
    /// The round-trip time of the last SYN. Unlike that of data, it includes no delayed ACK.
    private var connectTime = Nanoseconds.zero
    private var nextProbe = Instant.zero
    private var isProbePending = false
    private var hasSeenOutage = false

    package init() {}

    package var isProbing: Bool {
        switch state {
        case .flowing, .unacknowledged: false
        case .stalled, .lost: true
        }
    }

    /// Whether the kernel would only queue further data, which would be lost if the connection were replaced.
    package var isBlocked: Bool {
        if case .stalled(_, let isWindowFull) = state { isWindowFull } else { false }
    }

    /// - Parameter sample: Nil if everything that was sent has been acknowledged.
    /// - Parameter wasPaused: Whether this process has not run for a while, and so could not probe during an outage.
    package mutating func record(_ sample: Sample?, wasPaused: Bool, at now: Instant) {
        guard let sample else { return reset() }
        let bytes = sample.acknowledgedBytes
        let threshold = max(Self.stallThreshold + connectTime * 2, sample.roundTripTime * 2)
        var isOverdue = wasPaused
        switch state {
        case .unacknowledged(let since, bytes): isOverdue = isOverdue || now - since >= threshold
        case .stalled(bytes, _): isOverdue = true
        case .flowing, .unacknowledged, .stalled, .lost:
            reset()
            state = .unacknowledged(since: now, acknowledgedBytes: bytes)
        }
        guard isOverdue, isProbing || sample.sinceLastAcknowledgement >= threshold else { return }
        state = .stalled(acknowledgedBytes: bytes, isWindowFull: sample.isWindowFull)
        if wasPaused { hasSeenOutage = true }
    }

    /// Records that the open connection was lost, and gives its redial the time of one probe.
    package mutating func recordLoss(at now: Instant) {
        state = .lost(probeUntil: now + Self.probeDurationAfterLoss)
        nextProbe = now + Self.probeTimeout + connectTime * 2
    }

    package mutating func recordConnect(roundTripTime: Nanoseconds) {
        connectTime = roundTripTime
        reset()
    }

    /// Ends the probing, because the peer has acknowledged data or answered a redial.
    package mutating func reset() {
        (state, nextProbe, isProbePending, hasSeenOutage) = (.flowing, .zero, false, false)
    }

    /// Returns whether to give up the pending probe, if there is one, and to start another.
    package mutating func startProbe(at now: Instant) -> Bool {
        if case .lost(let end) = state, now >= end { reset() }
        guard isProbing, now >= nextProbe else { return false }
        if isProbePending { hasSeenOutage = true }
        (isProbePending, nextProbe) = (true, now + Self.probeTimeout + connectTime * 2)
        return true
    }

    /// Records that the peer's machine has answered a probe, and returns whether the lane is better off with a new
    /// connection. It is not while the kernel still sends new data, whose ACK repairs the loss at once.
    package mutating func recordAnswer(at now: Instant) -> Bool {
        if case .lost = state {
            reset()
            return true
        }
        defer { (nextProbe, isProbePending, hasSeenOutage) = (now + Self.pauseAfterAnswer, false, false) }
        return hasSeenOutage && isBlocked
    }
}
