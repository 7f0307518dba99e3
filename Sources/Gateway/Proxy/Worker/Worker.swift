import CLinux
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
    let peers: [WorkerHandle]
    let counters: UnsafeMutablePointer<WorkerCounters>
    /// The worker's number in the pool, which selects its own counters in each upstream and route.
    let index: Int
    let options: ProxyOptions
    /// Whether this is the peer cache worker, which serves other nodes instead of clients.
    let isDesk: Bool
    let admission: ClientConnectionLimiter
    /// The counters of `options.limiter`, which all workers share.
    let limits: RateLimitStore
    let passwords: PasswordChecker
    let tokenKeys: JWKSFetcher
    var knownTokens = VerifiedTokenCache()
    /// The recently verified passwords of `passwords`, which all workers share.
    let knownPasswords: VerifiedPasswordCache
    var pauses: UInt64 = 0
    var accessLog: AccessLogger
    var engine: HTTP2Layer<E>
    var clients: Slab<ClientConnection, ConnectionSlot>
    var upstreams: Slab<BackendConnection, ConnectionSlot>
    var requests: Slab<Request, RequestSlot>
    var pool: IdleConnectionPool
    var streamPool = HTTP2ConnectionPool()
    /// The timers of client and backend connections.
    var timers: TimerWheel<ConnectionSlot>
    var requestTimers: TimerWheel<RequestSlot>
    var tables: WorkerRoutingTables
    /// The pool for replay buffers, long heads and other bytes that outlive a turn.
    var keptRequests: BufferPool
    let fields = FieldTable()
    /// The cache state of each request, indexed by request slot. An entry is initialized only while the request's
    /// `cacheStatus.hasContext` is true.
    let courses: UnsafeMutablePointer<CacheContext>
    var pipes: BodyFilterPool
    var piece = FilterOutputBuffer()
    var streams = 0
    var mirrors = 0
    var nodeFetches = 0
    /// Scratch space for request heads to backends. It grows temporarily for long heads.
    var headBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: BufferPool.smallCapacity, alignment: 64)
    /// Scratch space for local responses and the heads of cached responses.
    let answerBuffer: UnsafeMutableRawBufferPointer
    /// Scratch space for the header lines that a route adds to a head.
    let linesBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: HeadEdits.maximumBytes, alignment: 64)
    /// The Date value for responses that lack one. It is refreshed once a second.
    var date = HTTPDate(.now())
    var dateUntil = Instant.zero
    var random: RandomSource
    var traceRandom: TraceIDGenerator
    /// The current time, which is read once per turn.
    var now: Instant
    var listeners = WorkerListeners()
    var introductionPace = LogThrottle()
    /// The virtual addresses that are about to move to another node, so that their clients must reconnect.
    var retiring: Set<IPAddress> = []
    /// Whether new connections to `retiringAddresses` still reach this node.
    var takesLateClients = false
    /// The migration of client connections to another node or process, if one is in progress.
    var departure: DepartingConnections?
    /// Whether `departure` has advanced from its announcement to actually detaching connections.
    var isDeparting = false
    /// The scan that stores idle connections with the guard, or nil if that is disabled.
    var custody: DescriptorStoreScanner?
    var nextCustodyLook = Instant.distantFuture
    /// Whether a connection was accepted or a request was started since the last turn, which makes a scan for the
    /// descriptor store necessary.
    var hasUnsettled = false
    /// The scan that publishes connections to other nodes, or nil if that is disabled.
    var sharing: ConnectionSharingScanner?
    var isDraining = false
    var drainDeadline = Instant.distantFuture
    var admitsRequests = true
    var admissionDeadline = Instant.distantFuture

    init(
        handle: WorkerHandle, peers: [WorkerHandle], options: ProxyOptions, table: RoutingTable,
        admission: ClientConnectionLimiter,
        accessLog: AccessLogQueue?, passwords: PasswordChecker, tokenKeys: JWKSFetcher,
        seed: UInt64
    ) throws(SystemError) {
        self.handle = handle
        self.peers = peers
        self.options = options
        isDesk = options.desk != nil
        self.admission = admission
        self.limits = options.limiter.counts
        self.passwords = passwords
        self.tokenKeys = tokenKeys
        knownPasswords = passwords.known
        self.accessLog = AccessLogger(accessLog, options.accessLog?.content ?? .standard, seed: mix(seed))
        counters = handle.counters
        index = handle.index
        let limits = options.limits
        let clientPlaces = limits.clients + limits.streams
        // Every request may need a slot for an HTTP/2 stream to its backend.
        let upstreamPlaces = limits.upstreamConnections + clientPlaces
        let capacity = clientPlaces + upstreamPlaces
        clients = Slab(firstIndex: 0, capacity: clientPlaces)
        upstreams = Slab(firstIndex: UInt32(clientPlaces), capacity: upstreamPlaces)
        // Each client connection or stream has at most one request at a time.
        requests = Slab(firstIndex: 0, capacity: clientPlaces)
        courses = .allocate(capacity: clientPlaces)
        pool = IdleConnectionPool(limit: limits.idlePerBackend)
        pool.adopt(table)
        streamPool.grow(to: table.runtimeIDBound)
        tables = WorkerRoutingTables(table, forNodes: options.desk != nil)
        now = .now()
        timers = TimerWheel(capacity: capacity, now: now)
        requestTimers = TimerWheel(capacity: clientPlaces, now: now)
        if let custody = options.custody {
            self.custody = DescriptorStoreScanner(custody, worker: handle.index, of: options.workers)
            nextCustodyLook = now
        }
        if let sharing = options.sharing {
            self.sharing = ConnectionSharingScanner(sharing, worker: handle.index, of: options.workers, at: now)
        }
        keptRequests = BufferPool(options.memory)
        pipes = BodyFilterPool(limit: options.memory.compressors)
        answerBuffer = .allocate(byteCount: LocalResponseWriter.headRoom + LocalResponseWriter.bodyRoom, alignment: 64)
        random = RandomSource(seed: seed)
        traceRandom = TraceIDGenerator(highSeed: .random(in: 0 ... .max), lowSeed: .random(in: 0 ... .max))
        engine = try HTTP2Layer<E>(
            capacity: capacity, clients: clientPlaces, wake: handle.mailbox.descriptor, memory: options.memory,
            counters: counters)
    }

    deinit {
        headBuffer.deallocate()
        answerBuffer.deallocate()
        linesBuffer.deallocate()
        listeners.closeAll()
        // Only connections that were cut off by the drain deadline still hold a request.
        for index in clients.touchedSlots { clients[ConnectionSlot(index)].pointee.longHead.base?.deallocate() }
        for index in requests.touchedSlots {
            let request = requests[RequestSlot(index)]
            request.pointee.kept.base?.deallocate()
            request.pointee.facts.base?.deallocate()
            request.pointee.token?.release()
            request.pointee.logEntry?.deallocate()
            if let pipe = request.pointee.pipe { BodyFilterPool.free(pipe) }
            if request.pointee.cacheUse.hasCourse { courses[Int(index)].release() }
        }
        courses.deallocate()
        for index in upstreams.touchedSlots {
            upstreams[ConnectionSlot(index)].pointee.longHead.base?.deallocate()
            upstreams[ConnectionSlot(index)].pointee.nodeFetch?.release()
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
            if now >= dateUntil { everySecond() }
            while let completion = engine.next() { take(completion) }
            expireTimers()
            if custody != nil { entrustResting() }
            if sharing != nil { shareResting() }
        }
        engine.stop()
    }

    private mutating func everySecond() {
        date = HTTPDate(.now())
        dateUntil = now + .seconds(1)
        engine.tidy()
        keptRequests.tidy()
        tidyHeadBuffer()
        piece.tidy()
    }

    private var isFinished: Bool { isDraining && (clients.count == 0 || now >= drainDeadline) }

    private var nextDeadline: Instant {
        var deadline = min(timers.nextDeadline(), requestTimers.nextDeadline(), listeners.resumeAt)
        if isDraining { deadline = min(deadline, drainDeadline, admissionDeadline) }
        if let look = sharing?.nextLook, clients.count > 0 { deadline = min(deadline, look) }
        return min(deadline, nextCustodyLook)
    }

    @inline(__always)
    private mutating func take(_ completion: EngineCompletion) {
        switch completion {
        case .received(let slot, let bytes):
            if clients.contains(slot) {
                clientReceived(slot, bytes)
                engine.watch(slot)
            } else {
                upstreamReceived(slot, bytes)
            }
        case .receivedEnd(let slot):
            if clients.contains(slot) { clientEnded(slot) } else { upstreamEnded(slot, isLost: false) }
        case .receiveFailed(let slot, _):
            if clients.contains(slot) { clientLost(slot) } else { upstreamEnded(slot, isLost: true) }
        case .reset(let slot):
            // A reset of an HTTP/1 backend is ignored here. Its remaining data is read first, and the receive after
            // that reports the error.
            if clients.contains(slot) { clientLost(slot) } else { sessionLost(slot) }
        case .ended(let slot):
            if clients.contains(slot) { clientLeft(slot) }
        case .notResumed(let slot): notResumed(slot)
        case .sent(let slot):
            if clients.contains(slot) { clientSent(slot) } else { upstreamSent(slot) }
        case .sendFailed(let slot, _):
            if clients.contains(slot) { clientLost(slot) } else { upstreamSendFailed(slot) }
        case .spliced(let slot): spliceEnded(slot)
        case .connected(let slot): upstreamConnected(slot)
        case .connectFailed(let slot, let code): upstreamConnectFailed(slot, code)
        case .closed(let slot):
            if clients.contains(slot) { clientClosed(slot) } else { upstreamClosed(slot) }
        case .detached(let slot): detached(slot)
        case .accepted(let listener, let descriptor, let peer): accepted(descriptor, on: listener, from: peer)
        case .acceptFailed(let listener, let code): acceptFailed(listener, code)
        case .acceptFinished(let listener): closeListener(listener)
        case .opened(let carrier): streamOpened(on: carrier)
        case .finished(let slot):
            if clients.contains(slot) { carrierFinished(slot) } else { sessionFinished(slot) }
        case .woken: takeCommands()
        }
    }
}
