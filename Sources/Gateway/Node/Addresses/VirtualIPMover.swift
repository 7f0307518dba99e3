import Admin
import Glibc
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import VirtualIP

/// Moves virtual addresses to another node without failing a request. A leader's addresses move with leadership. If
/// addresses are spread over the nodes, this also moves those that the leader lends and those that a borrower returns.
///
/// Client connections are migrated (`migrateConnections`) if the kernel supports that. Otherwise:
/// 1. The next response on each connection announces the close, and in-flight requests get `timeout` to finish.
/// 2. New connections are held back, and overdue requests are ended. The others get `maxHoldTime` to finish.
/// 3. Leadership is handed over, or the loan of the addresses starts or ends. The other node claims the addresses and
/// receives the held connections (`HandoverPacketRelay`, `RoutedPacketForwarder`).
///
/// Without the in-kernel packet filter for the addresses, connections cannot be held back and step 2 is skipped.
final class VirtualIPMover: Sendable {
    /// The longest time for which new client connections are held back while a virtual address moves to another node.
    /// It is well below the one second after which a client retransmits its SYN.
    static let maxHoldTime = Nanoseconds.milliseconds(500)
    /// The time to wait for the guard process, which manages the virtual addresses, to start or stop holding back their
    /// incoming packets.
    private static let holdOrderTimeout = Nanoseconds.milliseconds(100)
    /// The time to wait for leadership or virtual addresses to pass to another node.
    private static let handoverTimeout = Nanoseconds.seconds(1)
    private static let pollIntervalMilliseconds: Int32 = 1

    let raft: RaftNode<GatewayRaftApplication>
    let workers: WorkerPool
    let view: SharedClusterStateView
    private let configuredTimeout: Nanoseconds?
    private let isShuttingDown = Atomic(false)
    /// Exports client connections to the node that takes over their virtual address. Nil if connection migration is
    /// disabled or unsupported.
    let exporter: ConnectionExporter?
    /// Passes packets to the next holder of routed addresses. Nil with other providers.
    let forwarder: RoutedPacketForwarder?
    private let isMoving = Atomic(false)
    let departures = VirtualIPMoveCoordinator()
    let anycast: AnycastSwitch

    init(
        raft: RaftNode<GatewayRaftApplication>, workers: WorkerPool, view: SharedClusterStateView,
        timeout: Nanoseconds?,
        exporter: ConnectionExporter?, forwarder: RoutedPacketForwarder?, anycast: AnycastSwitch
    ) {
        self.anycast = anycast
        self.raft = raft
        self.workers = workers
        self.view = view
        configuredTimeout = timeout
        self.exporter = exporter
        self.forwarder = forwarder
    }

    /// The time that requests in flight get to finish. Maintenance can wait longer than a move that relieves a node
    /// with a problem.
    var timeout: Nanoseconds {
        let isDrained = view.current.map { $0.state.drained.contains($0.raft.id) } == true
        let isMaintenance = isDrained || isShuttingDown.load(ordering: .relaxed)
        let standard = isMaintenance ? NodeConfiguration.defaultDrainTimeout : NodeConfiguration.defaultMoveTimeout
        return max(configuredTimeout ?? standard, Self.maxHoldTime)
    }

    /// Starts handing leadership to `target`, or to the most up-to-date voter, on a new thread, and returns
    /// immediately. `done` is called when the transfer has succeeded or failed. Nothing starts while another move of
    /// the virtual addresses is in progress.
    func handOver(to target: NodeID?, done: @escaping @Sendable () -> Void = {}) {
        guard !isMoving.exchange(true, ordering: .acquiringAndReleasing) else {
            Log.info("members: a leadership transfer is already in progress")
            return done()
        }
        do throws(SystemError) {
            let thread = try Posix.Thread(name: "mover", stackBytes: 256 << 10) { [self] in
                move(to: target)
                endMove()
                done()
            }
            thread.detach()
        } catch {
            Log.error("members: leadership transfer failed: \(error)")
            isMoving.store(false, ordering: .releasing)
            done()
        }
    }

