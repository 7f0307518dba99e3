import CLinux
import HTTP
import Model
import Posix
import VirtualIPConnections

/// One event loop thread of the data path. It takes completions from its engine and advances the exchanges of its
/// clients. All state here is confined to the worker's thread; other threads see only the `WorkerHandle`.
///
/// `dispatch` passes each completion to a handler. Once a request exists, handlers report what happened to its
/// `Exchange`, mostly through `handleEvent`, and `perform` carries out the actions that it returns (both are in
/// Worker+Actions.swift). A proxied request takes this path:
///
/// 1. `dispatch` → `handleAccepted` (Clients/Worker+Accept.swift) admits the connection.
/// 2. `dispatch` → `handleClientData` → `readRequestHead` → `startRequest` (Clients/Worker+Requests.swift) parses and
///    routes the request.
/// 3. `processRequest` → `runSteps` (Steps/RequestStep.swift) applies the route's policies, which may respond or
///    suspend the request.
/// 4. `sendToUpstream` → `perform(.connect)` → `connectToBackend` (Backends/Worker+Attempts.swift) picks a backend, and
///    `startAttempt` (Backends/Worker+Connecting.swift) takes a pooled connection or opens a new one.
/// 5. `startAttempt`, or `handleBackendConnected` for a new connection, → `handleEvent(.connected)` → `forwardRequest`
///    (Backends/Worker+RequestForwarding.swift) sends the request.
/// 6. `dispatch` → `handleBackendData` → `readResponseHeads` (Backends/Worker+ResponseHeads.swift) parses the response.
///    `forwardResponseHead` rewrites its head, and `forwardResponseBody` sends head and body to the client
///    (Clients/Worker+ResponseForwarding.swift).
/// 7. `forwardResponseBody` → `handleResponseEnd` → `finishExchange` releases the request and waits for the
///    next one.
struct Worker<E: Engine & ~Copyable>: ~Copyable {
    let handle: WorkerHandle
    let counters: UnsafeMutablePointer<WorkerCounters>
    /// The worker's number in the pool, which selects its own counters in each upstream and route.
    let index: Int
    let options: DataPlaneOptions
    /// Whether this is the worker that serves other nodes' fetches from this node's cache instead of clients.
    let servesPeers: Bool

    // MARK: - The event loop

    var engine: HTTP2Layer<E>
    /// The current time, which is read once per event loop iteration.
    var now: Instant
    /// The timers of client and backend connections.
    var timers: TimerWheel<ConnectionSlot>
    var requestTimers: TimerWheel<RequestSlot>
    var tables: WorkerRoutingTables
    var drain = WorkerDrainState()
    var overload: WorkerOverload

    // MARK: - Clients

    var listeners = WorkerListeners()
    let admission: ClientConnectionLimiter
    var clients: Slab<ClientConnection, ConnectionSlot>
    var balancer: ConnectionBalancer
    var openClientStreams = 0
    var tcpConnections: TCPConnectionTable
    var proxyHeaderLogThrottle = LogThrottle()
    var migration = WorkerConnectionMigrationState()
    var grants = WorkerGrants()
    /// The departing tunnels, by the index of their client's slot.
    var detachingTunnels: [UInt32: DetachingTunnel] = [:]
    var storeScanner: DescriptorStoreScanner
    var publishingScanner: ConnectionPublishingScanner

    // MARK: - Requests and their steps

    var requests: Slab<Request, RequestSlot>
    var subrequests: WorkerSubrequests
    var lastSuspensionID: UInt64 = 0
    var authenticators: Authenticators
    var admissionSweep: AdmissionSweep
    var rateLimiter: RequestRateLimiter
    let cache: WorkerCache
    var files: WorkerFiles
    var bodyFilters: BodyFilterPool
    var recorder: WorkerRecorder
    let statistics: RequestStatistics
    var random: RandomSource
    var traceRandom: TraceIDGenerator

    // MARK: - Backends

    var scheduler: AttemptScheduler
    var backendConnections: Slab<BackendConnection, ConnectionSlot>
    var idlePool: IdleConnectionPool
    var http2Pool = HTTP2ConnectionPool()
    let connectionBudget: BackendConnectionBudget
    var privateConnectionLogThrottle = LogThrottle()

    // MARK: - Buffers

    /// The pool for bytes that outlive an event loop iteration, such as requests that are kept for retries and
    /// oversized heads.
    var buffers: BufferPool
    var bodyBuffers: BodyBufferPool
    var scratch = HeadScratchBuffers()
    let fields = HeaderFieldTable()
    var filterOutput = BodyFilterOutputBuffer()
    var date = CachedDate()

