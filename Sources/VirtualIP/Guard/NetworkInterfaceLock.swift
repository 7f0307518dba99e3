import Glibc
import Posix

/// Ensures that only one gateway manages virtual addresses on an interface, because two would remove each other's
/// addresses and nftables entries. The gateway holds the lock, not its guard process: it is passed on in an upgrade and
/// released when the gateway exits. So a guard on an unlocked interface has no gateway.
package final class NetworkInterfaceLock: Sendable {
    private let lock: AbstractSocketLock

    /// Acquires the lock, waiting up to `timeout` for a gateway that has just exited.
    package init(of interface: String, timeout: Nanoseconds = AbstractSocketLock.defaultTimeout) throws(VirtualIPError)
    {
        guard let lock = AbstractSocketLock(Self.lockName(for: interface), timeout: timeout) else {
            throw Self.conflictError(of: interface)
        }
        self.lock = lock
    }

    package init(adopting raw: Int32) { lock = AbstractSocketLock(adopting: raw) }

    /// The lock's listening socket. It is readable when other processes have connected to learn who owns the lock, and
    /// `drainOwnerQueries` is due.
    var raw: Int32 { lock.raw }

    /// Closes the connections of processes that queried the lock's owner. Call it periodically, or the listen backlog
    /// fills up.
    func drainOwnerQueries() { lock.drainOwnerQueries() }

    /// Returns the PID of the gateway that holds the lock, 0 if that gateway is in another container, or nil if there
    /// is none.
    package static func owner(of interface: String) -> pid_t? {
        AbstractSocketLock.owner(of: lockName(for: interface))?.pid
    }

    private static func conflictError(of interface: String) -> VirtualIPError {
        let owner =
            switch owner(of: interface) {
            case nil: "another gateway"
            case 0?: "a gateway in another container"
            case let pid?: "another gateway, process \(pid)"
            }
        return VirtualIPError(
            "\(owner), already manages the virtual addresses on \(interface)",
            hint:
                "run only one gateway per interface: stop one of them, or set virtualAddress.interface to "
                + "another interface")
    }

    private static func lockName(for interface: String) -> String { "gwnode-gateway-\(interface)" }
}
