import Posix
import VirtualIPConnections

/// A worker's state while virtual addresses move to another node, or client connections migrate to a new process.
struct WorkerConnectionMigrationState {
    /// The move or upgrade that has been announced or is in progress.
    private(set) var departure: DepartingConnections?
    /// Whether `departure` has started, so that connections are now being detached from this worker. In a move, new
    /// connections are held back from then on.
    private(set) var isDeparting = false
    /// The time at which idle connections that cannot move are closed at the latest, because others wait for that.
    private(set) var idleDeadline = Instant.distantFuture

    /// The drain of connections whose address has already left. It is the `departure` while there is no other.
    private(set) var background: DepartingConnections?

    /// Whether clients wait for this worker to release its connections.
    var isBlockingClients: Bool { isDeparting && departure?.isBackground == false }

    mutating func announce(_ departing: DepartingConnections) {
        self = Self(departure: departing, background: background)
    }

    mutating func depart(_ departing: DepartingConnections, idleUntil idleDeadline: Instant) {
        self = Self(departure: departing, isDeparting: true, idleDeadline: idleDeadline, background: background)
    }

    mutating func endDeparture() { self = Self(background: background) }

    /// Returns whether the new drain starts now.
    mutating func setBackground(_ departing: DepartingConnections?) -> Bool {
        background = departing
        return departure?.isBackground != false
    }

    /// Returns the departure that a detached socket belongs to. The one that it was detached for may have ended since.
    func departure(taking descriptor: Int32, hasKeys: Bool) -> DepartingConnections? {
        guard let departure, isDeparting, departure.migrates, !hasKeys || departure.migratesTLS else { return nil }
        return departure.isUpgrade || isMovingAway(descriptor) ? departure : nil
    }

    /// Whether the socket may be detached now. Each call that returns true takes up room in a batch.
    func admits(_ descriptor: Int32) -> Bool {
        guard isDeparting, let departure, departure.isUpgrade || isMovingAway(descriptor) else { return false }
        return departure.reserveRoom()
    }

    /// Whether the connection follows its address or the new process, if it is among those that depart.
    func migrates(_ client: ClientConnection) -> Bool {
        guard let departure, departure.migrates else { return false }
        return client.isMigratable || client.isMigratableWithKeys && departure.migratesTLS
    }

    /// Whether the socket's virtual address is moving to another node.
    func isMovingAway(_ descriptor: Int32) -> Bool {
        guard let departure, !departure.isUpgrade, let local = Socket.localAddress(of: descriptor) else { return false }
        return departure.addresses.contains(local.ip)
    }

    /// Hands a newly accepted socket straight to the connection migration in progress if its virtual address is moving.
    /// Returns false if the connection stays here.
    func divertToDeparture(_ descriptor: Int32) -> Bool {
        guard isBlockingClients, let departure, departure.migrates, isMovingAway(descriptor) else { return false }
        departure.add(DetachedSocket(descriptor: descriptor, unread: []))
        return true
    }
}
