import Posix

/// Reconstructs one round of a drill from the test requests and the nodes' status samples. It never reads the clock
/// itself.
package struct DrillTimeline: Sendable {
    /// The outcome of one test request.
    package struct Request: Sendable {
        package var opened: Instant
        /// The time at which the response arrived or the request failed.
        package var ended: Instant
        package var isAnswered: Bool

        package init(opened: Instant, ended: Instant, isAnswered: Bool) {
            self.opened = opened
            self.ended = ended
            self.isAnswered = isAnswered
        }
    }

    /// One node's view of the cluster at one instant.
    package struct StatusSample: Sendable {
        package var at: Instant
        package var term: UInt64
        package var leader: UInt64?
        /// The holder of each virtual address, or nil for an address without a holder.
        package var holders: [UInt64?]

        package init(at: Instant, term: UInt64, leader: UInt64?, holders: [UInt64?]) {
            self.at = at
            self.term = term
            self.leader = leader
            self.holders = holders
        }
    }

    /// A round is over only after this much time has passed without a lost request.
    private static let calm = Nanoseconds.milliseconds(300)
    /// How long to wait for the first lost request if no surviving node can be polled. Test requests are then the only
    /// evidence of the fault, and the first loss may come late.
    private static let longestDelay = Nanoseconds.seconds(3)

    private let began: Instant
    private let leader: UInt64
    private let term: UInt64
    private var detected: Instant?
    private var elected: Instant?
    private var moved: Instant?
    private var isWatched = false
    private var lost = 0
    private var lastLost: Instant?
    private var answered: [Request] = []

    /// - Parameters:
    ///   - faultTime: The instant at which the fault was injected.
    ///   - leader: The node that the fault targets, which was the leader in `term`.
    package init(began: Instant, leader: UInt64, term: UInt64) {
        self.began = began
        self.leader = leader
        self.term = term
    }

    package mutating func note(_ sighting: StatusSample) {
        guard sighting.at >= began else { return }
        isWatched = true
        guard sighting.leader != leader || sighting.term > term else { return }
        detected = min(detected ?? .distantFuture, sighting.at)
        guard sighting.term > term, sighting.leader != nil, sighting.leader != leader else { return }
        elected = min(elected ?? .distantFuture, sighting.at)
        guard sighting.holders.allSatisfy({ $0 != nil && $0 != leader }) else { return }
        moved = min(moved ?? .distantFuture, sighting.at)
    }

    /// Records a completed test request. Requests that ended before the fault are ignored.
    package mutating func note(_ request: Request) {
        guard request.ended >= began else { return }
        if request.isAnswered {
            answered.append(request)
        } else {
            lost += 1
            lastLost = max(lastLost ?? .zero, request.opened)
        }
    }

    /// Whether another node has been observed holding the virtual addresses.
    package var isTakenOver: Bool { moved != nil }

    /// Returns whether another node has taken over and clients are being served normally again. `oldestPendingStart` is
    /// the start time of the oldest request still in flight.
    package func isOver(at now: Instant, oldestOpen: Instant?) -> Bool {
        let disturbed = max(began, max(moved ?? began, lastLost ?? began))
        guard now > disturbed + Self.calm, firstAnswer != nil, oldestOpen ?? now > disturbed else { return false }
        return isWatched ? moved != nil : lost > 0 || now > began + Self.longestDelay
    }

    /// The earliest completion time among the successful requests that started after the last lost request.
    private var firstAnswer: Instant? {
        let bound = lastLost.map { $0 + Nanoseconds(1) } ?? .zero
        return answered.filter { $0.opened >= bound }.map(\.ended).min()
    }

    /// The round's measurements so far.
    package var round: DrillRoundResult {
        DrillRoundResult(
            detection: detected.map { $0 - began }, election: elected.map { $0 - began },
            address: moved.map { $0 - began }, firstAnswer: firstAnswer.map { $0 - began }, lost: lost)
    }
}

/// The measurements of one drill round, as durations since the fault. A value is nil if the event was not observed.
package struct DrillRoundResult: Equatable, Sendable {
    /// The time until another node noticed that the leader was gone.
    package var detection: Nanoseconds?
    /// The time until another node became the leader.
    package var election: Nanoseconds?
    /// The time until other nodes held all virtual addresses.
    package var address: Nanoseconds?
    /// The time until the first response after which no more requests were lost.
    package var firstAnswer: Nanoseconds?
    /// The number of test requests that failed or timed out.
    package var lost: Int

    package init(
        detection: Nanoseconds? = nil, election: Nanoseconds? = nil, address: Nanoseconds? = nil,
        firstAnswer: Nanoseconds? = nil, lost: Int = 0
    ) {
        self.detection = detection
        self.election = election
        self.address = address
        self.firstAnswer = firstAnswer
        self.lost = lost
    }
}
