import Model
import Posix
import Raft
import TLS
import VirtualIPConnections

/// The options of the data path. They are fixed at startup.
package struct DataPlaneOptions: Sendable {
    /// The number of threads that serve clients, from 1 to 256.
    package var workers: Int
    /// The prefix of the worker threads' names, at most 11 bytes. Worker n is called `prefix-n`.
    package var threadName: String
    /// Whether worker n is pinned to CPU n, modulo the number of CPUs.
    package var pinsWorkers: Bool
    package var limits: ConnectionLimits
    package var timings: DataPlaneTimings
    package var memory: WorkerMemoryLimits
    package var budget: MemoryBudget = .unlimited
    package var residentBytes: @Sendable () -> Int = { [gauge = MemoryGauge.resident()] in gauge.bytes ?? 0 }
    package var tcpMemoryLimit: @Sendable () -> TCPMemoryLimit = TCPMemoryLimit.reader()
    package var engine: IOEngineKind
    package var accessLog: AccessLogOptions?
    /// Passes the descriptors of idle client connections to the guard process, so that they survive if this process is
    /// killed. Nil disables that.
    package var descriptorStore: DescriptorStore?
    /// Publishes the TCP state of open client connections to other nodes, so that one of them can rebuild the
    /// connections if this machine dies. Nil disables that.
    package var connectionPublisher: ConnectionRebuildPublisher?
    package var limiter: RateLimiter
    package var cache: ResponseCache
    package var disk = DiskThreadPool(maxThreads: FileRootQueues.maxThreads)
    package var bufferStorage = BufferStorage()
    let deferredResets: DeferredResets = DeferredResets()
    package var files: FileStore
    /// The TLS server that authenticates other nodes when they fetch from this node's cache. If nil, there is no peer
    /// cache worker.
    package var peerCacheServer: TLSServerContext?

    package init(
        workers: Int = 1, threadName: String = "worker", pinsWorkers: Bool = false,
        limits: ConnectionLimits = .standard,
        timings: DataPlaneTimings = DataPlaneTimings(), memory: WorkerMemoryLimits = WorkerMemoryLimits(),
        engine: IOEngineKind = .auto, accessLog: AccessLogOptions? = nil,
        descriptorStore: DescriptorStore? = nil, connectionPublisher: ConnectionRebuildPublisher? = nil,
        limiter: RateLimiter = RateLimiter(),
        cache: ResponseCache = ResponseCache(), peerCacheServer: TLSServerContext? = nil
    ) {
        precondition(1...256 ~= workers, "1 to 256 workers")
        self.workers = workers
        self.threadName = threadName
        self.pinsWorkers = pinsWorkers
        self.limits = limits
        self.timings = timings
        self.memory = memory
        self.engine = engine
        self.accessLog = accessLog
        self.descriptorStore = descriptorStore
        self.connectionPublisher = connectionPublisher
        self.limiter = limiter
        self.cache = cache
        files = FileStore(disk: disk)
        self.peerCacheServer = peerCacheServer
    }

    var forClientWorker: DataPlaneOptions {
        var options = self
        options.peerCacheServer = nil
        return options
    }

    /// These options, adjusted for the worker that serves other nodes' cache fetches. Its connections are neither
    /// logged nor migrated.
    var forPeerCacheWorker: DataPlaneOptions {
        var options = self
        (options.accessLog, options.descriptorStore, options.connectionPublisher) = (nil, nil, nil)
        options.limits = .peerCacheWorker
        options.memory.usesAIO = false
        return options
    }
}

/// Limits on a node's client and backend connections.
package struct ConnectionLimits: Sendable {
    /// The maximum number of client connections across all workers. Further connections are reset and counted as
    /// refused.
    package var clients: Int
    /// The maximum number of concurrent HTTP/2 streams from clients per worker. Further streams are refused, and
    /// clients may retry them.
    package var streams: Int
    /// The maximum number of backend connections across all workers, including idle ones.
    package var backendConnections: Int
    package var idlePerBackend: Int
    /// The length of the kernel's accept queue for each worker's listening socket.
    package var backlog: Int32

    package init(
        clients: Int, streams: Int = 65_536, backendConnections: Int,
        idlePerBackend: Int, backlog: Int32 = 4096
    ) {
        self.clients = clients
        self.streams = streams
        self.backendConnections = backendConnections
        self.idlePerBackend = idlePerBackend
        self.backlog = backlog
    }

    /// The limits of the worker that serves other nodes' cache fetches. Nodes open few connections, each with one
    /// request at a time. Unauthenticated peers can use up these connection slots until they are rejected, but never
    /// those of clients.
    static let peerCacheWorker = ConnectionLimits(clients: 256, streams: 1, backendConnections: 256, idlePerBackend: 64)

    package static let standard = ConnectionLimits(clients: 65_536, backendConnections: 32_768, idlePerBackend: 1024)
}

