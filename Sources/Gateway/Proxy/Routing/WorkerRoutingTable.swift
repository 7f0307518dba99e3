import HTTP
import Posix

/// A worker's reference to a current or former routing table, with the number of its requests that still use it.
struct WorkerRoutingTable {
    let table: Unmanaged<RoutingTable>
    let targets: UnsafeBufferPointer<CompiledUpstream>
    let plans: UnsafeBufferPointer<UnsafePointer<RoutePlan>>
    let unmatchedPlan: UnsafePointer<RoutePlan>?
    let tcpListeners: UnsafeBufferPointer<CompiledTCPListener>
    let clients: CompiledClientPolicy
    let consumers: APIConsumerLookupTables
    let tracing: CompiledTracingPolicy
    let owners: CacheOwnerMap
    /// Whether any route has a cache.
    let usesCache: Bool
    let hidesQueries: Bool
    let routesByHeaders: Bool
    let upstreamLabels: UnsafeBufferPointer<UnsafeRawBufferPointer>
    let generation: UInt64
    var activeRequests = 0

    /// Returns what the access log may show of a malformed head. Its route is unknown, so it loses its query if any
    /// route hides parameters.
    func loggedPart(ofMalformed head: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        hidesQueries ? UnsafeRawBufferPointer(rebasing: head.prefix { $0 != .questionMark }) : head
    }

    init(_ table: RoutingTable, servesPeers: Bool) {
        self.table = .passRetained(table)
        targets = table.targets
        tcpListeners = table.tcpListeners
        plans = servesPeers ? table.routes.peerPlans : table.routes.plans
        unmatchedPlan = servesPeers ? nil : table.unmatchedPlan
        clients = servesPeers ? table.clients.forPeers : table.clients
        consumers = table.consumers.index
        tracing = servesPeers ? table.tracing.forPeers : table.tracing
        upstreamLabels = table.upstreamLabels
        owners = servesPeers ? .none : table.cacheOwners
        hidesQueries = table.hidesQueries
        usesCache = table.routes.usesCache
        routesByHeaders = table.router.readsHeaders
        generation = table.generation
    }

    fileprivate func release() { table.release() }

    @inline(__always)
    func route(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, listener: UInt64,
        client: IPAddress, headers: UnsafeMutablePointer<BackendRequestHeaders>?
    ) -> Router.Decision? {
        table._withUnsafeGuaranteedRef {
            $0.router.route(head, of: source, fields, listener: listener, client: client, headers: headers)
        }
    }

    var router: Router { table._withUnsafeGuaranteedRef { $0.router } }

    var matcher: CombinedRouteMatcher { table._withUnsafeGuaranteedRef { $0.router.matcher } }
}

/// The routing tables of one worker: the current one, and older ones until their last request ends.
struct WorkerRoutingTables: ~Copyable {
    private(set) var current: UnsafeMutablePointer<WorkerRoutingTable>
    private var old: [UnsafeMutablePointer<WorkerRoutingTable>] = []
    /// The tables that `StreamTable` has built. They own all that they refer to, so `oldestGeneration` ignores them.
    private var streamTables: Set<UnsafeMutablePointer<WorkerRoutingTable>> = []
    private let servesPeers: Bool

    init(_ table: RoutingTable, servesPeers: Bool) {
        self.servesPeers = servesPeers
        current = WorkerRoutingTables.allocate(table, servesPeers: servesPeers)
    }

    deinit {
        WorkerRoutingTables.release(current)
        for table in old + streamTables { WorkerRoutingTables.release(table) }
    }

    mutating func adopt(_ table: RoutingTable) {
        old.append(current)
        current = WorkerRoutingTables.allocate(table, servesPeers: servesPeers)
        releaseUnused()
    }

    @inline(__always)
    mutating func endRequest(_ table: UnsafeMutablePointer<WorkerRoutingTable>) -> Bool {
        table.pointee.activeRequests -= 1
        guard table.pointee.activeRequests == 0 && table != current else { return false }
        if streamTables.remove(table) == nil { releaseUnused() } else { WorkerRoutingTables.release(table) }
        return true
    }

    /// Moves the streams that still use old tables to small ones of their own.
    mutating func detachStreams(among requests: borrowing Slab<Request, RequestSlot>) {
        if old.isEmpty { return }
        var built: [UnsafePointer<CompiledUpstream>: StreamTable] = [:]
        for slot in requests.liveSlots {
            let request = requests[slot]
            let planTable = request.pointee.planTable
            guard let table = request.pointee.table, old.contains(planTable ?? table),
                request.pointee.isEstablishedStream, let upstream = request.pointee.upstream
            else { continue }
            let streamTable =
                built[upstream]
                ?? StreamTable(
                    target: request.pointee.attempts.upstreamIndex, of: table.pointee.table.takeUnretainedValue())
            built[upstream] = streamTable
            streamTables.insert(streamTable.table)
            streamTable.adopt(request)
            table.pointee.activeRequests -= 1
            planTable?.pointee.activeRequests -= 1
        }
        releaseUnused()
    }

    var oldestGeneration: UInt64 { (old.first ?? current).pointee.generation }

    private mutating func releaseUnused() {
        old.removeAll { table in
            guard table.pointee.activeRequests == 0 else { return false }
            WorkerRoutingTables.release(table)
            return true
        }
    }

    static func allocate(_ table: RoutingTable, servesPeers: Bool) -> UnsafeMutablePointer<WorkerRoutingTable> {
        let pointer = UnsafeMutablePointer<WorkerRoutingTable>.allocate(capacity: 1)
        pointer.initialize(to: WorkerRoutingTable(table, servesPeers: servesPeers))
        return pointer
    }

    private static func release(_ table: UnsafeMutablePointer<WorkerRoutingTable>) {
        table.pointee.release()
        table.deinitialize(count: 1)
        table.deallocate()
    }
}
