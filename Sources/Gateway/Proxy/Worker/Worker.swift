import CLinux
import HTTP
import Model
import Posix
import VirtualIP

/// One event loop thread of the data path. It takes completions from its engine and advances the exchanges of its
/// clients.
///
/// All state here is confined to the worker's thread; other threads see only the `WorkerHandle`. `Exchange` decides
/// what follows each event, and the extensions of this type carry that out.
struct Worker<E: Engine & ~Copyable>: ~Copyable {
    let handle: WorkerHandle
    /// The handles of all workers in the pool, including this one.
    let allWorkers: [WorkerHandle]
    let counters: UnsafeMutablePointer<WorkerCounters>
    /// The worker's number in the pool, which selects its own counters in each upstream and route.
    let index: Int
    let options: ProxyOptions
    /// Whether this is the peer cache worker, which serves other nodes instead of clients.
    let servesPeers: Bool
    let admission: ClientConnectionLimiter
    /// The counters of `options.limiter`, which all workers share.
    let rateLimitCounts: RateLimitStore
    let passwords: PasswordChecker
    let tokenKeys: JWKSFetcher
    var knownTokens = VerifiedTokenCache()
    /// The recently verified passwords of `passwords`, which all workers share.
    let knownPasswords: VerifiedPasswordCache
    var lastSuspensionID: UInt64 = 0
    var accessLog: AccessLogger
    var engine: HTTP2Layer<E>
    var clients: Slab<ClientConnection, ConnectionSlot>
    var backendConnections: Slab<BackendConnection, ConnectionSlot>
    var requests: Slab<Request, RequestSlot>
    var idlePool: IdleConnectionPool
    var http2Pool = HTTP2ConnectionPool()
    /// The timers of client and backend connections.
    var timers: TimerWheel<ConnectionSlot>
    var requestTimers: TimerWheel<RequestSlot>
    var tables: WorkerRoutingTables
    /// The pool for replay buffers, long heads and other bytes that outlive a turn.
    var buffers: BufferPool
    let fields = FieldTable()
    /// The cache state of each request, indexed by request slot. An entry is initialized only while the request's
    /// `cacheStatus.hasContext` is true.
    let cacheContexts: UnsafeMutablePointer<CacheContext>
    var bodyFilters: BodyFilterPool
    var filterOutput = FilterOutputBuffer()
    var openClientStreams = 0
    var mirrorsInFlight = 0
    var peerFetchesInFlight = 0
    /// Scratch space for request heads to backends. It grows temporarily for long heads.
    var headBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: BufferPool.smallCapacity, alignment: 64)
    /// Scratch space for local responses and the heads of cached responses.
    let responseBuffer: UnsafeMutableRawBufferPointer
    /// Scratch space for the header lines that a route adds to a head.
    let linesBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: HeadEdits.maximumBytes, alignment: 64)
    /// The Date value for responses that lack one. It is refreshed once a second.
    var date = HTTPDate(.now())
    var dateValidUntil = Instant.zero
    var random: RandomSource
    var traceRandom: TraceIDGenerator
    /// The current time, which is read once per turn.
    var now: Instant
    var listeners = WorkerListeners()
    var proxyHeaderLogThrottle = LogThrottle()
    /// The virtual addresses that are about to move to another node, so that their clients must reconnect.
    var retiringAddresses: Set<IPAddress> = []
    /// Whether new connections to `retiringAddresses` still reach this node.
    var acceptsLateArrivals = false
    /// The migration of client connections to another node or process, if one is in progress.
    var departure: DepartingConnections?
    /// Whether `departure` has advanced from its announcement to actually detaching connections.
    var isDeparting = false
    /// The scan that stores idle connections with the guard, or nil if that is disabled.
    var storeScanner: DescriptorStoreScanner?
    var nextStoreScanAt = Instant.distantFuture
    /// Whether a connection was accepted or a request was started since the last turn, which makes a scan for the
    /// descriptor store necessary.
    var hasNewActivity = false
    /// The scan that publishes connections to other nodes, or nil if that is disabled.
    var sharingScanner: ConnectionSharingScanner?
    var isDraining = false
    var drainDeadline = Instant.distantFuture
    var admitsRequests = true
    var admissionDeadline = Instant.distantFuture

    init(
        handle: WorkerHandle, allWorkers: [WorkerHandle], options: ProxyOptions, table: RoutingTable,
        admission: ClientConnectionLimiter,
        accessLog: AccessLogQueue?, passwords: PasswordChecker, tokenKeys: JWKSFetcher,
        seed: UInt64
    ) throws(SystemError) {
        self.handle = handle
        self.allWorkers = allWorkers
        self.options = options
        servesPeers = options.peerCacheServer != nil
        self.admission = admission
        self.rateLimitCounts = options.limiter.store
        self.passwords = passwords
        self.tokenKeys = tokenKeys
        knownPasswords = passwords.verified
        self.accessLog = AccessLogger(accessLog, options.accessLog?.content ?? .standard, seed: mix(seed))
        counters = handle.counters
        index = handle.index
        let limits = options.limits
        let clientSlots = limits.clients + limits.streams
        // Every request may need a slot for an HTTP/2 stream to its backend.
        let backendSlots = limits.backendConnections + clientSlots
        let capacity = clientSlots + backendSlots
        clients = Slab(firstIndex: 0, capacity: clientSlots)
        backendConnections = Slab(firstIndex: UInt32(clientSlots), capacity: backendSlots)
        // Each client connection or stream has at most one request at a time.
        requests = Slab(firstIndex: 0, capacity: clientSlots)
        cacheContexts = .allocate(capacity: clientSlots)
        idlePool = IdleConnectionPool(maxIdlePerBackend: limits.idlePerBackend)
        idlePool.adopt(table)
        http2Pool.grow(to: table.runtimeIDBound)
        tables = WorkerRoutingTables(table, servesPeers: options.peerCacheServer != nil)
        now = .now()
        timers = TimerWheel(capacity: capacity, now: now)
        requestTimers = TimerWheel(capacity: clientSlots, now: now)
        if let descriptorStore = options.descriptorStore {
            self.storeScanner = DescriptorStoreScanner(descriptorStore, worker: handle.index, of: options.workers)
            nextStoreScanAt = now
        }
        if let sharing = options.sharing {
            self.sharingScanner = ConnectionSharingScanner(sharing, worker: handle.index, of: options.workers, at: now)
        }
        buffers = BufferPool(options.memory)
        bodyFilters = BodyFilterPool(limit: options.memory.maxCompressors)
        responseBuffer = .allocate(
            byteCount: LocalResponseWriter.headCapacity + LocalResponseWriter.bodyCapacity, alignment: 64)
        random = RandomSource(seed: seed)
        traceRandom = TraceIDGenerator(highSeed: .random(in: 0 ... .max), lowSeed: .random(in: 0 ... .max))
        engine = try HTTP2Layer<E>(
            capacity: capacity, clients: clientSlots, wake: handle.mailbox.descriptor, memory: options.memory,
            counters: counters)
    }

    deinit {
        headBuffer.deallocate()
        responseBuffer.deallocate()
        linesBuffer.deallocate()
        listeners.closeAll()
        // Only connections that were cut off by the drain deadline still hold a request.
        for index in clients.touchedSlots { clients[ConnectionSlot(index)].pointee.longHead.base?.deallocate() }
        for index in requests.touchedSlots {
            let request = requests[RequestSlot(index)]
            request.pointee.replayBuffer.base?.deallocate()
            request.pointee.variablesBuffer.base?.deallocate()
            request.pointee.token?.release()
            request.pointee.logEntry?.deallocate()
            if let filter = request.pointee.bodyFilter { BodyFilterPool.free(filter) }
            if request.pointee.cacheStatus.hasContext { cacheContexts[Int(index)].release() }
        }
        cacheContexts.deallocate()
        for index in backendConnections.touchedSlots {
            backendConnections[ConnectionSlot(index)].pointee.longHead.base?.deallocate()
            backendConnections[ConnectionSlot(index)].pointee.peerFetch?.release()
        }
    }

    /// The client timeouts of the current routing table.
    @inline(__always)
    var clientTimeouts: ClientTimeouts { tables.current.pointee.clients.timeouts }

    /// Runs the event loop until the worker has drained.
    mutating func run() {
        while !isFinished {
            do {
                try engine.wait(until: nextDeadline, now: now)
            } catch {
                Log.error("proxy: a worker is exiting because waiting for events failed: \(error)")
                return
            }
            now = .now()
            if now >= dateValidUntil { runHousekeeping() }
            while let completion = engine.next() { dispatch(completion) }
            expireTimers()
            if storeScanner != nil { storeIdleConnections() }
            if sharingScanner != nil { shareConnections() }
        }
        engine.stop()
    }

    private mutating func runHousekeeping() {
        date = HTTPDate(.now())
        dateValidUntil = now + .seconds(1)
        engine.trim()
        buffers.trim()
        shrinkHeadBuffer()
        filterOutput.trim()
    }

    private var isFinished: Bool { isDraining && (clients.count == 0 || now >= drainDeadline) }

    private var nextDeadline: Instant {
        var deadline = min(timers.nextDeadline(), requestTimers.nextDeadline(), listeners.resumeAt)
        if isDraining { deadline = min(deadline, drainDeadline, admissionDeadline) }
        if let scanAt = sharingScanner?.nextScanAt, clients.count > 0 { deadline = min(deadline, scanAt) }
        return min(deadline, nextStoreScanAt)
    }

    @inline(__always)
    private mutating func dispatch(_ completion: EngineCompletion) {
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
            if clients.contains(slot) { handleClientLost(slot) } else { handleBackendReset(slot) }
        case .peerClosed(let slot):
            if clients.contains(slot) { handleClientHalfClose(slot) }
        case .reuseFailed(let slot): handleReuseFailed(slot)
        case .sent(let slot):
            if clients.contains(slot) { handleClientSent(slot) } else { handleBackendSent(slot) }
        case .sendFailed(let slot, _):
            if clients.contains(slot) { handleClientLost(slot) } else { handleBackendSendFailed(slot) }
        case .spliced(let slot): handleSpliceCompleted(slot)
        case .connected(let slot): handleBackendConnected(slot)
        case .connectFailed(let slot, let code): handleBackendConnectFailed(slot, code)
        case .closed(let slot):
            if clients.contains(slot) { freeClientSlot(slot) } else { freeBackendSlot(slot) }
        case .detached(let slot): handleDetached(slot)
        case .accepted(let listener, let descriptor, let peer): handleAccepted(descriptor, on: listener, from: peer)
        case .acceptFailed(let listener, let code): handleAcceptFailed(listener, code)
        case .acceptFinished(let listener): closeListener(listener)
        case .streamOpened(let connection): handleStreamOpened(on: connection)
        case .http2Finished(let slot):
            if clients.contains(slot) { handleHTTP2ClientFinished(slot) } else { handleHTTP2BackendFinished(slot) }
        case .woken: handleCommands()
        }
    }
}
