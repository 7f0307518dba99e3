import Posix

/// The settings of an upstream's HTTP/2 connections. A change applies to new connections.
package struct BackendHTTP2Settings: Equatable, Sendable {
    /// The limit for concurrent streams on one connection, even if the backend allows more.
    package var streamsPerConnection: Int
    /// The size up to which the receive window of a stream grows.
    package var streamWindowBytes: Int
    /// How long a connection with open streams may be silent before it is checked.
    package var pingInterval: Nanoseconds
    /// How long a PING, or any other data, may stay unacknowledged.
    package var pingTimeout: Nanoseconds

    package init(
        streamsPerConnection: Int = 256, streamWindowBytes: Int = HTTP2Limits.maxStreamWindowBytes,
        pingInterval: Nanoseconds = .seconds(10), pingTimeout: Nanoseconds = .seconds(10)
    ) {
        self.streamsPerConnection = streamsPerConnection
        self.streamWindowBytes = streamWindowBytes
        self.pingInterval = pingInterval
        self.pingTimeout = pingTimeout
    }

    package static let standard = BackendHTTP2Settings()
    /// The receive window with which a stream starts.
    package static let initialStreamWindowBytes = 128 << 10
}

/// The limits of one HTTP/2 connection from a client.
package struct HTTP2Limits: Equatable, Sendable {
    package var streamsPerConnection: Int
    /// The size up to which the receive window of a stream grows.
    package var streamWindowBytes: Int

    package init(streamsPerConnection: Int = 100, streamWindowBytes: Int = 1 << 20) {
        self.streamsPerConnection = streamsPerConnection
        self.streamWindowBytes = streamWindowBytes
    }

    package static let standard = HTTP2Limits()
    package static let maxStreamsPerConnection = 4096
    /// A stream's unread data must fit into one buffer, and no buffer is larger than this.
    package static let maxStreamWindowBytes = 4 << 20
}
