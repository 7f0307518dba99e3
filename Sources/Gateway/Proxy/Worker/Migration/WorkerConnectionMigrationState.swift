import Posix
import VirtualIP

/// A worker's state while virtual addresses move to another node, or client connections migrate to a new process.
struct WorkerConnectionMigrationState {
    /// The move or upgrade that has been announced or is in progress.
    private(set) var departure: DepartingConnections?
    /// Whether `departure` has started, so that connections are now being detached from this worker. In a move, new
    /// connections are held back from then on.
    private(set) var isDeparting = false
    /// The time at which idle connections that cannot move are closed at the latest, because others wait for that.
    private(set) var idleDeadline = Instant.distantFuture

    mutating func announce(_ departing: DepartingConnections) { self = Self(departure: departing) }

    mutating func depart(_ departing: DepartingConnections, idleUntil idleDeadline: Instant) {
        self = Self(departure: departing, isDeparting: true, idleDeadline: idleDeadline)
    }

    mutating func endDeparture() { self = Self() }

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
        guard isDeparting, let departure, departure.migrates, isMovingAway(descriptor) else { return false }
        departure.add(DetachedSocket(descriptor: descriptor, unread: []))
        return true
    }
}
