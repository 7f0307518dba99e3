import CLinux
import Posix
import VirtualIPConnections

/// Tracks what has been published to other nodes about one client connection, and decides when to publish it again.
package struct PublishedConnectionState {
    /// The values that are read from the kernel once. Later sequence numbers are derived from its byte counters.
    private struct Baseline {
        let initialSendSequence: UInt32
        let initialReceiveSequence: UInt32
        let timestamp: UInt32
        let maximumSegmentSize: UInt32
    }

    private var baseline: Baseline?
    /// Whether an earlier scan found the connection busy when it was due to be published.
    private var wasBusy = false
    /// The connection's `lastRequestAt` when a scan last found it idle. If that is unchanged at the next scan, it has
    /// stayed idle.
    private var lastRequestAtIdleScan = Instant.distantFuture
    /// The connection's `lastRequestAt` when its TCP state was last published. If it differs now, that is outdated.
    private var lastRequestAtRecord = Instant.distantFuture
    private var renewAt = Instant.zero
    /// The `ConnectionRebuildPublisher.generation` at the last publication. If it differs now, a node lacks the record.
    private var publisherGeneration: UInt32 = 0

    package init() {}

    /// Lets the next scan publish a connection that has already lasted in another process.
    package mutating func markLongLived() { wasBusy = true }

    /// Whether to publish the TCP state of a connection that is between requests. It must have been idle at the previous
    /// scan too, because a complete response may still be waiting in a send batch.
    package mutating func needsIdleRecord(lastRequestAt: Instant, generation: UInt32, at now: Instant) -> Bool {
        guard isDue(generation, now) || lastRequestAtRecord != lastRequestAt else { return false }
        defer { lastRequestAtIdleScan = lastRequestAt }
        return lastRequestAtIdleScan == lastRequestAt
    }

    /// Whether to publish a tunnel, or a connection that is busy or cannot be rebuilt. It is skipped the first time, so
    /// that short connections cost nothing.
    package mutating func needsBusyRecord(generation: UInt32, at now: Instant) -> Bool {
        guard isDue(generation, now) else { return false }
        defer { wasBusy = true }
        return wasBusy
    }

    /// - Parameter lastRequestAt: The connection's `lastRequestAt` if its TCP state was published. Otherwise that is due
    ///   as soon as the connection is idle.
    package mutating func markPublished(idleSince lastRequestAt: Instant?, generation: UInt32, at now: Instant) {
        lastRequestAtRecord = lastRequestAt ?? .distantFuture
        (renewAt, publisherGeneration) = (now + ConnectionRebuildPublisher.resendInterval, generation)
    }

    private func isDue(_ generation: UInt32, _ now: Instant) -> Bool {
        renewAt <= now || publisherGeneration != generation
    }

    /// Reads the TCP state of the connection's socket. Returns nil unless the socket stays idle during the call.
    mutating func readIdleState(of descriptor: Int32) -> ConnectionRebuildRecord.IdleState? {
        var info = clinux_tcp_idle_info()
        guard clinux_tcp_is_idle(descriptor, &info) else { return nil }
        let (sent, received) = (UInt32(truncatingIfNeeded: info.sent), UInt32(truncatingIfNeeded: info.received))
        // The sequence numbers match the byte counters only if nothing was transferred while they were read.
        var after = clinux_tcp_idle_info()
        if baseline == nil, let position = try? TCPRepairSocket.sequenceState(of: descriptor),
            clinux_tcp_is_idle(descriptor, &after), after.sent == info.sent, after.received == info.received
        {
            baseline = Baseline(
                initialSendSequence: position.send &- sent, initialReceiveSequence: position.receive &- received,
                timestamp: position.timestamp, maximumSegmentSize: position.maximumSegmentSize)
            wasBusy = false
        }
        guard let baseline else { return nil }
        return ConnectionRebuildRecord.IdleState(
            options: TCPConnectionImage.Options(
                info, maximumSegmentSize: baseline.maximumSegmentSize, timestamp: baseline.timestamp),
            sendSequence: baseline.initialSendSequence &+ sent,
            receiveSequence: baseline.initialReceiveSequence &+ received)
    }
}
