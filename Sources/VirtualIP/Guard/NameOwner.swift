import CLinux
import Glibc
import Posix

/// The process that has an `ExclusiveName`. Anybody on the machine can take a name, so who has one is believed only if it
/// may do what the name stands for.
package struct NameOwner: Equatable {
    /// 0 for a process of another container.
    let pid: pid_t
    private let user: uid_t

    /// Of the socket at the other end; nil when the kernel does not tell.
    init?(ofPeer socket: Int32) {
        pid = clinux_peer_pid(socket)
        user = clinux_peer_uid(socket)
        if pid < 0 { return nil }
    }

    /// Whether it may change the addresses of this network: root and this user may, and who has the right to.
    var mayKeepAddresses: Bool {
        if user == 0 || user == geteuid() { return true }
        guard pid > 0, let status = Self.read(pid, "status") else { return false }
        // Whoever makes a user namespace has all rights in there, and none here.
        guard let users = Self.read(pid, "uid_map"), users == Self.read(getpid(), "uid_map") else { return false }
        return Self.mayAdministerNetworks(status: status)
    }

    /// By the text of /proc/PID/status.
    package static func mayAdministerNetworks(status: String) -> Bool {
        let line = status.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
        guard let rights = line?.split(whereSeparator: \.isWhitespace).last.flatMap({ UInt64($0, radix: 16) }) else {
            return false
        }
        let networkAdministration: UInt64 = 1 << 12
        return rights & networkAdministration != 0
    }

    /// Whether it was started as the guard of `interface`.
    func isGuard(of interface: String) -> Bool {
        Self.read(pid, "cmdline")?.hasSuffix("\0\(GuardProcess.command)\0\(interface)\0") == true
    }

    private static func read(_ pid: pid_t, _ file: String) -> String? {
        guard let bytes = try? readFile("/proc/\(pid)/\(file)", limit: 1 << 20) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }
}
