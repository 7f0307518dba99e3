import Synchronization
import TLS
import VirtualIP

/// What one worker, or all of them together, have done since the start.
package struct ProxyStatistics: Sendable {
    /// Requests whose head was parsed, the refused ones included.
    package var requests: UInt64 = 0
    /// Final responses by the first digit of their status, from 1xx (tunnels) to 5xx; made here or by a backend.
    package var responses: [UInt64] = [0, 0, 0, 0, 0]
    /// Attempts at a further backend.
    package var retries: UInt64 = 0
    /// Responses that could not be completed.
    package var cutShort: UInt64 = 0
    /// Body and head bytes from and to clients.
    package var bytesReceived: UInt64 = 0
    package var bytesSent: UInt64 = 0
    package var connectionsAccepted: UInt64 = 0
    /// Client connections that were refused because a limit was reached.
    package var connectionsRefused: UInt64 = 0
    /// Connections opened to backends.
    package var upstreamConnects: UInt64 = 0
    /// Requests under way, tunnels included.
    package var activeRequests: Int = 0
    /// Open client connections.
    package var clientConnections: Int = 0
    /// Open backend connections, idle ones included.
    package var upstreamConnections: Int = 0
    /// Requests under way at backends over HTTP/2.
    package var upstreamStreams: Int = 0

    /// Handshakes with clients that led to a secured connection: in full, and with a session from before.
    package var handshakes: UInt64 = 0
    package var resumedHandshakes: UInt64 = 0
    /// Those that did not.
    package var failedHandshakes: [HandshakeFault: UInt64] = [:]
    /// The same with backends.
    package var backendHandshakes: UInt64 = 0
    package var resumedBackendHandshakes: UInt64 = 0
    package var failedBackendHandshakes: UInt64 = 0
    /// Connections that a proxy introduced, and those that were refused because of what came instead.
    package var introductions: UInt64 = 0
    package var refusedIntroductions: [ProxyHeaderFault: UInt64] = [:]
    /// Of the requests and open connections, those over HTTP/2.
    package var http2Requests: UInt64 = 0
    package var http2Connections: Int = 0
    /// Connections of HTTP/2 that ended because their client sent too much of a kind.
    package var floods: [FloodKind: UInt64] = [:]
    /// Bytes of bodies before and after their compression.
    package var compressedFrom: UInt64 = 0
    package var compressedTo: UInt64 = 0
    /// Responses that went out as they were, as all compressors were in use.
    package var uncompressed: UInt64 = 0
    /// Requests that the cache answered, those that brought it an answer or tried to, and those that went past it.
    package var cacheHits: UInt64 = 0
    package var cacheMisses: UInt64 = 0
    package var cachePasses: UInt64 = 0
    /// Of the misses: a stale answer turned out to be good.
    package var cacheRefreshes: UInt64 = 0
    /// Answers that other nodes were asked for, and those that they could not bring.
    package var nodeFetchesDone: UInt64 = 0
    package var nodeFetchesFailed: UInt64 = 0
    package var cachedAnswers: Int = 0
    package var cachedBytes: Int = 0
    package var moved = MovedConnections()
    package var rebuilt = RebuiltConnections()

    /// Lines of the access log that were dropped because it could not be written as fast, over all workers.
    package var accessLogDropped: UInt64 = 0

    package init() {}
}
