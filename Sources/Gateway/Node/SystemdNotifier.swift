import CLinux
import Glibc
import Posix

/// Reports the service's state to systemd (sd_notify(3)). Does nothing if NOTIFY_SOCKET is not set.
package struct SystemdNotifier: Sendable {
    private let socketPath: String?
    /// The interval at which `pingWatchdog` must be called, or nil if systemd's watchdog is disabled.
    package let watchdogInterval: Nanoseconds?

    package init() {
        socketPath = getenv("NOTIFY_SOCKET").map { String(cString: $0) }
        let microseconds = getenv("WATCHDOG_USEC").flatMap { UInt64(String(cString: $0)) }
        watchdogInterval = microseconds.map { .microseconds(min($0, 3_600_000_000) / 2) }
    }

    package func notifyReady() { send("READY=1\nSTATUS=serving") }
    /// The wait has no limit, so systemd must neither time out nor hold up the boot.
    func notifyWaiting(_ reason: String) { send("READY=1\nSTATUS=\(reason)") }
    /// Also turns the watchdog off. systemd does so when a stop begins, but a later ping turns it on again.
    package func notifyStopping() { send("STOPPING=1\nWATCHDOG_USEC=0") }
    /// Tells systemd that `pid` is now the main process of the service.
    func notifyMainProcess(_ pid: pid_t) { send("MAINPID=\(pid)\nSTATUS=serving") }
    package func pingWatchdog() { send("WATCHDOG=1") }

    private func send(_ message: String) {
        guard let socketPath, socketPath.utf8.count < 108, socketPath.first == "/" || socketPath.first == "@" else {
            return
        }
        let type = Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = socket(AF_UNIX, type, 0)
        guard raw >= 0 else { return }
        let descriptor = FileDescriptor(owning: raw)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        // A leading @ stands for the zero byte that starts an abstract socket address.
        let name = socketPath.utf8.enumerated().map { $0 == 0 && $1 == UInt8(ascii: "@") ? 0 : $1 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        let bytes = Array(message.utf8)
        withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                _ = sendto(descriptor.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL), $0, length)
            }
        }
    }
}
