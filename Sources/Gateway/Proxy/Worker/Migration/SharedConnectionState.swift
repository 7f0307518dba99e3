import CLinux
import Posix
import VirtualIP

/// Tracks what has been published to other nodes about one client connection, so that they can rebuild it if this
/// machine dies.
struct SharedConnectionState {
    /// Whether the initial sequence numbers, the TCP timestamp and the MSS have been read from the kernel.
    var isKnown = false
    /// Whether an earlier scan found the connection busy when a record was due.
    var wasBusy = false
    /// The TCP sequence number of the first byte sent. Later sequence numbers are derived from the kernel's byte
    /// counters.
    var firstSent: UInt32 = 0
    var firstReceived: UInt32 = 0
    /// The value of this side's TCP timestamp clock when the baseline was read.
    var timestamp: UInt32 = 0
    var maximumSegmentSize: UInt32 = 0
    /// The connection's `lastRequestAt` when a scan last found it idle. If that is unchanged at the next scan, it has
    /// stayed idle.
    var restBegan = Instant.distantFuture
    /// The connection's `lastRequestAt` when its last record was published.
    var requestBegan = Instant.distantFuture
    var renewAt = Instant.zero
    /// The `ConnectionRecordPublisher.round` in which the last record was published.
    var round: UInt32 = 0

    /// Reads the baseline from the socket. Fails if the connection does not stay idle during the call.
    init?(of descriptor: Int32, _ rest: clinux_tcp_rest) {
        guard let position = try? TCPRepairSocket.position(of: descriptor) else { return nil }
        // The sequence numbers match the byte counters only if nothing was transferred between the two reads.
        var after = clinux_tcp_rest()
        guard clinux_tcp_is_at_rest(descriptor, &after), after.sent == rest.sent, after.received == rest.received else {
            return nil
        }
        isKnown = true
        firstSent = position.send &- UInt32(truncatingIfNeeded: rest.sent)
        firstReceived = position.receive &- UInt32(truncatingIfNeeded: rest.received)
        timestamp = position.timestamp
        maximumSegmentSize = position.maximumSegmentSize
    }

    init() {}

    func record(_ rest: clinux_tcp_rest, place: UInt32, local: SocketAddress, peer: SocketAddress) -> ConnectionRecord {
        func has(_ option: Int32) -> Bool { Int32(rest.options) & option != 0 }
        let scales = TCPConnectionImage.WindowScales(sending: rest.send_scale, receiving: rest.receive_scale)
        return ConnectionRecord(
            place: place, local: local, peer: peer,
            rest: ConnectionRecord.IdleState(
                options: TCPConnectionImage.Options(
                    maximumSegmentSize: maximumSegmentSize, windowScales: has(TCPI_OPT_WSCALE) ? scales : nil,
                    hasSelectiveAcknowledgements: has(TCPI_OPT_SACK),
                    timestamp: has(TCPI_OPT_TIMESTAMPS) ? timestamp : nil),
                sendSequence: firstSent &+ UInt32(truncatingIfNeeded: rest.sent),
                receiveSequence: firstReceived &+ UInt32(truncatingIfNeeded: rest.received)))
    }
}
