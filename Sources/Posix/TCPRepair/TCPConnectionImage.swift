/// The state that a kernel needs in order to continue an established TCP connection from another kernel.
///
/// `TCPRepairSocket` captures and restores it. Sequence numbers follow RFC 9293 and wrap around.
package struct TCPConnectionImage: Equatable, Sendable {
    /// The maximum number of queued bytes in each direction. A connection with more is not migrated.
    package static let maxQueueBytes = 1 << 20

    package struct Options: Hashable, Sendable {
        package var maximumSegmentSize: UInt32
        /// The window scale factors (RFC 7323), or nil if scaling was not negotiated.
        package var windowScales: WindowScales?
        package var hasSelectiveAcknowledgements: Bool
        /// The value of the local timestamp clock (RFC 7323) at the time of the capture, or nil if timestamps were not
        /// negotiated.
        package var timestamp: UInt32?

        package init(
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
    package struct WindowScales: Hashable, Sendable {
        package var sending: UInt8
        package var receiving: UInt8

        package init(sending: UInt8, receiving: UInt8) {
            self.sending = sending
            self.receiving = receiving
        }
    }

    /// The window state of a connection. The fields mirror the kernel's `struct tcp_repair_window`.
    package struct Windows: Equatable, Sendable {
        package var sendWL1: UInt32
        package var send: UInt32
        package var maxWindow: UInt32
        package var receive: UInt32
        package var receiveUpdatedAt: UInt32

        package init(sendWL1: UInt32, send: UInt32, maxWindow: UInt32, receive: UInt32, receiveUpdatedAt: UInt32) {
            self.sendWL1 = sendWL1
            self.send = send
            self.maxWindow = maxWindow
            self.receive = receive
            self.receiveUpdatedAt = receiveUpdatedAt
        }
    }

    package var local: SocketAddress
    package var peer: SocketAddress
    package var options: Options
    package var windows: Windows
    /// The sequence number of the first byte of `unacknowledged`.
    package var sendSequence: UInt32
    package var unacknowledged: [UInt8]
    /// The number of bytes at the end of `unacknowledged` that were never sent.
    package var unsentCount: Int
    /// The sequence number of the first byte of `unread`.
    package var receiveSequence: UInt32
    /// The bytes that were acknowledged to the peer but not yet consumed by the application.
    package var unread: [UInt8]

    package init(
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

    /// Returns bytes that the application read from the socket but did not process to the front of `unread`.
    package mutating func prependUnread(_ bytes: [UInt8]) {
        unread = bytes + unread
        receiveSequence &-= UInt32(bytes.count)
    }
}
