import Posix
import Raft
import TLS
import VirtualIP

/// The options of the data path. They are fixed at startup.
package struct ProxyOptions: Sendable {
    /// The number of threads that serve clients, from 1 to 256.
    package var workers: Int
    /// The prefix of the worker threads' names, at most 11 bytes. Worker n is called `prefix-n`.
    package var threadName: String
    /// Whether worker n is pinned to CPU n, modulo the number of CPUs.
    package var pinsWorkers: Bool
    package var limits: ProxyLimits
    package var pauses: ProxyTimings
    package var memory: MemoryLimits
    package var engine: EngineKind
    package var accessLog: AccessLogOptions?
    /// Stores idle connections with the guard, so that they survive if this process is killed. Nil disables that.
    package var custody: DescriptorStore?
    /// Publishes open connections to other nodes, so that they can be rebuilt if this machine dies. Nil disables that.
    package var sharing: ConnectionRecordPublisher?
    package var limiter: RateLimiter
    package var cache: ResponseCache
    /// The TLS server that authenticates other nodes when they fetch from this node's cache. If nil, there is no peer
    /// cache worker.
    package var desk: TLSServerContext?

    package init(
        workers: Int = 1, threadName: String = "worker", pinsWorkers: Bool = false, limits: ProxyLimits = .standard,
        pauses: ProxyTimings = ProxyTimings(), memory: MemoryLimits = MemoryLimits(),
        engine: EngineKind = .auto, accessLog: AccessLogOptions? = nil,
        custody: DescriptorStore? = nil, sharing: ConnectionRecordPublisher? = nil, limiter: RateLimiter = RateLimiter(),
        cache: ResponseCache = ResponseCache(), desk: TLSServerContext? = nil
    ) {
        precondition(1...256 ~= workers, "1 to 256 workers")
        self.workers = workers
        self.threadName = threadName
        self.pinsWorkers = pinsWorkers
        self.limits = limits
        self.pauses = pauses
        self.memory = memory
        self.engine = engine
        self.accessLog = accessLog
        self.custody = custody
        self.sharing = sharing
        self.limiter = limiter
        self.cache = cache
        self.desk = desk
    }

    var ofWorker: ProxyOptions {
        var options = self
        options.desk = nil
        return options
    }

    /// These options, adjusted for the worker that serves other nodes' cache fetches. Its connections are neither
    /// logged nor migrated.
    var ofDesk: ProxyOptions {
        var options = self
        (options.accessLog, options.custody, options.sharing) = (nil, nil, nil)
        options.limits = .desk
        options.memory.hasSubmitRing = false
        return options
    }
}

/// Limits on a node's client and backend connections.
package struct ProxyLimits: Sendable {
    /// The maximum number of client connections across all workers. Further connections are reset and counted as
    /// refused.
    package var clients: Int
    /// The maximum number of concurrent HTTP/2 streams from clients per worker. Further streams are refused, and
    /// clients may retry them.
    package var streams: Int
    package var streamsPerConnection: Int
    /// The maximum number of backend connections per worker, including idle ones.
    package var upstreamConnections: Int
    package var idlePerBackend: Int
    /// The length of the kernel's accept queue for each worker's listening socket.
    package var backlog: Int32

    package init(
        clients: Int, streams: Int = 65_536, streamsPerConnection: Int = 100, upstreamConnections: Int,
        idlePerBackend: Int, backlog: Int32 = 4096
    ) {
        self.clients = clients
        self.streams = streams
        self.streamsPerConnection = streamsPerConnection
        self.upstreamConnections = upstreamConnections
        self.idlePerBackend = idlePerBackend
        self.backlog = backlog
    }

    /// The limits of the peer cache worker. Nodes open few connections, each with one request at a time.
    /// Unauthenticated peers can use up these slots until they are rejected, but never those of clients.
    static let desk = ProxyLimits(clients: 256, streams: 1, upstreamConnections: 256, idlePerBackend: 64)

    package static let standard = ProxyLimits(clients: 65_536, upstreamConnections: 32_768, idlePerBackend: 1024)
}

/// Internal timeouts and delays of the data path, as opposed to those configured for clients and upstreams.
package struct ProxyTimings: Sendable {
    /// How long a lingering close waits after the last response byte, so that the client can close or read an early
    /// response.
    package var linger: Nanoseconds
    /// How long a backend is avoided after a failed connect.
    package var ejection: Nanoseconds
    /// How long accepting is paused after the process has run out of descriptors or memory.
    package var accept: Nanoseconds
    /// How long a backend connection is withheld from reuse after a response to HEAD, or a 204 or 304. If the backend
    /// wrongly sends a body, a delayed ACK can hold that body back for 40 ms.
    package var rest: Nanoseconds
    /// How long the node that owns a cache key has to send a first response or heartbeat, before this node goes to the
    /// backend itself.
    package var owner: Nanoseconds
    /// A fetch from another node fails when that node sends nothing for this long.
    package var silence: Nanoseconds
    /// The idle time after which GOAWAY is sent to an HTTP/2 client that connected while its virtual address was moving
    /// to another node.
    package var lull: Nanoseconds
    /// The time that a peer has to authenticate as a cluster node and start its request.
    package var visitor: Nanoseconds
    /// How long a draining worker still admits requests on open connections. The time is short because the worker gets
    /// no more configuration changes. After an upgrade, it ends before `gwnode upgrade` returns.
    package var lastRequests: Nanoseconds

    package init(
        linger: Nanoseconds = .seconds(2), ejection: Nanoseconds = .seconds(5),
        accept: Nanoseconds = .milliseconds(200), rest: Nanoseconds = .milliseconds(60),
        owner: Nanoseconds = .milliseconds(20), silence: Nanoseconds = .milliseconds(400),
        lull: Nanoseconds = .milliseconds(100), visitor: Nanoseconds = .seconds(1),
        lastRequests: Nanoseconds = .seconds(1)
    ) {
        self.linger = linger
        self.ejection = ejection
        self.accept = accept
        self.rest = rest
        self.owner = owner
        self.silence = silence
        self.lull = lull
        self.visitor = visitor
        self.lastRequests = lastRequests
    }

    /// Scales `peerFirstResponse` with the Raft lease. Nodes that need a long lease are busy or far apart. They would
    /// always miss the default timeout, and each would then go to the backend itself.
    package init(amongNodesWith timing: RaftTiming) {
        self.init()
        owner = max(owner, timing.lease / 2)
    }
}