    init(_ launcher: WorkerLauncher, seed: UInt64) throws(SystemError) {
        let (handle, allWorkers) = (launcher.handle, launcher.allWorkers)
        let (options, table) = (launcher.options, launcher.table)
        let limits = options.limits
        let clientSlots = limits.clients + limits.streams
        // Each client connection or stream has at most one request at a time, and each request may wait for one
        // subrequest. The extra slots are for mirrored requests and fetches from other nodes' caches, which outlive
        // their requests.
        let subrequestSlots = clientSlots + 128
        let requestSlots = clientSlots + subrequestSlots
        // Every request may need a slot for an HTTP/2 stream to its backend.
        let backendSlots = limits.backendConnections + clientSlots
        let connectionSlots = clientSlots + backendSlots
        self.handle = handle
        self.options = options
        counters = handle.counters
        index = handle.index
        servesPeers = options.peerCacheServer != nil

        now = .now()
        timers = TimerWheel(capacity: connectionSlots, now: now)
        requestTimers = TimerWheel(capacity: requestSlots, now: now)
        tables = WorkerRoutingTables(table, servesPeers: options.peerCacheServer != nil)

        overload = WorkerOverload(launcher.overload, worker: handle)
        balancer = ConnectionBalancer(handle, among: Array(allWorkers.prefix(options.workers)))
        admission = launcher.admission
        clients = Slab(firstIndex: 0, capacity: clientSlots)
        tcpConnections = TCPConnectionTable(capacity: clientSlots)
        storeScanner = DescriptorStoreScanner(options, worker: handle, at: now)
        publishingScanner = ConnectionPublishingScanner(options, worker: handle.index, at: now)

        requests = Slab(firstIndex: 0, capacity: requestSlots)
        subrequests = WorkerSubrequests(capacity: subrequestSlots)
        authenticators = Authenticators(
            passwords: launcher.passwords, tokenKeys: launcher.tokenKeys, signIn: launcher.signIn)
        admissionSweep = AdmissionSweep(launcher.admissions)
        rateLimiter = RequestRateLimiter(options.limiter, seed: mix(~seed))
        cache = WorkerCache(options.cache, worker: handle, allWorkers: allWorkers, capacity: requestSlots)
        files = WorkerFiles(options, capacity: requestSlots)
        bodyFilters = BodyFilterPool(limit: options.memory.maxCompressors)
        let logger = WorkerAccessLogger(launcher.accessLog, options.accessLog?.content ?? .standard, seed: mix(seed))
        recorder = WorkerRecorder(launcher.records, accessLog: logger, worker: handle.index, capacity: requestSlots)
        statistics = RequestStatistics(handle, servesPeers: servesPeers)
        random = RandomSource(seed: ~seed)
        traceRandom = TraceIDGenerator(highSeed: .random(in: 0 ... .max), lowSeed: .random(in: 0 ... .max))

        scheduler = AttemptScheduler(handle, among: allWorkers, avoidance: options.timings.avoidance, seed: seed)
        backendConnections = Slab(firstIndex: UInt32(clientSlots), capacity: backendSlots)
        idlePool = IdleConnectionPool(maxIdlePerBackend: limits.idlePerBackend)
        connectionBudget = BackendConnectionBudget(
            limit: limits.backendConnections, worker: handle, allWorkers: allWorkers)
        idlePool.adopt(table)
        http2Pool.grow(to: table.runtimeIDBound)

        buffers = BufferPool(options.memory)
        bodyBuffers = BodyBufferPool(capacity: requestSlots + clientSlots, options, worker: handle)
        engine = try HTTP2Layer<E>(
            capacity: connectionSlots, clients: clientSlots, wake: handle.mailbox.descriptor, memory: options.memory,
            counters: counters)
    }

    deinit {
        listeners.closeAll()
        // Free the buffers of requests that were still in flight when the drain deadline cut them off. All other
        // requests have released theirs.
        for slot in clients.liveSlots { clients[slot].pointee.longHead.base?.deallocate() }
        for slot in requests.liveSlots {
            let request = requests[slot]
            request.pointee.deallocateBuffers()
            if request.pointee.steps.hasFileContext { files.releaseContext(of: request) }
            if let filter = request.pointee.response.filter { BodyFilterPool.free(filter) }
            if request.pointee.cacheStatus.hasContext { cache[request].pointee.release() }
        }
        for slot in backendConnections.liveSlots {
            backendConnections[slot].pointee.longHead.base?.deallocate()
        }
    }

    /// The client timeouts of the current routing table.
    @inline(__always)
    var clientTimeouts: ClientTimeouts { tables.current.pointee.clients.timeouts }

    /// Runs the event loop until the worker has drained.
    mutating func run() {
        let watchdog = LoopWatchdog()
        defer { watchdog.stop() }
        while !isFinished {
            watchdog.recordTurn()
            do {
                try engine.wait(until: nextDeadline, now: now)
            } catch {
                Log.error("proxy: a worker is exiting because waiting for events failed: \(error)")
                return
            }
            now = .now()
            if date.refresh(at: now) { trimBuffers() }
            while let completion = engine.next() { dispatch(completion) }
            expireTimers()
            if now >= overload.nextCheck { checkOverload() }
            if now >= admissionSweep.nextTurnAt { sweepAdmissions() }
            if subrequests.hasTasks { runSubrequestTasks() }
            if !files.pinnedSends.isEmpty { flushPinnedSends() }
            if storeScanner.isDue(at: now), engine.isDrained { storeIdleConnections() }
            if now >= publishingScanner.nextScanAt, engine.isDrained { publishConnections() }
        }
        resetTCPConnections()
        assertInvariant(leakedResource == nil, "a drained worker has leaked \(leakedResource ?? "")")
        engine.stop()
    }

