import Admin
import Glibc
import Model
import Posix
import VirtualIP

/// Reports that the interface for the virtual addresses has no carrier. On a standby whose peers use another interface,
/// nothing else would show that before a failover.
struct CarrierMonitor {
    private static let subject = "carrier"
    private static let interval = Nanoseconds.milliseconds(500)

    private let interface: String
    private var nextCheck = Instant.zero

    init?(_ node: NodeConfiguration) {
        guard case .netlink(let interface, _) = node.virtualAddress else { return nil }
        self.interface = interface
    }

    mutating func update(_ report: LocalNodeReportExtension, at now: Instant) {
        guard now >= nextCheck, let hasCarrier = try? hasCarrier() else { return }
        report.update { $0.lacksCarrier = !hasCarrier }
        // Peers may hear this node as soon as the carrier returns, so that is checked at every event.
        nextCheck = hasCarrier ? now + Self.interval : now
        if hasCarrier { return report.resolveProblem(Self.subject) }
        report.recordProblem(
            Self.subject, .degraded, summary: "\(interface) is down or has no carrier",
            effect: "this node cannot hold the virtual addresses", command: "ip link show \(interface)")
    }

    private func hasCarrier() throws(SystemError) -> Bool {
        let index = if_nametoindex(interface)
        if index == 0, errno == ENODEV { return false }
        var socket = try NetlinkSocket()
        return try socket.isUp(interface: index)
    }
}
