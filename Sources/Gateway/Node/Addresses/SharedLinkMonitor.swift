import Admin
import Model
import Posix
import Raft
import VirtualIP

/// Reports the networks in which this node does not hear the holder, as when a switch port is in the wrong VLAN. ARP and
/// neighbour discovery pass firewalls that admit only clients. Confined to the network thread.
struct SharedLinkMonitor {
    private static let subjectPrefix: String = "link of "

    private let report: LocalNodeVitals
    /// Keyed by the first virtual address of each network.
    private var streaks: [IPAddress: ProbeStreak] = [:]

    init?(_ node: NodeConfiguration, _ report: LocalNodeVitals) {
        guard case .netlink = node.virtualAddress else { return nil }
        self.report = report
    }

    /// - Parameter raftAddresses: Raft's own traffic shows that the nodes share the link of these.
    mutating func update(_ networks: [ClientNetwork], heldElsewhere: [IPAddress], raftAddresses: [IPAddress]) {
        let previous: [IPAddress: ProbeStreak] = streaks
        streaks = [:]
        var affected: [IPAddress] = []
        var problems: [ClusterProblem] = []
        for network in networks.prefix(NodeVitals.maxProbedNetworks) {
            guard let own = network.own, !raftAddresses.contains(where: network.contains),
                let held = network.addresses.first(where: heldElsewhere.contains)
            else { continue }
            let key: IPAddress = network.addresses[0]
            let isSilent: Bool = NeighbourProbe.outcome(of: held, from: own) == .silent(held)
            streaks[key] = ProbeStreak(hasPassed: !isSilent, after: previous[key])
            guard streaks[key]?.failsSteadily == true else { continue }
            affected += network.addresses
            problems.append(problem(with: held, on: interfaceName(at: own.interface) ?? "?"))
        }
        report.record(.separateLink, addresses: affected, problems: problems, replacing: Self.subjectPrefix)
    }

    private func problem(with address: IPAddress, on interface: String) -> ClusterProblem {
        ClusterProblem(
            "\(Self.subjectPrefix)\(address)", .degraded,
            summary: "the holder of \(address) does not respond on \(interface)",
            effect: "clients reach at most one of the two nodes; compare their cables and VLANs",
            command: "ip -details link show \(interface)", since: .now())
    }
}