    private func endMove() {
        setHold(.nothing, for: [])
        forwarder?.endMove()
        workers.endDeparture()
        isMoving.store(false, ordering: .releasing)
    }

    /// Prepares the node for shutdown: a leader hands over leadership, and a follower returns the virtual addresses
    /// that it has borrowed. Blocks until the move has succeeded or failed.
    func handOverBeforeShutdown() {
        isShuttingDown.store(true, ordering: .relaxed)
        let deadline = Instant.now() + timeout + Self.maxHoldTime + Self.handoverTimeout + withdrawalTime
        let isFree = wait(until: deadline) { !isMoving.exchange(true, ordering: .acquiringAndReleasing) }
        guard isFree else { return }
        withdraw()
        if isFollower { return returnBorrowedAddresses() }
        let addresses = Set(view.current?.heldAddresses ?? [])
        move(to: nil)
        // The packets that were held back are lost if the guard exits before the next holder has announced itself.
        if isFollower, view.current?.fence == .kernel { waitUntilHeldElsewhere(addresses) }
    }

    private func waitUntilHeldElsewhere(_ addresses: Set<IPAddress>) {
        _ = wait(until: .now() + Self.handoverTimeout) {
            let others = view.current?.lastReports.values.flatMap(\.report.heldAddresses) ?? []
            return view.current?.heldAddresses.isEmpty == true && addresses.isSubset(of: others)
        }
    }

    /// Gives the virtual addresses that this node has borrowed back to the leader, and blocks until another node holds
    /// them or the wait times out.
    private func returnBorrowedAddresses() {
        let addresses = Set(view.current?.heldAddresses ?? [])
        guard !addresses.isEmpty, isFollower else { return }
        let leave = { [self] in
            raft.perform { $0.stopBorrowing() }
            waitUntilHeldElsewhere(addresses)
        }
        let didMigrate = migrateConnections(addresses, to: view.current?.raft.leader) { leader in
            guard view.current?.raft.leader == leader else { return .refused }
            leave()
            return .started
        }
        if didMigrate, view.current?.heldAddresses.isEmpty == true { return }
        drainClients(addresses)
        leave()
    }

    /// Starts the pending move of virtual addresses to another node, if there is one, on a new thread. Their client
    /// connections are migrated or drained, and the addresses are then ready to be released.
    func startPendingDeparture() {
        guard let departure = departures.start() else { return }
        guard !isMoving.exchange(true, ordering: .acquiringAndReleasing) else { return departures.finish() }
        do throws(SystemError) {
            let thread = try Posix.Thread(name: "mover", stackBytes: 256 << 10) { [self] in
                performDeparture(departure)
                endMove()
                departures.finish()
            }
            thread.detach()
        } catch {
            Log.error("vip: cannot tell clients of \(departure.addresses) to reconnect before the move: \(error)")
            departures.finish()
            isMoving.store(false, ordering: .releasing)
        }
    }

    private func performDeparture(_ departure: VirtualIPMove) {
        let didMigrate = migrateConnections(departure.addresses, to: departure.nextHolder) { _ in
            departures.isStillRequested(departure) ? .started : .refused
        } finish: {
            releaseAddresses(departure.addresses)
        }
        if didMigrate { return }
        // The next holder may have failed or stalled, which is no reason to end the connections of this node.
        if exporter != nil, departures.defersAfterFailure(of: departure) { return }
        drainClients(departure.addresses)
        releaseAddresses(departure.addresses)
    }

    private func releaseAddresses(_ addresses: Set<IPAddress>) {
        departures.record(evacuated: addresses)
        raft.perform { _ in }
        _ = wait(until: .now() + Self.handoverTimeout) { departures.haveEvacuatedAddressesLeft }
    }

    /// Keeps leadership transfers and moves of virtual addresses from starting until `releaseReservation`, as an
    /// in-place upgrade requires. Returns false if one is already in progress.
    func tryReserve() -> Bool { !isMoving.exchange(true, ordering: .acquiringAndReleasing) }

