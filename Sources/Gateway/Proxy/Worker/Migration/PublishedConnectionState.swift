import CLinux
import Posix
import VirtualIP

/// Tracks what has been published to other nodes about one client connection, so that they can rebuild it if this
/// machine dies.
struct PublishedConnectionState {
    /// Whether the initial sequence numbers, the TCP timestamp and the MSS have been read from the kernel.
    var hasBaseline = false
    /// Whether an earlier scan found the connection busy when its TCP state was due to be published to other nodes.
    var wasBusy = false
    /// The TCP sequence number of the first byte sent. Later sequence numbers are derived from the kernel's byte
    /// counters.
    var initialSendSequence: UInt32 = 0
    var initialReceiveSequence: UInt32 = 0
    /// The value of this side's TCP timestamp clock when the connection's initial sequence numbers were read from the
    /// kernel.
    var timestamp: UInt32 = 0
    var maximumSegmentSize: UInt32 = 0
    /// The connection's `lastRequestAt` when a scan last found it idle. If that is unchanged at the next scan, it has
    /// stayed idle.
    var lastRequestAtIdleScan = Instant.distantFuture
    /// The connection's `lastRequestAt` when its TCP state was last published to other nodes. If it differs now, the
    /// published state is outdated.
    var lastRequestAtRecord = Instant.distantFuture
    var renewAt = Instant.zero
    /// The `ConnectionRebuildPublisher.generation` at which the connection's TCP state was last published to other
    /// nodes. If it differs now, the state must be published again.
    var publisherGeneration: UInt32 = 0

    /// Reads the initial TCP sequence numbers, timestamp and MSS from a socket, from which the state published to other
    /// nodes is derived. Fails if the connection does not stay idle during the call.
    init?(of descriptor: Int32, _ idleInfo: clinux_tcp_idle_info) {
        guard let position = try? TCPRepairSocket.sequenceState(of: descriptor) else { return nil }
        // Read the socket's byte counters again. The TCP sequence numbers match them only if nothing was transferred
        // between the two reads.
        var after = clinux_tcp_idle_info()
        guard clinux_tcp_is_idle(descriptor, &after), after.sent == idleInfo.sent,
            after.received == idleInfo.received
        else {
            return nil
        }
        hasBaseline = true
        initialSendSequence = position.send &- UInt32(truncatingIfNeeded: idleInfo.sent)
        initialReceiveSequence = position.receive &- UInt32(truncatingIfNeeded: idleInfo.received)
        timestamp = position.timestamp
        maximumSegmentSize = position.maximumSegmentSize
    }

    init() {}

    func makeRecord(_ idleInfo: clinux_tcp_idle_info, recordID: UInt32, local: SocketAddress, peer: SocketAddress)
        -> ConnectionRebuildRecord
    {
        ConnectionRebuildRecord(
            slot: recordID, local: local, peer: peer,
            idleState: ConnectionRebuildRecord.IdleState(
                options: TCPConnectionImage.Options(
                    idleInfo, maximumSegmentSize: maximumSegmentSize, timestamp: timestamp),
                sendSequence: initialSendSequence &+ UInt32(truncatingIfNeeded: idleInfo.sent),
                receiveSequence: initialReceiveSequence &+ UInt32(truncatingIfNeeded: idleInfo.received)))
    }
}