    /// Names something that is missing from its pool although no connection or request holds it.
    private var leakedResource: String? {
        for slot in requests.liveSlots where !requests[slot].pointee.isSubrequest {
            let client = requests[slot].pointee.client
            if !clients.isLive(client) || clients[client].pointee.request != slot { return "a request" }
        }
        // Requests that the drain deadline has cut off still hold their resources.
        guard requests.count == 0 else { return nil }
        var longHeads = 0
        for slot in clients.liveSlots where clients[slot].pointee.longHead.base != nil { longHeads += 1 }
        for slot in backendConnections.liveSlots {
            if backendConnections[slot].pointee.state == .serving { return "a backend connection" }
            if backendConnections[slot].pointee.longHead.base != nil { longHeads += 1 }
        }
        if buffers.allocations.count != longHeads { return "a buffer" }
        if !subrequests.isEmpty { return "a subrequest" }
        if bodyBuffers.count > 0 { return "a body buffer" }
        if bodyFilters.allocations.count > 0 { return "a body filter" }
        if recorder.hasUnfinishedLogEntries { return "an access log entry" }
        let hasConnections = clients.count + backendConnections.count > 0
        return !hasConnections && engine.store.pointee.hasMemoryInUse ? "HTTP/2 memory" : nil
    }

    private mutating func trimBuffers() {
        engine.trim()
        buffers.trim()
        bodyBuffers.trim()
        bodyFilters.trim()
        scratch.trim()
        filterOutput.trim()
        files.pinnedBodies.trim()
    }

    private var isFinished: Bool { drain.isActive && (clients.count == 0 || now >= drain.deadline) }

    private var nextDeadline: Instant {
        var deadline = min(timers.nextDeadline(), requestTimers.nextDeadline(), listeners.resumeAt)
        if drain.isActive { deadline = min(deadline, drain.deadline, drain.admissionDeadline) }
        if clients.count > 0 { deadline = min(deadline, publishingScanner.nextScanAt, admissionSweep.nextTurnAt) }
        return min(deadline, storeScanner.nextScanAt, overload.deadline(hasRequests: requests.count > 0))
    }

    @inline(__always)
    private mutating func dispatch(_ completion: IOCompletion) {
        switch completion {
        case .received(let slot, let bytes):
            if clients.contains(slot) {
                handleClientData(slot, bytes)
                engine.watchForPeerClose(slot)
            } else {
                handleBackendData(slot, bytes)
            }
        case .receivedEOF(let slot):
            if clients.contains(slot) { handleClientEOF(slot) } else { handleBackendEOF(slot, isReset: false) }
        case .receiveFailed(let slot, _):
            if clients.contains(slot) { handleClientLost(slot) } else { handleBackendEOF(slot, isReset: true) }
        case .reset(let slot):
            // A reset of an HTTP/1 backend is ignored here. Its remaining data is read first, and the receive after
            // that reports the error.
            if clients.contains(slot) { handleClientReset(slot) } else { handleBackendReset(slot) }
        case .peerClosed(let slot):
            if clients.contains(slot) { handleClientHalfClose(slot) }
        case .reuseFailed(let slot): handleReuseFailed(slot)
        case .sent(let slot):
            if clients.contains(slot) { handleClientSent(slot) } else { handleBackendSent(slot) }
        case .sendFailed(let slot, _):
            if clients.contains(slot) { handleClientReset(slot) } else { handleBackendSendFailed(slot) }
        case .spliced(let slot): handleSpliceCompleted(slot)
        case .relayed(let slot, let count): handleRelayed(slot, count)
        case .connected(let slot): handleBackendConnected(slot)
        case .connectFailed(let slot, let code): handleBackendConnectFailed(slot, code)
        case .closed(let slot):
            if clients.contains(slot) { freeClientSlot(slot) } else { freeBackendSlot(slot) }
        case .detached(let slot): handleDetached(slot)
        case .accepted(let listener, let descriptor, let peer):
            let connection: AcceptedConnection = AcceptedConnection(descriptor, on: listener, from: peer)
            if !balancer.handOver(connection, at: now) { handleAccepted(connection) }
        case .acceptFailed(let listener, let code): handleAcceptFailed(listener, code)
        case .acceptFinished(let listener): closeListener(listener)
        case .streamOpened(let connection): handleStreamOpened(on: connection)
        case .http2Finished(let slot):
            if clients.contains(slot) { handleHTTP2ClientFinished(slot) } else { handleHTTP2BackendFinished(slot) }
        case .woken: handleCommands()
        }
    }
}
