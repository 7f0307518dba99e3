import Posix
import State

package enum AdminLimits {
    /// The maximum number of open connections. At this limit, an idle or unauthenticated connection is evicted for each
    /// new one.
    package static let maxConnections = 256
    /// The maximum number of connections that have not authenticated yet. The rest of `maxConnections` is reserved for
    /// authenticated clients.
    package static let maxUnauthenticatedConnections = 192
    package static let maxHeadBytes = 16 << 10
    /// The maximum size of a request body, which is that of the largest configuration that can be replicated.
    package static let maxBodyBytes = ClusterStateCommand.Limit.sourceBytes
    /// The time allowed from the accept, or from the first byte of a later request, to the end of the request head.
    package static let headTimeout = Nanoseconds.seconds(10)
    /// The time allowed from the end of a request's head to the end of its body.
    package static let bodyTimeout = Nanoseconds.seconds(30)
    package static let idleTimeout = Nanoseconds.seconds(60)
    /// The time allowed for the node to process a request.
    package static let handlerTimeout = Nanoseconds.seconds(30)
    /// How soon after its request a client may shut down its sending side and still count as waiting for the response.
    package static let halfCloseWindow = Nanoseconds.milliseconds(250)
    /// The maximum number of attempts at a change that keeps conflicting with concurrent ones.
    package static let maxAttempts = 50
    /// The time allowed for the client to read a response.
    package static let writeTimeout = Nanoseconds.seconds(30)
    /// How long to wait for the client to close after the last response. Closing earlier could send a TCP reset that
    /// discards the response.
    package static let lingerTimeout = Nanoseconds.seconds(2)
    /// How long to stop accepting after an error, such as running out of file descriptors.
    package static let acceptBackoff = Nanoseconds.milliseconds(100)
    package static let maxStreams = 32
    /// The maximum unsent output for one event stream subscriber, beyond which it is disconnected. The initial messages
    /// of a stream fit within this limit.
    package static let maxStreamBacklogBytes = 4 << 20
    /// An event stream sends a heartbeat after this long without a message.
    package static let streamHeartbeatInterval = Nanoseconds.seconds(10)
    /// The minimum time between two batches of messages on the admin event stream. A change after a quiet period is
    /// sent immediately.
    package static let minStreamInterval = Nanoseconds.milliseconds(100)
    package static let receiveBufferBytes = 16 << 10
}