/// Internal timeouts and delays of the data path, as opposed to those configured for clients and upstreams.
package struct DataPlaneTimings: Sendable {
    /// How long a lingering close waits after the last response byte, so that the client can close or read an early
    /// response.
    package var linger: Nanoseconds
    /// How long the load balancer steers requests away from a backend after a failed connect.
    package var avoidance: Nanoseconds
    /// How long accepting is paused after the process has run out of descriptors or memory.
    package var acceptBackoff: Nanoseconds
    /// How long a backend connection is withheld from reuse after a response to HEAD, or a 204 or 304. If the backend
    /// wrongly sends a body, a delayed ACK can hold that body back for 40 ms.
    package var quarantine: Nanoseconds
    /// How long this node waits for a first response or heartbeat when it fetches from another node's cache, before it
    /// goes to the backend itself.
    package var peerFirstResponse: Nanoseconds
    /// A fetch from another node's cache fails when that node sends nothing for this long.
    package var peerIdle: Nanoseconds
    /// The idle time after which GOAWAY is sent to an HTTP/2 client that connected while its virtual address was moving
    /// to another node.
    package var lateClientIdle: Nanoseconds
    /// The time that a peer connecting to this node's cache has to authenticate as a cluster node and start its
    /// request.
    package var peerHandshake: Nanoseconds
    /// How long a draining worker still admits requests on open connections. The time is short because the worker gets
    /// no more configuration changes. After an upgrade, it ends before `gwnode upgrade` returns.
    package var drainAdmission: Nanoseconds
    /// How long an idle connection that cannot follow its virtual address stays open for a last request, whose response
    /// tells the client to reconnect.
    package var lastRequest: Nanoseconds
    /// If a backend drops a request after working on it for this long, it has probably ended it on purpose.
    package var longAttempt: Nanoseconds = .seconds(2)
    /// A request that could not be retried uses no connection that has been idle for longer than this, because the
    /// backend or a firewall may be dropping it.
    package var safeIdleTime: Nanoseconds = .milliseconds(900)
    /// How long a request waits for others to fetch a response into the cache, before it goes to the backend itself.
    package var cacheLock = DataPlaneTimings.defaultCacheLock
    package static var defaultCacheLock: Nanoseconds { .seconds(5) }

    package init(
        linger: Nanoseconds = .seconds(2), avoidance: Nanoseconds = .seconds(5),
        acceptBackoff: Nanoseconds = .milliseconds(200), quarantine: Nanoseconds = .milliseconds(60),
        peerFirstResponse: Nanoseconds = .milliseconds(20), peerIdle: Nanoseconds = .milliseconds(400),
        lateClientIdle: Nanoseconds = .milliseconds(100), peerHandshake: Nanoseconds = .seconds(1),
        drainAdmission: Nanoseconds = .seconds(1), lastRequest: Nanoseconds = .seconds(1)
    ) {
        self.linger = linger
        self.avoidance = avoidance
        self.acceptBackoff = acceptBackoff
        self.quarantine = quarantine
        self.peerFirstResponse = peerFirstResponse
        self.peerIdle = peerIdle
        self.lateClientIdle = lateClientIdle
        self.peerHandshake = peerHandshake
        self.drainAdmission = drainAdmission
        self.lastRequest = lastRequest
    }

    /// Creates the default timings, with the timeout for fetches from other nodes' caches (`peerFirstResponse`) scaled
    /// to the Raft leader lease. Nodes that need a long lease are busy or far apart. They would always miss the default
    /// timeout, and each would then go to the backend itself.
    package init(amongNodesWith timing: RaftTiming) {
        self.init()
        peerFirstResponse = max(peerFirstResponse, timing.leaseDuration / 2)
    }
}

extension ConnectionLimits {
    package init(_ limits: NodeLimits) {
        self.init(
            clients: limits.connections,
            backendConnections: limits.backendConnections,
            idlePerBackend: ConnectionLimits.standard.idlePerBackend, backlog: Int32(limits.backlog))
    }
}
