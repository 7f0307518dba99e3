import HTTP

/// The statistics of one listener with `forwardTo`, since the node started.
package struct TCPListenerStats: Equatable, Sendable {
    package var accepted: UInt64 = 0
    /// The number of bytes that were forwarded from clients.
    package var bytesReceived: UInt64 = 0
    package var bytesSent: UInt64 = 0
    package var ended: [TunnelEndReason: UInt64] = [:]

    package init() {}

    package var open: UInt64 { accepted - min(accepted, ended.values.reduce(0, &+)) }
}
