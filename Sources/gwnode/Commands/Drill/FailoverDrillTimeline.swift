import Posix
import Raft

/// Reconstructs the course of one failover in a drill from the test requests and the nodes' status samples. It never
/// reads the clock itself.
package struct FailoverDrillTimeline: Sendable {
    /// The outcome of one test request that a failover drill sent through the gateway.
    package struct Request: Sendable {
        package var startTime: Instant
        /// The time at which the response arrived or the request failed.
        package var endTime: Instant
        package var succeeded: Bool

        package init(startTime: Instant, endTime: Instant, succeeded: Bool) {
            self.startTime = startTime
            self.endTime = endTime
            self.succeeded = succeeded
        }
    }

    /// One node's view of the cluster at one instant.
    package struct StatusSample: Sendable {
        package var at: Instant
        package var term: UInt64
        package var leader: UInt64?
        /// The ID of the node that holds each virtual address, or nil for an address that no node holds.
        package var holders: [UInt64?]

        package init(at: Instant, term: UInt64, leader: UInt64?, holders: [UInt64?]) {
            self.at = at
            self.term = term
            self.leader = leader
            self.holders = holders
        }
    }

    /// A drill treats a failover as finished only after this much time has passed without a lost test request.
    private static let settlePeriod = Nanoseconds.milliseconds(300)
    /// How long a failover drill waits for the first lost test request if no surviving node can be polled. Test
    /// requests are then the only evidence of the fault, and the first loss may come late.
    private static let maxFirstLossDelay = Nanoseconds.seconds(3)

    private let faultTime: Instant
    private let leader: UInt64
    private let term: UInt64
    private var detectedAt: Instant?
    private var electedAt: Instant?
    private var addressesMovedAt: Instant?
    private var hasStatusSamples = false
    private var lost = 0
    private var lastLossStart: Instant?
    private var successfulRequests: [Request] = []

    /// - Parameters:
    ///   - faultTime: The instant at which the fault was injected.
    ///   - leader: The node that the fault targets, which was the leader in `term`.
    package init(faultTime: Instant, leader: UInt64, term: UInt64) {
        self.faultTime = faultTime
        self.leader = leader
        self.term = term
    }

    package mutating func record(_ sample: StatusSample) {
        guard sample.at >= faultTime else { return }
        hasStatusSamples = true
        guard sample.leader != leader || sample.term > term else { return }
        detectedAt = min(detectedAt ?? .distantFuture, sample.at)
        guard sample.term > term, sample.leader != nil, sample.leader != leader else { return }
        electedAt = min(electedAt ?? .distantFuture, sample.at)
        guard sample.holders.allSatisfy({ $0 != nil && $0 != leader }) else { return }
        addressesMovedAt = min(addressesMovedAt ?? .distantFuture, sample.at)
    }

    /// Records a completed test request of the failover drill. Requests that ended before the fault was injected are
    /// ignored.
    package mutating func record(_ request: Request) {
        guard request.endTime >= faultTime else { return }
        if request.succeeded {
            successfulRequests.append(request)
        } else {
            lost += 1
            lastLossStart = max(lastLossStart ?? .zero, request.startTime)
        }
    }

    /// Whether another node has been observed holding the virtual addresses.
    package var isTakenOver: Bool { addressesMovedAt != nil }

    /// Returns whether the cluster would take the fault for a slowdown, and lengthen its lease, if it ended now.
    package func isFaultTooBrief(at now: Instant) -> Bool {
        now <= (electedAt ?? faultTime) + RaftTiming.lan.briefSilence
    }

    /// Returns whether another node has taken over and clients are being served normally again. `oldestPendingStart` is
    /// the start time of the oldest request still in flight.
    package func isOver(at now: Instant, oldestPendingStart: Instant?) -> Bool {
        let lastDisruption = max(faultTime, max(addressesMovedAt ?? faultTime, lastLossStart ?? faultTime))
        guard now > lastDisruption + Self.settlePeriod, firstResponse != nil, oldestPendingStart ?? now > lastDisruption
        else { return false }
        return hasStatusSamples ? addressesMovedAt != nil : lost > 0 || now > faultTime + Self.maxFirstLossDelay
    }

    /// The time at which service resumed after the failover: the earliest completion among the successful test requests
    /// that started after the fault and after the last lost one.
    private var firstResponse: Instant? {
        let bound = max(faultTime, lastLossStart.map { $0 + Nanoseconds(1) } ?? .zero)
        return successfulRequests.filter { $0.startTime >= bound }.map(\.endTime).min()
    }

    /// The measurements of this failover so far.
    package var result: FailoverDrillRoundResult {
        FailoverDrillRoundResult(
            detection: detectedAt.map { $0 - faultTime }, election: electedAt.map { $0 - faultTime },
            address: addressesMovedAt.map { $0 - faultTime }, firstResponse: firstResponse.map { $0 - faultTime },
            lost: lost)
    }
}

/// The measurements of one failover in a drill, as durations since the fault was injected. A value is nil if the event
/// was not observed.
package struct FailoverDrillRoundResult: Equatable, Sendable {
    /// The time from the injected fault until another node noticed that the leader was gone.
    package var detection: Nanoseconds?
    /// The time from the injected fault until another node became the leader.
    package var election: Nanoseconds?
    /// The time from the injected fault until other nodes held all virtual addresses.
    package var address: Nanoseconds?
    /// The time from the injected fault until the first response after which no more test requests were lost.
    package var firstResponse: Nanoseconds?
    /// The number of test requests that failed or timed out.
    package var lost: Int
    /// The results of each tested listener. `firstResponse` and `lost` are those of the first.
    package var listeners: [DrillListenerResult] = []

    package init(
        detection: Nanoseconds? = nil, election: Nanoseconds? = nil, address: Nanoseconds? = nil,
        firstResponse: Nanoseconds? = nil, lost: Int = 0
    ) {
        self.detection = detection
        self.election = election
        self.address = address
        self.firstResponse = firstResponse
        self.lost = lost
    }
}
