import Admin
import Glibc
import Model
import Posix

/// Reports that the kernel refuses sockets or ports. This moves no address, because the load may move with it,
/// and a node without descriptors cannot keep its connections in a move.
package struct SocketShortageMonitor {
    private static let subject: String = "socket shortage"
    private static let reportDuration: Nanoseconds = .seconds(10)

    private var reportedUntil: Instant = .zero

    package init() {}

    /// - Parameter code: The errno of a refusal since the last call.
    package mutating func update(_ report: LocalNodeVitals, refusal code: Int32?, at now: Instant) {
        guard let code else {
            if now >= reportedUntil { report.resolveProblem(Self.subject) }
            return
        }
        let (summary, command): (String, String) = Self.describe(code)
        if now >= reportedUntil { Log.warning("proxy: \(summary)") }
        reportedUntil = now + Self.reportDuration
        // Ports are counted for each backend, so another one may serve the request.
        report.recordProblem(
            Self.subject, code == EADDRNOTAVAIL ? .warning : .degraded, summary: summary,
            effect: "new connections wait or fail", command: command)
    }

    private static func describe(_ code: Int32) -> (summary: String, command: String) {
        switch code {
        case EADDRNOTAVAIL:
            ("it has no free local port or no source address for a backend", "sysctl net.ipv4.ip_local_port_range")
        case EMFILE: ("it has reached its limit of open files", "systemctl show gwnode -p LimitNOFILE")
        case ENFILE: ("its machine has reached the limit of open files", "sysctl fs.file-nr")
        default: ("its kernel has no memory for sockets", "cat /proc/net/sockstat")
        }
    }
}
