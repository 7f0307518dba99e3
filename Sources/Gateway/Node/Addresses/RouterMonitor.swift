import Admin
import Model
import Posix
import Raft
import VirtualIP

/// Reports the networks in which another node reaches a router, and this one does not. Confined to the network thread.
struct RouterMonitor {
    private static let subjectPrefix: String = "router of "
    /// A machine with a full BGP table takes seconds to list its routes, so it does that less often.
    private static let pausePerListingTime: UInt64 = 100

    private let namedRouters: [IPAddress]
    private let report: LocalNodeVitals
    private var gateways: [DefaultGateway] = []
    private var nextListing: Instant = .zero
    /// Keyed by the first virtual address of each network.
    private var streaks: [IPAddress: ProbeStreak] = [:]

    init?(_ node: NodeConfiguration, _ report: LocalNodeVitals) {
        guard case .netlink(_, let probe) = node.virtualAddress else { return nil }
        namedRouters = probe
        self.report = report
    }

    mutating func update(_ networks: [ClientNetwork], among present: [InterfaceAddress], _ view: ClusterStateView) {
        let reachedByPeers: [IPAddress] = view.reachableReports(at: .now()).values.flatMap(\.networksWithRouter)
        refreshGateways()
        let previous: [IPAddress: ProbeStreak] = streaks
        streaks = [:]
        var affected: [IPAddress] = []
        var problems: [ClusterProblem] = []
        for network in networks.prefix(NodeVitals.maxProbedNetworks) {
            let key: IPAddress = network.addresses[0]
            let outcome: NeighbourProbe.Outcome = NeighbourProbe.routerOutcome(
                in: network, named: namedRouters, gateways: gateways, present: present)
            if outcome == .unknown { continue }
            let streak: ProbeStreak = ProbeStreak(hasPassed: outcome == .answered, after: previous[key])
            streaks[key] = streak
            guard streak.failsSteadily, reachedByPeers.contains(key) else { continue }
            affected += network.addresses
            problems.append(problem(in: key, outcome))
        }
        let reached: [IPAddress] = networks.map { $0.addresses[0] }.filter { streaks[$0]?.passesSteadily == true }
        report.update { $0.networksWithRouter = reached }
        report.record(.unreachableRouter, addresses: affected, problems: problems, replacing: Self.subjectPrefix)
    }

    private mutating func refreshGateways() {
        let start: Instant = .now()
        guard start >= nextListing, var netlink = try? NetlinkSocket(), let found = try? netlink.defaultGateways()
        else { return }
        gateways = found
        nextListing = start + (Instant.now() - start) * Self.pausePerListingTime
    }

    private func problem(in network: IPAddress, _ outcome: NeighbourProbe.Outcome) -> ClusterProblem {
        var (lack, command): (String, String) = ("it has no default route", "route")
        if case .silent(let router) = outcome {
            (lack, command) = ("its router \(router) does not respond", "neighbour")
        }
        let advice: String =
            outcome == .noDefaultRoute ? "; if a hook adds the route, name the router in virtualAddress.probe" : ""
        return ClusterProblem(
            "\(Self.subjectPrefix)\(network)", .degraded, summary: "\(lack), but another node reaches its router",
            effect: "if this node holds \(network), clients in other networks get no response" + advice,
            command: "ip \(network.isIPv4 ? "" : "-6 ")\(command)", since: .now())
    }
}
