import Admin
import Model
import Posix
import Raft
import VirtualIP

/// Reports that this machine has no BGP connection, so that routed addresses move to a node that can announce them.
struct BGPConnectionMonitor {
    private static let subject = "BGP"

    private let name: String
    private var finder = BGPConnectionFinder()
    private var reported: ClusterProblem.Severity?

    /// Returns nil unless the node file asks for the check.
    init?(_ node: NodeConfiguration) {
        guard case .routed(let settings) = node.virtualAddress, settings.requiresBGP else { return nil }
        name = node.node.name
    }

    mutating func update(_ dataPlane: DataPlaneState, _ view: ClusterStateView, at now: Instant) {
        let wanted = BGPFamilies(of: dataPlane.configuration?.virtualAddresses ?? [])
        // A kernel without sock_diag cannot tell, which is no reason to move addresses.
        let families = wanted.isEmpty ? nil : try? finder.families(wanting: wanted, at: now)
        dataPlane.vitals.update { $0.bgpFamilies = families ?? [] }
        // One connection can carry the routes of both families, so a family is missed only if another node has it.
        let ofPeers = BGPFamilies(
            view.reachable(at: now).compactMap { view.lastReports[$0]?.vitals.bgpFamilies })
        let lost = wanted.intersection(ofPeers).subtracting(families ?? wanted)
        let isMissing = families?.isEmpty == true || !lost.isEmpty
        let severity = isMissing ? Self.severity(view, at: now) : nil
        guard severity != reported else { return }
        let wasMissing = reported != nil
        reported = severity
        guard let severity else {
            Log.info("vip: this machine has a BGP connection again")
            return dataPlane.vitals.record(.noBGPConnection, problems: [], replacing: Self.subject)
        }
        let family = families?.isEmpty == true ? "" : lost.contains(.ipv4) ? " over IPv4" : " over IPv6"
        let summary =
            "\(name) has no BGP connection\(family); check BIRD or FRR there, or set virtualAddress.requireBGP to false"
        if !wasMissing { Log.warning("vip: \(summary)") }
        let problem: ClusterProblem = ClusterProblem(
            Self.subject, severity, summary: summary,
            effect: "no router learns of the virtual addresses that \(name) holds",
            command: "ss -tn 'sport = 179 or dport = 179'", since: .now())
        dataPlane.vitals.record(.noBGPConnection, problems: [problem], replacing: Self.subject)
    }

    /// Clients cannot reach an address of this node unless a node with a BGP connection holds it too.
    private static func severity(_ view: ClusterStateView, at now: Instant) -> ClusterProblem.Severity {
        let peers = view.reachable(at: now).compactMap { view.lastReports[$0] }
        let announced = peers.filter { !$0.vitals.impairments.contains(.noBGPConnection) }.flatMap(
            \.report.heldAddresses)
        return view.heldAddresses.allSatisfy(announced.contains) ? .degraded : .outage
    }
}
