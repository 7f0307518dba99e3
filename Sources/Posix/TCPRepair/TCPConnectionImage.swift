/// The state that a kernel needs in order to continue an established TCP connection from another kernel.
///
/// `TCPRepairSocket` captures and restores it. Sequence numbers follow RFC 9293 and wrap around.
public struct TCPConnectionImage: Equatable, Sendable {
    /// The maximum number of bytes in a TCP connection's send or receive queue. A connection with more is not migrated
    /// to another node.
    public static let maxQueueBytes = 1 << 20

    /// The same limit for a connection that moves in the middle of a transfer. The kernel's default limits are lower.
    public static let maxBusyQueueBytes = 48 << 20

    public struct Options: Hashable, Sendable {
        public var maximumSegmentSize: UInt32
        /// The window scale factors (RFC 7323), or nil if scaling was not negotiated.
        public var windowScales: WindowScales?
        public var hasSelectiveAcknowledgements: Bool
        /// The value of the local timestamp clock (RFC 7323) at the time of the capture, or nil if timestamps were not
        /// negotiated.
        public var timestamp: UInt32?

        public init(
            maximumSegmentSize: UInt32, windowScales: WindowScales?, hasSelectiveAcknowledgements: Bool,
            timestamp: UInt32?
        ) {
            self.maximumSegmentSize = maximumSegmentSize
            self.windowScales = windowScales
            self.hasSelectiveAcknowledgements = hasSelectiveAcknowledgements
            self.timestamp = timestamp
        }
    }

    /// The shift counts of the send and receive windows, each from 0 to 14.
    public struct WindowScales: Hashable, Sendable {
        public var sending: UInt8
        public var receiving: UInt8

        public init(sending: UInt8, receiving: UInt8) {
            self.sending = sending
            self.receiving = receiving
        }
    }

    /// The window state of a connection. The fields mirror the kernel's `struct tcp_repair_window`.
    public struct Windows: Equatable, Sendable {
        public var sendWL1: UInt32
        public var send: UInt32
        public var maxWindow: UInt32
        public var receive: UInt32
        public var receiveUpdatedAt: UInt32

        public init(sendWL1: UInt32, send: UInt32, maxWindow: UInt32, receive: UInt32, receiveUpdatedAt: UInt32) {
            self.sendWL1 = sendWL1
            self.send = send
            self.maxWindow = maxWindow
            self.receive = receive
            self.receiveUpdatedAt = receiveUpdatedAt
        }
    }

    public var local: SocketAddress
    public var peer: SocketAddress
    public var options: Options
    public var windows: Windows
    /// The TCP sequence number of the first byte in the send queue (`unacknowledged`).
    public var sendSequence: UInt32
    public var unacknowledged: [UInt8]
    /// The number of bytes at the end of the TCP send queue (`unacknowledged`) that were never sent.
    public var unsentCount: Int
    /// The TCP sequence number of the first byte in the receive queue (`unread`).
    public var receiveSequence: UInt32
    /// The bytes that were acknowledged to the peer but not yet consumed by the application.
    public var unread: [UInt8]
    /// Whether the peer has half-closed the connection. Its FIN counts into `receiveSequence`, as if it preceded `unread`.
    public var hasReceivedFIN = false
    /// Whether a FIN was sent after `unacknowledged`. One that was only queued is not part of the image.
    public var hasSentFIN = false

    /// The sequence number of the next byte that the application reads.
    public var readPosition: UInt32 { receiveSequence &- (hasReceivedFIN ? 1 : 0) }
    /// The sequence number of the next byte that the application writes.
    public var writePosition: UInt32 { sendSequence &+ UInt32(unacknowledged.count) }

    public init(
        local: SocketAddress, peer: SocketAddress, options: Options, windows: Windows, sendSequence: UInt32,
        unacknowledged: [UInt8], unsentCount: Int, receiveSequence: UInt32, unread: [UInt8]
    ) {
        self.local = local
        self.peer = peer
        self.options = options
        self.windows = windows
        self.sendSequence = sendSequence
        self.unacknowledged = unacknowledged
        self.unsentCount = unsentCount
        self.receiveSequence = receiveSequence
        self.unread = unread
    }

    /// Puts bytes that the application has read but not processed back at the front of the receive queue, so that they
    /// are read again from the restored connection.
    public mutating func prependUnread(_ bytes: [UInt8]) {
        unread = bytes + unread
        receiveSequence &-= UInt32(bytes.count)
    }
}
