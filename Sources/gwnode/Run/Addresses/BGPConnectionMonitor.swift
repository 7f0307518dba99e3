import Admin
import Model
import Posix
import VirtualIP

/// Reports that this machine has no BGP connection, so that routed addresses move to a node that can announce them.
struct BGPConnectionMonitor {
    private static let subject = "BGP"

    private let name: String
    private var finder = BGPConnectionFinder()
    private var isReported = false

    /// Returns nil unless the node file asks for the check.
    init?(_ node: NodeConfiguration) {
        guard case .routed(let settings) = node.virtualAddress, settings.requiresBGP else { return nil }
        name = node.node.name
    }

    mutating func update(_ dataPlane: DataPlaneState) {
        let isNeeded = dataPlane.configuration?.virtualAddresses.isEmpty == false
        // A kernel without sock_diag cannot tell, which is no reason to move addresses.
        let isMissing = isNeeded && (try? finder.hasConnection()) == false
        guard isMissing != isReported else { return }
        isReported = isMissing
        dataPlane.reportExtension.update { $0.lacksBGPConnection = isMissing }
        guard isMissing else {
            Log.info("vip: this machine has a BGP connection again")
            return dataPlane.reportExtension.resolveProblem(Self.subject)
        }
        let summary =
            "\(name) has no BGP connection; check BIRD or FRR there, or set virtualAddress.requireBGP to false"
        Log.warning("vip: \(summary)")
        dataPlane.reportExtension.recordProblem(
            Self.subject, .degraded, summary: summary,
            effect: "no router learns of the virtual addresses that \(name) holds",
            command: "ss -tn 'sport = 179 or dport = 179'")
    }
}
