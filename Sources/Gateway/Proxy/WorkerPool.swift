import CLinux
import Glibc
import HTTP
import Model
import Posix
import Synchronization
import VirtualIPConnections
import VirtualIPModel

/// The data path of a node: a fixed number of worker threads, each with its own sockets, connections and pools.
///
/// All methods may be called from any thread.
package final class WorkerPool: Sendable {
    fileprivate struct State {
        /// The listening sockets of all workers, indexed by listener ID. An empty entry marks a free ID.
        var listeners = [[Int32]](repeating: [], count: ListenerID.maximum)
        /// The address of each listener, indexed by listener ID.
        var addresses = [SocketAddress?](repeating: nil, count: ListenerID.maximum)
        var settingsMap = ListenerSettingsMap()
        var nextListener = 0
        var threads: [Thread] = []
        var engine: IOEngineKind = .ioUring
        var isStopping = false
        var exitedThreads: Int = 0
        var hasTransparentListeners = false
        var isTransferredToNewProcess = false
        /// Listening sockets from the old process of an in-place upgrade that no listener has claimed yet.
        var inherited: [SocketAddress: [Int32]] = [:]
    }

    let workers: [WorkerHandle]
    /// The worker that serves other nodes' cache fetches, or nil if peer fetches are disabled.
    private let peerCacheWorker: WorkerHandle?
    /// The I/O engine of the workers, which is never `auto`. It is epoll if any of them uses that.
    package var engine: IOEngineKind { state.withLock { $0.engine } }
    private let limits: ConnectionLimits
    private let accessLog: AccessLogWriter?
    package let recentRequests: RecentRequests
    package let spans: SpanExporter
    package let moves = ConnectionMigrationStats()
    package let rebuilds = ConnectionRebuildStats()
    package let limiter: RateLimiter
    package let cache: ResponseCache
    package let bufferStorage: BufferStorage
    package let deferredResets: DeferredResets
    package let files: FileStore
    package let disk: DiskThreadPool
    private let connectionPublisher: ConnectionRebuildPublisher?
    private let passwords: PasswordChecker
    private let admission: ClientConnectionLimiter
    package let overload: OverloadManager
    package let tokenKeys: JWKSFetcher
    package let signIn: SignInService
    package let admissions: AdmissionService
    private let state = Lock(State())

    /// Starts the worker threads, and returns once all of them have initialized.
    package init(_ options: DataPlaneOptions, table: RoutingTable) throws(SystemError) {
        var handles: [WorkerHandle] = []
        precondition(table.workers >= options.workers, "the routing table needs counters for every worker")
        for index in 0..<options.workers { handles.append(try WorkerHandle(index: index)) }
        workers = handles
        peerCacheWorker = options.peerCacheServer == nil ? nil : try WorkerHandle(index: options.workers)
        let allWorkers = peerCacheWorker.map { handles + [$0] } ?? handles
        limits = options.limits
        overload = OverloadManager(options, workers: allWorkers)
        connectionPublisher = options.connectionPublisher
        limiter = options.limiter
        passwords = try PasswordChecker()
        tokenKeys = try JWKSFetcher()
        signIn = SignInService { [handles] in handles[$0.worker].post(.resume($0, .signIn($1))) }
        admissions = AdmissionService(signIn, workers: handles)
        cache = options.cache
        deferredResets = options.deferredResets
        bufferStorage = options.bufferStorage
        files = options.files
        disk = options.disk
        recentRequests = RecentRequests(workers: options.workers)
        spans = try SpanExporter(workers: options.workers)
        if let log = options.accessLog {
            accessLog = try AccessLogWriter(log, workers: options.workers)
        } else {
            accessLog = nil
        }
        let processors = sysconf(Int32(_SC_NPROCESSORS_ONLN))
        admission = ClientConnectionLimiter(limit: options.limits.clients, seed: .random(in: 0 ... .max))
        let resumeWithVerdict = { @Sendable [handles] (request: SuspendedRequestHandle, verdict: CredentialVerdict) in
            handles[request.worker].post(.resume(request, .credential(verdict)))
        }
        try passwords.start(resumeWithVerdict)
        try tokenKeys.start(resumeWithVerdict)
        tokenKeys.setIssuers(table.issuers.values)
        signIn.setProviders(table.authProviders, namedGroups: table.namedGroups)
        let requested: IOEngineKind = options.engine.requested
        if requested == .epoll { state.withLock { $0.engine = .epoll } }
        for (index, handle) in allWorkers.enumerated() {
            handle.oldestGeneration.store(table.generation, ordering: .relaxed)
            let processor = options.pinsWorkers ? Int32(index % processors) : nil
            let servesPeers = index == options.workers
            let start = WorkerLauncher(
                handle: handle, allWorkers: allWorkers,
                options: servesPeers ? options.forPeerCacheWorker : options.forClientWorker, table: table,
                admission: servesPeers
                    ? ClientConnectionLimiter(limit: ConnectionLimits.peerCacheWorker.clients, seed: 0) : admission,
                overload: overload,
                accessLog: servesPeers ? nil : accessLog?.queues[index],
                records: WorkerRecorder.Outputs(recent: recentRequests, spans: spans), passwords: passwords,
                tokenKeys: tokenKeys,
                signIn: signIn, admissions: admissions)
            let name: String = servesPeers ? "cache" : "\(options.threadName)-\(index)"
            let preferred: IOEngineKind = servesPeers ? .epoll : engine
            var error: SystemError? = try launch(start, with: preferred, named: name, on: processor)
            // Since Linux 6.14, rings count as locked memory, so one can fail after others have been set up.
            if let ringError: SystemError = error, preferred == .ioUring, requested == .auto {
                Log.info("proxy: io_uring is unavailable, falling back to epoll: \(ringError)")
                state.withLock { $0.engine = .epoll }
                error = try launch(start, with: .epoll, named: name, on: processor)
            }
            if let error {
                stop()
                throw error
            }
        }
        Log.info(
            "proxy: \(options.workers) workers, engine \(engine.rawValue)",
            [.event("workers-started"), .workers(options.workers), .engine(engine.rawValue)])
    }

    /// Starts a worker's thread, and returns the error if the worker cannot be set up.
    private func launch(_ launcher: WorkerLauncher, with engine: IOEngineKind, named name: String, on processor: Int32?)
        throws(SystemError) -> SystemError?
    {
        let result: WorkerStartupResult = try WorkerStartupResult()
        let thread: Thread = try Thread(name: name) { [weak self] in
            defer { self?.state.withLock { $0.exitedThreads += 1 } }
            if let processor { _ = clinux_pin_thread(processor) }
            switch engine {
            case .ioUring: launcher.run(IOUringEngine.self, result)
            case .epoll, .auto: launcher.run(EpollEngine.self, result)
            }
        }
        state.withLock { $0.threads.append(thread) }
        return result.wait()
    }

    package func closeTunnelsOfLostBackends() { post(.closeTunnelsOfLostBackends) }

    /// Makes requests that need credentials get 503, for as long as this node may lack a revocation.
    package func setRefusesCredentials(_ refuses: Bool) {
        for worker in workers { worker.refusesCredentials.store(refuses, ordering: .relaxed) }
    }

    /// Watches for clients of `endpoints`, and returns the endpoints of the previous call that have had one since.
    package func watchArrivals(at endpoints: [SocketAddress]) -> [SocketAddress] {
        workers.flatMap { worker in worker.arrivals.restart(with: endpoints) }
    }

    package func adopt(_ signOuts: SignOuts) { if signIn.adopt(signOuts) { admissions.rulesDidChange() } }

    /// Makes the workers route new requests with `table`. In-flight requests keep their current table, but end if
    /// the new one refuses their client.
    package func publish(_ table: RoutingTable) {
        precondition(table.workers >= workers.count, "the routing table needs counters for every worker")
        tokenKeys.setIssuers(table.issuers.values)
        signIn.setProviders(table.authProviders, namedGroups: table.namedGroups)
        post(.publish(table))
        peerCacheWorker?.post(.publish(table))
        admissions.adopt(table)
    }

    /// The generation of the oldest routing table that any worker or request still uses. Counters that only older
    /// tables refer to can be released.
    package var oldestAdoptedGeneration: UInt64 {
        (workers + [peerCacheWorker].compactMap(\.self)).reduce(UInt64.max) {
            min($0, $1.oldestGeneration.load(ordering: .acquiring))
        }
    }

    /// Hands a connection from a peer that claims to be a cluster node to the worker that serves other nodes from this
    /// node's cache.
    ///
    /// - Parameters:
    ///   - descriptor: The connection's socket. The pool takes ownership of it.
    ///   - listener: The listener name hash from the peer's `NonRaftConnectionPreface`.
    package func servePeer(on descriptor: Int32, listener: UInt64) {
        if peerCacheWorker?.mailbox.post(.servePeer(descriptor, listener: listener)) != true { close(descriptor) }
    }

    /// Listens on `address` with one SO_REUSEPORT socket per worker, across which the kernel spreads connections.
    ///
    /// - Parameter shared: Sockets that already listen on `address`, at most one per worker. The pool takes ownership.
    /// - Returns: The listener's ID and its bound address, which has the port that the kernel chose if port 0 was
    ///   requested.
    package func addListener(
        _ address: SocketAddress, options: Socket.ListenOptions = [], sharing shared: [Int32] = []
    ) throws(SystemError) -> (ListenerID, SocketAddress) {
        defer { for descriptor in shared { close(descriptor) } }
        guard let settings = state.withLock({ $0.settingsMap.settings(at: address) }) else {
            throw SystemError("listen on", "\(address): the listener has no usable certificate", code: ENOKEY)
        }
        let (descriptors, bound) = try openSockets(address, options.union(.reusePort), sharing: shared)
        if state.withLock({ $0.hasTransparentListeners }) {
            for descriptor in descriptors { try? Socket.setTransparent(descriptor, isIPv4: address.ip.isIPv4) }
        }
        let id = state.withLock { state -> ListenerID? in
            guard !state.isStopping, !state.isTransferredToNewProcess, let id = state.allocateListenerID() else {
                return nil
            }
            state.listeners[id.value] = descriptors
            state.addresses[id.value] = address
            // Post the command to the workers while holding the lock, so that a command to remove this listener cannot
            // overtake it.
            for (worker, descriptor) in zip(workers, descriptors) {
                post(.addListener(id, descriptor: descriptor, settings), to: worker)
            }
            return id
        }
        guard let id else {
            for descriptor in descriptors { close(descriptor) }
            if state.withLock({ $0.isStopping || $0.isTransferredToNewProcess }) {
                throw SystemError("listen on", "\(address): this process is stopping", code: ECANCELED)
            }
            throw SystemError("listen on", "\(address): at most \(ListenerID.maximum) listeners", code: EMFILE)
        }
        return (id, bound)
    }

    /// Applies listener settings to connections accepted from now on, on both existing and future listeners.
    package func setSettings(_ settingsMap: ListenerSettingsMap) {
        state.withLock { state in
            state.settingsMap = settingsMap
            for index in state.listeners.indices where !state.listeners[index].isEmpty {
                // A listener that is about to be removed keeps its settings for the connections in its queue.
                guard let address = state.addresses[index], settingsMap.contains(address),
                    let settings = settingsMap.settings(at: address)
                else { continue }
                post(.setSettings(ListenerID(index), settings))
            }
            post(.setListeners(settingsMap.listeners))
            admissions.adopt(settingsMap.listeners)
        }
    }

    /// Resumes a request that was suspended for a rate limit decision.
    package func resume(_ request: SuspendedRequestHandle, _ decision: RateLimitDecision) {
        workers[request.worker].post(.resume(request, .rateLimit(decision)))
    }

    /// Stops listening.
    ///
    /// Once this returns, no new connection can be made, however busy the workers are. Existing connections close when
    /// idle, or else after the response in flight, so that their clients reconnect to the node that takes over the
    /// virtual address. With `acceptsQueued`, each worker instead first accepts the connections in its accept queue,
    /// and all connections stay open. With `keepsListening`, new connections are queued for another process that has
    /// duplicates of the sockets.
    package func removeListener(_ id: ListenerID, acceptsQueued: Bool = false, keepsListening: Bool = false) {
        state.withLock { state in
            let descriptors = state.listeners[id.value]
            guard !descriptors.isEmpty, !state.isStopping, !state.isTransferredToNewProcess else { return }
            state.listeners[id.value] = []
            if !acceptsQueued, !keepsListening {
                // Shut the listening sockets down at once, however busy the workers are. The descriptors are still
                // valid, because the workers close them only on the command below.
                for descriptor in descriptors { shutdown(descriptor, Int32(SHUT_RDWR)) }
            }
            for worker in workers { post(acceptsQueued ? .finishListener(id) : .removeListener(id), to: worker) }
        }
    }

    /// Makes the workers count the in-flight requests on connections to the virtual `addresses`, so that the migration
    /// of those connections to another node can wait for them. Clients whose connections cannot migrate, or all
    /// clients if `migrates` is false, are told to reconnect. The call replaces any earlier one.
    package func announceDeparture(from addresses: Set<IPAddress>, migrates: Bool = true, migratesTLS: Bool = false)
        -> DepartingConnections
    {
        let departing = DepartingConnections(
            addresses: addresses, workers: workers.count, migrates: migrates, migratesTLS: migratesTLS)
        post(.announceDeparture(departing))
        return departing
    }

    /// Detaches the client connections that migrate to another node and adds them to `departing`, each as soon as it is
    /// between requests. Connections that are still in the accept queue are included.
    package func depart(_ departing: DepartingConnections, _ limits: DepartureLimits = DepartureLimits()) {
        post(.depart(departing, limits))
    }

    /// Ends a connection migration, whether or not the connections have left.
    package func endDeparture() { post(.endDeparture) }

    /// Returns a value for `MigratedConnection.reservation`, or nil if the node is too full.
    package func reserveConnections(_ count: Int) -> (any Sendable)? { admission.reserve(count) }

    /// Distributes migrated connections among the workers, which continue serving them.
    package func adoptConnections(_ connections: [MigratedConnection]) {
        for (index, worker) in workers.enumerated() {
            let share = stride(from: index, to: connections.count, by: workers.count).map { connections[$0] }
            if !share.isEmpty { post(.adoptConnections(share), to: worker) }
        }
    }

    package func adoptTunnels(_ tunnels: [MigratedTunnel]) {
        // Tunnels often arrive one at a time, so the first worker must not always get the first one.
        let shares = Dictionary(grouping: tunnels) { Int(StableHash.hash($0.client.peer) % UInt64(workers.count)) }
        for (index, share) in shares { post(.adoptTunnels(share), to: workers[index]) }
    }

    /// Drops all connections to `addresses` without sending FIN or RST, so that their clients notice nothing. This is
    /// for addresses that moved away without an orderly migration, and whose connections another node has rebuilt.
    package func dropConnections(_ addresses: Set<IPAddress>) { post(.dropConnections(.all(addresses)) {}) }

    /// Like `dropConnections`, but returns only when the workers have done so, or at `deadline`.
    package func drop(_ selection: ConnectionSelection, waitingUntil deadline: Instant) {
        let done = Lock(0)
        post(.dropConnections(selection) { done.withLock { $0 += 1 } })
        sleep(until: deadline, checkingEvery: .microseconds(100)) { done.withLock { $0 } == workers.count }
    }

    /// Migrates or closes the connections of `departing` whenever no move or upgrade is in progress.
    package func setBackgroundDeparture(_ departing: DepartingConnections?) { post(.setBackgroundDeparture(departing)) }

    package func releaseBatch() { post(.releaseBatch) }

    /// Lets the tunnels of each of these addresses relay their clients' bytes only until its time.
    package func setGrants(_ ends: [IPAddress: Instant]) { post(.setGrants(ends)) }

    /// Lets the connections of future listeners send after their address has left. Only a gate that filters outgoing
    /// packets makes that safe.
    package func makeListenersTransparent() { state.withLock { $0.hasTransparentListeners = true } }

    /// The workers accept no more connections and close idle ones, and in-flight requests may finish until `deadline`.
    /// Another call replaces the deadline.
    package func startDraining(until deadline: Instant) {
        state.withLock { state in
            state.isStopping = true
            guard state.exitedThreads < state.threads.count else { return }
            for worker in workers { post(.drain(until: deadline), to: worker) }
            peerCacheWorker?.post(.drain(until: deadline))
        }
    }

    package var haveExited: Bool { state.withLock { $0.exitedThreads >= $0.threads.count } }

    /// Drains the workers, and returns when all threads have exited.
    package func stop(drainingUntil deadline: Instant = .zero) {
        startDraining(until: deadline)
        let threads = state.withLock { state -> [Thread] in
            defer { state.threads = [] }
            return state.threads
        }
        for thread in threads { thread.join() }
        passwords.stop()
        tokenKeys.stop()
        accessLog?.stop()
        if !threads.isEmpty { spans.stop() }
    }

    /// Reopens the access log file, for log rotation.
    package func reopenAccessLog() { accessLog?.reopen() }

    package var accessLogFailure: SystemError? { accessLog?.failure }

    /// Returns an errno with which the kernel has refused a socket or a port since the last call.
    package func takeShortage() -> Int32? {
        workers.map { $0.counters.pointee.shortage.exchange(0, ordering: .relaxed) }.first { $0 != 0 }
    }

    package var statistics: ProxyStatistics {
        var total = ProxyStatistics()
        for worker in workers { worker.counters.pointee.add(to: &total) }
        total.accessLogDropped = accessLog?.droppedLines ?? 0
        (total.spansExported, total.spansDropped) = (spans.exportedSpans, spans.droppedSpans)
        moves.add(to: &total.moved)
        total.rebuilt = rebuiltConnectionCounts
        total.cachedResponses = cache.responseCount
        total.cachedBytes = cache.byteCount
        total.cacheCapacityBytes = cache.capacityBytes
        total.buffering = bufferStorage.statistics
        let reading: OverloadManager.Reading = overload.lastReading
        (total.overload.memoryStage, total.overload.tcpMemoryStage) = (reading.memoryStage, reading.tcpStage)
        (total.overload.tcpMemoryBytes, total.overload.tcpMemoryLimitBytes) = (reading.tcpBytes, reading.tcpLimitBytes)
        (total.overload.memoryBytes, total.overload.budgetBytes) = (reading.usedBytes, overload.budget.bytes)
        total.overload.maxConnections = limits.clients
        total.overload.maxBackendConnections = limits.backendConnections
        return total
    }

    /// The counts of client connections that have migrated to or from this node, for frequent callers that do not need
    /// all of `statistics`.
    package var movedConnectionCounts: MigratedConnectionCounts {
        var moved = MigratedConnectionCounts()
        for worker in workers { worker.counters.pointee.add(to: &moved) }
        moves.add(to: &moved)
        return moved
    }

    /// The counts of connections that were rebuilt after another machine died.
    package var rebuiltConnectionCounts: RebuiltConnectionCounts { rebuilds.snapshot(connectionPublisher) }

    private func post(_ command: WorkerCommand) {
        for worker in workers { post(command, to: worker) }
    }

    func post(_ command: WorkerCommand, to worker: WorkerHandle) {
        worker.post(command)
    }

    private func openSockets(
        _ address: SocketAddress, _ options: Socket.ListenOptions, sharing shared: [Int32]
    ) throws(SystemError) -> ([Int32], SocketAddress) {
        var descriptors = takeInherited(address)
        if descriptors.isEmpty { descriptors = shared.map(FileDescriptor.duplicate) }
        var bound = address
        do {
            for _ in workers.dropFirst(descriptors.count) {
                let socket = try Socket.listen(on: bound, options: options, backlog: limits.backlog)
                // Set TCP_NODELAY and the limit on unsent bytes on the listening socket, because accepted connections
                // inherit both options.
                Socket.setNoDelay(socket.raw)
                Socket.limitUnsentBytes(socket.raw)
                if bound.port == 0, let actual = Socket.localAddress(of: socket.raw) { bound.port = actual.port }
                descriptors.append(socket.take())
            }
        } catch {
            for descriptor in descriptors { close(descriptor) }
            throw error
        }
        // Accepted connections inherit keepalive too. A socket from a replaced process may lack it.
        for descriptor in descriptors { Socket.enableKeepAlive(descriptor) }
        return (descriptors, bound)
    }

    // MARK: - In-place upgrades

    package var count: Int { workers.count }

    /// Takes ownership of listening sockets from the old process of an in-place upgrade. `addListener` uses them
    /// instead of opening new ones for the same address.
    package func inherit(_ sockets: [SocketAddress: [Int32]]) { state.withLock { $0.inherited = sockets } }

    /// The addresses of the listening sockets that were inherited in an in-place upgrade and that no listener has
    /// claimed yet.
    package var inherited: Set<SocketAddress> { state.withLock { Set($0.inherited.keys) } }

    package func closeUnusedInherited() {
        let sockets = state.withLock { state in
            defer { state.inherited = [:] }
            return state.inherited
        }
        for descriptor in sockets.values.joined() { close(descriptor) }
    }

    /// New duplicates of all workers' listening sockets, by address, for the new process of an in-place upgrade. The
    /// caller owns the descriptors.
    package var duplicatedListeners: [SocketAddress: [Int32]] {
        state.withLock { state in
            var shared: [SocketAddress: [Int32]] = [:]
            for (address, descriptors) in zip(state.addresses, state.listeners) where !descriptors.isEmpty {
                if let address { shared[address, default: []] += descriptors.map { FileDescriptor.duplicate(of: $0) } }
            }
            return shared
        }
    }

    /// Returns new duplicates of the workers' sockets of one listener, which the caller owns.
    package func duplicatedSockets(of listener: ListenerID) -> [Int32] {
        state.withLock { $0.listeners[listener.value].map(FileDescriptor.duplicate) }
    }

    /// Hands the listeners to the new process of an in-place upgrade, and each connection as soon as it is idle. The
    /// workers exit when their remaining connections have ended, or at the deadline.
    package func transferToNewProcess(_ departing: DepartingConnections, until deadline: Instant) {
        state.withLock { state in
            state.isTransferredToNewProcess = true
            for index in state.listeners.indices { state.listeners[index] = [] }
            for worker in workers { post(.transferToNewProcess(departing, until: deadline), to: worker) }
            peerCacheWorker?.post(.drain(until: deadline))
        }
    }

    /// Stops listening on these addresses. This also affects another process that holds duplicates of the sockets.
    package func removeListeners(on addresses: Set<IPAddress>) {
        let listeners = state.withLock { state in
            state.addresses.indices.filter { state.addresses[$0].map { addresses.contains($0.ip) } ?? false }
        }
        for listener in listeners { removeListener(ListenerID(listener)) }
    }

    /// Removes and returns the sockets for `address` that were inherited in an in-place upgrade and are still
    /// listening, and closes the others.
    func takeInherited(_ address: SocketAddress) -> [Int32] {
        let descriptors = state.withLock { $0.inherited.removeValue(forKey: address) } ?? []
        return descriptors.filter { descriptor in
            let isListening = Socket.isListening(descriptor)
            if !isListening { close(descriptor) }
            return isListening
        }
    }

    package var haveAllExited: Bool { workers.allSatisfy { $0.hasExited.load(ordering: .acquiring) } }
}

extension WorkerPool.State {
    /// Returns an unused listener ID. IDs are assigned round-robin, so that none is reused while a worker may still be
    /// closing its previous listener.
    fileprivate mutating func allocateListenerID() -> ListenerID? {
        for _ in 0..<ListenerID.maximum {
            let candidate = nextListener
            nextListener = (nextListener + 1) % ListenerID.maximum
            if listeners[candidate].isEmpty { return ListenerID(candidate) }
        }
        return nil
    }
}
