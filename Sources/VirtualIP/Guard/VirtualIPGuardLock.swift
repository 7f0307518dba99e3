import Glibc
import Posix

/// Ensures that only one guard process manages the virtual addresses of an interface at a time, because two would undo
/// each other's changes.
package struct VirtualIPGuardLock: ~Copyable {
    private let lock: AbstractSocketLock

    /// Acquires the right to be the only guard process on `interface`, waiting for the guard of a gateway that has just
    /// exited. If that guard does not exit (for example, it is stopped) and `gateway` owns the interface, the old guard
    /// serves no gateway and is killed.
    package init(
        interface: String, gateway: pid_t, timeout: Nanoseconds = AbstractSocketLock.defaultTimeout
    ) throws(VirtualIPError) {
        let key = "gwnode-guard-\(interface)"
        if let lock = AbstractSocketLock(key, timeout: timeout) {
            self.lock = lock
            return
        }
        let owner = AbstractSocketLock.owner(of: key)
        guard let owner, owner.pid > 0, NetworkInterfaceLock.owner(of: interface) == gateway,
            // The pidfd pins the process, so PID reuse cannot redirect the signal.
            let process = ProcessHandle(pid: owner.pid), owner.isGuard(of: interface),
            AbstractSocketLock.owner(of: key) == owner
        else { throw Self.conflictError(of: interface, owner) }
        Log.warning("guard: killing the previous guard, pid \(owner.pid), which lost its gateway but did not exit")
        process.signal(SIGKILL)
        guard let lock = AbstractSocketLock(key, timeout: AbstractSocketLock.defaultTimeout) else {
            throw Self.conflictError(of: interface, AbstractSocketLock.owner(of: key))
        }
        self.lock = lock
    }

    private static func conflictError(of interface: String, _ owner: AbstractSocketLockOwner?) -> VirtualIPError {
        VirtualIPError(
            "another guard, process \(owner?.pid ?? 0), manages the virtual addresses on \(interface)",
            hint: "stop its gateway first")
    }
}
