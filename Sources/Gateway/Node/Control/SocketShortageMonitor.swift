import Admin
import Glibc
import Model
import Posix
import VirtualIP

/// Reports that the kernel refuses sockets or ports. That moves the addresses only if the machine has lastingly taken
/// descriptors away, because any other shortage may follow the load.
package struct SocketShortageMonitor {
    private static let subject: String = "socket shortage"
    private static let reportDuration: Nanoseconds = .seconds(10)
    /// Refusals count as lasting after this time, unless they pause for as long.
    private static let minDuration: Nanoseconds = .seconds(3)

    /// The limit of open files for which the node has planned its connections.
    private let initialLimit: Int
    private var reportedUntil: Instant = .zero
    private var refusedSockets: (first: Instant, last: Instant)?
    private var isLastingUntil: Instant = .zero

    package init(openFileLimit: Int) { initialLimit = openFileLimit }

    /// Returns the errno with which the kernel refuses a socket now. A standby has no clients that would show it.
    static func probe() -> Int32? {
        let descriptor: Int32 = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        if descriptor < 0 { return errno == EMFILE || errno == ENFILE ? errno : nil }
        close(descriptor)
        return nil
    }

    /// - Parameter code: The errno of a refusal since the last call.
    package mutating func update(
        _ report: LocalNodeReportExtension, refusal code: Int32?, openFileLimit: Int, at now: Instant
    ) {
        guard let code else {
            if now >= reportedUntil { report.record(.socketShortage, problems: [], replacing: Self.subject) }
            return
        }
        let (summary, command): (String, String) = Self.describe(code)
        if now >= reportedUntil { Log.warning("proxy: \(summary)") }
        reportedUntil = now + Self.reportDuration
        if code == ENFILE || code == EMFILE && openFileLimit < initialLimit { recordRefusedSocket(at: now) }
        // Ports are counted for each backend, so another one may serve the request.
        let problem: ClusterProblem = ClusterProblem(
            Self.subject, code == EADDRNOTAVAIL ? .warning : .degraded, summary: summary,
            effect: "new connections wait or fail", command: command, since: .now())
        report.record(
            .socketShortage, count: now < isLastingUntil ? 1 : 0, problems: [problem], replacing: Self.subject)
    }

    private mutating func recordRefusedSocket(at now: Instant) {
        let first: Instant = refusedSockets.flatMap { now - $0.last < Self.minDuration ? $0.first : nil } ?? now
        refusedSockets = (first, now)
        if now - first >= Self.minDuration { isLastingUntil = reportedUntil }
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
