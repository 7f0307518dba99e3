import CLinux
import Glibc
import Posix

/// The process that holds an `AbstractSocketLock`. Any local user can bind the name, so an owner is trusted only if it
/// has the privileges to manage addresses.
package struct AbstractSocketLockOwner: Equatable {
    /// The owner's PID, or 0 if the owner is in another PID namespace.
    let pid: pid_t
    private let uid: uid_t

    /// Reads the credentials of a Unix socket's peer. Returns nil if the kernel does not provide them.
    init?(ofPeer socket: Int32) {
        pid = clinux_peer_pid(socket)
        uid = clinux_peer_uid(socket)
        if pid < 0 { return nil }
    }

    /// Whether the process may change addresses in this network namespace: it runs as root, runs as this user, or has
    /// CAP_NET_ADMIN.
    var mayManageAddresses: Bool {
        if uid == 0 || uid == geteuid() { return true }
        guard pid > 0, let status = Self.readProcFile(pid, "status") else { return false }
        // Compare the UID maps, because a process in a user namespace of its own has all capabilities there, but none
        // in this one.
        guard let uidMap = Self.readProcFile(pid, "uid_map"), uidMap == Self.readProcFile(getpid(), "uid_map") else {
            return false
        }
        return Self.hasNetAdminCapability(status: status)
    }

    /// Returns whether the contents of /proc/PID/status list CAP_NET_ADMIN as an effective capability.
    package static func hasNetAdminCapability(status: String) -> Bool {
        let line = status.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
        guard let capabilities = line?.split(whereSeparator: \.isWhitespace).last.flatMap({ UInt64($0, radix: 16) })
        else {
            return false
        }
        let capNetAdmin: UInt64 = 1 << 12
        return capabilities & capNetAdmin != 0
    }

    /// Returns whether the process's command line shows that it was started as the guard of `interface`.
    func isGuard(of interface: String) -> Bool {
        Self.readProcFile(pid, "cmdline")?.contains("\0\(VirtualIPGuardMain.subcommand)\0\(interface)\0") == true
    }

    private static func readProcFile(_ pid: pid_t, _ file: String) -> String? {
        guard let bytes = try? readFile("/proc/\(pid)/\(file)", limit: 1 << 20) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }
}
