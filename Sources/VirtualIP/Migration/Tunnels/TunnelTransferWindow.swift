import Posix

/// Decides how many `TunnelOfferChunk`s may be sent, and limits the duration of their transfer, during which no client
/// is served. The first window measures the link. If the rest would take too long, the transfer starts again with
/// fewer tunnels.
package struct TunnelTransferWindow: Sendable {
    package enum Step: Equatable, Sendable {
        /// Send the chunks that start before this offset.
        case send(before: Int)
        /// Replace the chunks with ones of at most this size in total. All earlier ones have been acknowledged.
        case restart(maxBytes: Int)
    }

    /// The number of bytes that may be unacknowledged, which is well below what the transport queues.
    package static let bytes = 4 << 20
    private static let maxDuration = Nanoseconds.seconds(2)

    private let totalBytes: Int
    private let startedAt: Instant
    private var isMeasured = false

    package init(totalBytes: Int, at now: Instant) {
        self.totalBytes = totalBytes
        startedAt = now
    }

    package mutating func nextStep(receivedBytes: Int, at now: Instant) -> Step {
        if !isMeasured {
            if receivedBytes < Self.bytes { return .send(before: Self.bytes) }
            isMeasured = true
            let elapsed = now - startedAt
            let remaining = Self.maxDuration - min(elapsed, Self.maxDuration)
            let affordable = max(Self.bytes * Int(remaining.count) / max(Int(elapsed.count), 1), Self.bytes)
            if totalBytes - Self.bytes > affordable { return .restart(maxBytes: affordable) }
        }
        return .send(before: receivedBytes + Self.bytes)
    }
}
