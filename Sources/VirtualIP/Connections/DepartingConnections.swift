import Posix
import Synchronization

/// Collects from all workers the open client connections that are moving to another node or process. Shared between the
/// workers and the thread that moves the addresses.
package final class DepartingConnections: Sendable {
    private struct Background {
        var isFinal: Bool
        var onRelease: @Sendable () -> Void
        var returnToWorkers: @Sendable ([MigratedConnection], [MigratedTunnel]) -> Void
    }

    /// The number of connections that wait for their migration at a time, if their address has already left.
    package static let batchSize = 32

    /// The virtual addresses whose connections are moving.
    package let addresses: Set<IPAddress>
    /// Whether all connections move to the new process of an upgrade on this machine. Those that cannot move then stay
    /// with the old process.
    package let isUpgrade: Bool
    /// False if no connection can follow the addresses, so that all have to close.
    package let migrates: Bool
    /// Whether the next holder or the new process can be given the keys of TLS connections.
    package let migratesTLS: Bool
    private let background: Background?
    private let reservations = Atomic(0)
    private let leavesTLS = Atomic(false)
    private let sockets = Lock<[DetachedSocket]>([])
    private let tunnels = Lock<[MigratedTunnel]>([])
    private let resets = Lock<[ConnectionRebuildRecord.Flow]>([])
    private let interruptions = Atomic(0)
    private let pendingRequests = Atomic(0)
    private let pendingWorkers: Atomic<Int>

    /// Starts collecting the client connections that move to another node with `addresses`. `workers` is the number of
    /// workers that will report their in-flight requests.
    package init(addresses: Set<IPAddress>, workers: Int, migrates: Bool = true, migratesTLS: Bool = false) {
        self.migratesTLS = migratesTLS
        self.addresses = addresses
        self.migrates = migrates
        isUpgrade = false
        background = nil
        pendingWorkers = Atomic(workers)
    }

    /// Starts collecting, a batch at a time, the connections that this node serves without their `addresses`.
    ///
    /// - Parameter returnToWorkers: Gets the connections that a worker releases after the last `take`.
    package init(
        draining addresses: Set<IPAddress>, migrates: Bool, migratesTLS: Bool, isFinal: Bool,
        onRelease: @escaping @Sendable () -> Void,
        returnToWorkers: @escaping @Sendable ([MigratedConnection], [MigratedTunnel]) -> Void
    ) {
        self.migratesTLS = migratesTLS
        self.addresses = addresses
        self.migrates = migrates
        isUpgrade = false
        background = Background(isFinal: isFinal, onRelease: onRelease, returnToWorkers: returnToWorkers)
        pendingWorkers = Atomic(0)
    }

    /// Starts collecting the client connections for an in-place upgrade, in which all of them move to a new process on
    /// this machine.
    package init(migratesTLS: Bool = false) {
        self.migratesTLS = migratesTLS
        addresses = []
        isUpgrade = true
        migrates = true
        background = nil
        pendingWorkers = Atomic(0)
    }

    deinit {
        background?.returnToWorkers(take().compactMap(MigratedConnection.init(owning:)), takeTunnels())
        for socket in sockets.withLock({ $0 }) { _ = FileDescriptor(owning: socket.descriptor) }
        for tunnel in takeTunnels() { tunnel.reset() }
    }

    /// Whether the addresses have left already, so that nobody waits for these connections.
    package var isBackground: Bool { background != nil }

    /// Whether the requests and tunnels that cannot migrate are to end, rather than to continue on this node.
    package var endsStreams: Bool { background?.isFinal != false }

    /// Reserves room for one more connection. One that is refused stays in service.
    package func reserveRoom() -> Bool {
        endsStreams || reservations.add(1, ordering: .acquiringAndReleasing).newValue <= Self.batchSize
    }

    package var isFull: Bool { reservations.load(ordering: .acquiring) > Self.batchSize }

    /// Makes room for another batch, and returns whether a connection has been refused since the last call.
    package func startNextBatch() -> Bool {
        reservations.exchange(0, ordering: .acquiringAndReleasing) > Self.batchSize
    }

    /// Whether all requests have completed that were in flight when the workers were told that their connections are
    /// moving, and the connections that cannot move have closed.
    package var isDrained: Bool {
        pendingWorkers.load(ordering: .acquiring) == 0 && pendingRequests.load(ordering: .acquiring) == 0
    }

    /// The number of client sockets that the workers have given up for migration and that `take` has not returned yet.
    package var count: Int { sockets.withLock { $0.count } }

    /// The client sockets that the workers have given up for migration, for inspection only. The caller must not close
    /// them.
    package var descriptors: [Int32] { sockets.withLock { $0.map(\.descriptor) } }

    /// Removes and returns the client sockets that the workers have given up for migration so far. The caller must
    /// close them.
    package func take() -> [DetachedSocket] {
        sockets.withLock { sockets in
            defer { sockets = [] }
            return sockets
        }
    }

    package func add(_ socket: DetachedSocket) {
        sockets.withLock { $0.append(socket) }
        background?.onRelease()
    }

    package func add(_ tunnel: MigratedTunnel) {
        tunnels.withLock { $0.append(tunnel) }
        background?.onRelease()
    }

    /// The connections of the tunnels that the workers have given up and that `takeTunnels` has not returned yet.
    package var tunnelFlows: Set<ConnectionRebuildRecord.Flow> { tunnels.withLock { Set($0.lazy.flatMap(\.flows)) } }

    /// Removes and returns the tunnels that the workers have given up so far. The caller must close their sockets.
    package func takeTunnels() -> [MigratedTunnel] {
        tunnels.withLock { tunnels in
            defer { tunnels = [] }
            return tunnels
        }
    }

    /// Records how many in-flight requests one worker must finish before its connections can move. Each worker calls
    /// this exactly once.
    package func addInFlight(_ requests: Int) {
        pendingRequests.add(requests, ordering: .acquiringAndReleasing)
        pendingWorkers.subtract(1, ordering: .acquiringAndReleasing)
    }

    /// The number of requests that the workers have ended because they outlasted the wait.
    package var interruptedCount: Int { interruptions.load(ordering: .acquiring) }

    /// The connections that the workers have reset. The next holder repeats that, because an RST can be lost.
    package var resetFlows: [ConnectionRebuildRecord.Flow] { resets.withLock { $0 } }

    /// Whether a worker has a TLS connection that would have moved with `migratesTLS`.
    package var hasTLSConnectionsLeftBehind: Bool { leavesTLS.load(ordering: .acquiring) }

    package func recordTLSConnectionLeftBehind() { leavesTLS.store(true, ordering: .releasing) }

    package func recordInterruptedRequest() { interruptions.add(1, ordering: .acquiringAndReleasing) }

    package func recordReset(_ flow: ConnectionRebuildRecord.Flow) { resets.withLock { $0.append(flow) } }

    package func recordCompletedRequest() { pendingRequests.subtract(1, ordering: .acquiringAndReleasing) }
}
