import Posix

/// The part of a node's timing on which the leases of the others depend.
package struct LeaseTiming: Hashable, Sendable {
    package var heartbeatInterval: Nanoseconds
    package var leaseDuration: Nanoseconds
    package var leaseWaitTime: Nanoseconds

    package init(_ timing: RaftTiming) {
        (heartbeatInterval, leaseDuration) = (timing.heartbeatInterval, timing.leaseDuration)
        leaseWaitTime = timing.leaseWaitTime
    }
}

extension LeaseTiming: BinaryCodable {
    private static let range = Nanoseconds.milliseconds(1)...Nanoseconds.seconds(60)

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        (heartbeatInterval, leaseDuration) = (Nanoseconds(try reader.read()), Nanoseconds(try reader.read()))
        leaseWaitTime = Nanoseconds(try reader.read())
        guard [heartbeatInterval, leaseDuration, leaseWaitTime].allSatisfy(Self.range.contains) else {
            throw .invalid(label: "timing", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        for duration in [heartbeatInterval, leaseDuration, leaseWaitTime] { writer.write(duration.count) }
    }
}

/// The timing differs between nodes while an operator changes it. A voter's acknowledgement then counts for the shorter
/// of its lease and the leader's, and a new leader waits for the longest that it knows of. A lease and a later election
/// share a voter, whose timing both leaders know, so the lease is no longer than the wait.
extension Raft {
    /// Call this before any message of the peer's process.
    package mutating func setTiming(_ peerTiming: LeaseTiming, of peer: NodeID, at now: Instant) {
        advanceClock(to: now)
        guard peerTimings[peer] != peerTiming else { return }
        peerTimings[peer] = peerTiming
        combineTimings()
    }

    package mutating func forgetTimings(of removed: Set<NodeID>) {
        peerTimings = peerTimings.filter { !removed.contains($0.key) }
        acceptsLeaseSteps = acceptsLeaseSteps.filter { !removed.contains($0.key) }
        combineTimings()
    }

    func leaseDuration(with peer: NodeID) -> Nanoseconds {
        min(timing.leaseDuration, peerTimings[peer]?.leaseDuration ?? timing.leaseDuration)
    }

    /// Every later election includes a voter whose lease is at least this long.
    var loanDuration: Nanoseconds {
        min(leaseDuration(with: leader ?? id), membership.majorityValue(leaseDuration(with:)) ?? timing.leaseDuration)
    }

    private mutating func combineTimings() {
        (timing, longestLease) = (settings.timing, settings.timing.leaseDuration)
        shortestLease = peerTimings.values.map(\.leaseDuration).reduce(timing.leaseDuration, min)
        var waitTime = timing.leaseWaitTime
        for peer in peerTimings.values {
            timing.heartbeatInterval = min(timing.heartbeatInterval, peer.heartbeatInterval)
            (waitTime, longestLease) = (max(waitTime, peer.leaseWaitTime), max(longestLease, peer.leaseDuration))
        }
        timing.leaseMargin = timing.leaseMargin + (waitTime - timing.leaseWaitTime)
        if let due = leadership?.heartbeatDue { leadership?.heartbeatDue = min(due, now + timing.heartbeatInterval) }
    }
}