    func releaseReservation() { isMoving.store(false, ordering: .releasing) }

    private func move(to target: NodeID?) {
        let addresses = Set(view.current?.exclusiveAddresses ?? [])
        if !addresses.isEmpty {
            if migrateConnections(addresses, to: target ?? view.current?.raft.nextLeader, { transfer(to: $0) }) {
                return
            }
            drainClients(addresses)
        }
        transfer(to: target)
    }

    /// Asks Raft to transfer leadership, and waits until this node is a follower, the transfer is refused, or the wait
    /// times out.
    @discardableResult
    func transfer(to target: NodeID?) -> HandoverOutcome {
        let outcome = Lock<HandoverOutcome?>(nil)
        raft.transferLeadership(to: target) { refusal in
            if let refusal { Log.warning("members: leadership transfer refused: \(refusal)") }
            outcome.withLock { $0 = refusal == nil ? .started : .refused }
        }
        _ = wait(until: .now() + Self.handoverTimeout) { outcome.withLock { $0 } == .refused || isFollower }
        return outcome.withLock { $0 } ?? .started
    }

    private var isFollower: Bool { view.current?.raft.role != .leader }

    /// Drains the clients of the virtual `addresses` before these move to another node without their connections.
    /// Returns when all connections have closed or the timeouts have expired.
    private func drainClients(_ addresses: Set<IPAddress>) {
        let (departing, startedAt) = awaitRequests(to: addresses, migrates: false)
        guard view.current?.fence == .kernel else {
            // New connections keep arriving, so the best time for the move is one at which none is open.
            let deadline = startedAt + min(timeout, NodeConfiguration.defaultMoveTimeout)
            if waitForNoConnections(addresses, until: deadline) { return }
            return Log.warning("vip: some connections are still open; the move may close them")
        }
        forwarder?.beginMove(of: addresses)
        holdNewConnections(departing, announcedAt: startedAt)
        let isComplete = waitForNoConnections(addresses, until: .now() + Self.maxHoldTime)
        let remaining = isComplete ? 0 : SocketDiagnostics.knownFlows(to: addresses).count
        reportCutRequests(departing.interruptedCount + remaining)
    }

    /// Sets which incoming packets for the virtual `addresses` are held back during their move to another node. Returns
    /// whether the setting took effect in time.
    @discardableResult
    func setHold(_ hold: IngressBlockLevel, for addresses: Set<IPAddress>) -> Bool {
        raft.perform { $0.setHold(hold, for: addresses) }
        return wait(until: .now() + Self.holdOrderTimeout) { view.current?.ingressBlock == hold }
    }

    private func waitForNoConnections(_ addresses: Set<IPAddress>, until deadline: Instant) -> Bool {
        waitForConnectionCount(addresses, until: deadline) { $0 == 0 }
    }

    /// Waits until `condition` holds for the number of connections to `addresses` in the kernel. Returns false on
    /// timeout or error.
    func waitForConnectionCount(
        _ addresses: Set<IPAddress>, until deadline: Instant, ignoringTunnelsOf departing: DepartingConnections? = nil,
        _ condition: (Int) -> Bool
    )
        -> Bool
    {
        do throws(SystemError) {
            let diagnostics = try SocketDiagnostics()
            return try wait(until: deadline) { () throws(SystemError) in
                condition(try diagnostics.connectionCount(to: addresses, excluding: departing?.tunnelFlows ?? []))
            }
        } catch {
            Log.warning("vip: cannot list open connections: \(error)")
            return false
        }
    }

    func wait<Failure: Error>(
        until deadline: Instant, _ condition: () throws(Failure) -> Bool
    ) throws(Failure) -> Bool {
        while try !condition() {
            if Instant.now() >= deadline { return false }
            _ = poll(nil, 0, Self.pollIntervalMilliseconds)
        }
        return true
    }
}

enum HandoverOutcome {
    case started
    /// The transfer of leadership or virtual addresses to another node was refused, and nothing has changed.
    case refused
}
