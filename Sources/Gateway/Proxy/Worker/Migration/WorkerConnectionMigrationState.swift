import Posix
import VirtualIP

/// A worker's state while virtual addresses move to another node, or client connections migrate to another node or
/// process.
struct WorkerConnectionMigrationState {
    /// The virtual addresses that are about to move to another node, so that their clients must reconnect.
    private var retiringAddresses: Set<IPAddress> = []
    /// Whether virtual addresses are about to move to another node, but new connections to them still reach this node.
    private(set) var acceptsLateArrivals = false
    /// The migration of client connections to another node or process, if one is in progress.
    private(set) var departure: DepartingConnections?
    /// Whether the announced migration of client connections (`departure`) has started, so that connections are now
    /// being detached from this worker.
    private(set) var isDeparting = false

    mutating func retire(_ addresses: Set<IPAddress>, closesIdle: Bool) {
        retiringAddresses = addresses
        acceptsLateArrivals = !addresses.isEmpty && !closesIdle
    }

    mutating func announce(_ departing: DepartingConnections) { (departure, isDeparting) = (departing, false) }

    mutating func depart(_ departing: DepartingConnections) { (departure, isDeparting) = (departing, true) }

    mutating func endDeparture() { (departure, isDeparting) = (nil, false) }

    /// Whether a new connection arrived on a virtual address that is moving to another node, and cannot migrate with
    /// it.
    func isLateArrival(_ descriptor: Int32) -> Bool {
        guard !retiringAddresses.isEmpty || isDeparting, let local = Socket.localAddress(of: descriptor)?.ip else {
            return false
        }
        return retiringAddresses.contains(local) || (isDeparting && departure?.addresses.contains(local) == true)
    }

    /// Hands a newly accepted socket straight to the connection migration in progress if its virtual address is moving.
    /// Returns false if the connection stays here.
    func divertToDeparture(_ descriptor: Int32) -> Bool {
        guard isDeparting, let departure, let local = Socket.localAddress(of: descriptor)?.ip,
            departure.addresses.contains(local)
        else { return false }
        departure.add(DetachedSocket(descriptor: descriptor, unread: []))
        return true
    }
}
