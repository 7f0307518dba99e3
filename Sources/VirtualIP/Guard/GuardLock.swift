import Glibc
import Posix

/// One guard at a time works on an interface: two would undo each other's work.
package struct GuardLock: ~Copyable {
    private let name: ExclusiveName

    /// Waits for the guard of a gateway that ended just now. One that does not end, because it is stopped, is killed, if
    /// `gateway` is the one to which the interface belongs: nobody is served by another guard then.
    package init(
        interface: String, gateway: pid_t, patience: Nanoseconds = ExclusiveName.patience
    ) throws(VirtualIPError) {
        let key = "gwnode-guard-\(interface)"
        if let name = ExclusiveName(key, patience: patience) {
            self.name = name
            return
        }
        let owner = ExclusiveName.owner(of: key)
        guard let owner, owner.pid > 0, InterfaceClaim.owner(of: interface) == gateway,
            // From here on the process is meant, whoever gets its number later.
            let process = ProcessHandle(pid: owner.pid), owner.isGuard(of: interface),
            ExclusiveName.owner(of: key) == owner
        else { throw Self.refusal(of: interface, owner) }
        Log.warning("guard: killing the previous guard, pid \(owner.pid), which lost its gateway but does not end")
        process.signal(SIGKILL)
        guard let name = ExclusiveName(key, patience: ExclusiveName.patience) else {
            throw Self.refusal(of: interface, ExclusiveName.owner(of: key))
        }
        self.name = name
    }

    private static func refusal(of interface: String, _ owner: NameOwner?) -> VirtualIPError {
        VirtualIPError(
            "another guard, process \(owner?.pid ?? 0), manages the virtual addresses on \(interface)",
            cure: "stop its gateway first")
    }
}
