import Admin
import CLinux
import Glibc
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization
import VirtualIP

/// Warns of network settings that keep clients from a virtual address or slow a failover down: firewalls, and addresses
/// that do not fit this machine's networks. Runs on a thread of its own, because probes wait for responses.
///
/// Its own findings are warnings, since a firewall may admit clients but not the other nodes, and an address may be routed.
/// The exception is a routed address that all other nodes have stopped reaching. The thread also runs `ClientPortMonitor`,
/// `RouterMonitor`, `SharedLinkMonitor` and `NftablesSetProbe`.
final class NetworkMonitor: Sendable {
    private static let subjectPrefix = "network: "
    private static let interval = Nanoseconds.seconds(3)
    private static let firstDelay: Nanoseconds = .seconds(1)
    private static let probeTimeout = Nanoseconds.milliseconds(1500)
    private static let repeatedProbeTimeout: Nanoseconds = .milliseconds(500)
    /// The other nodes' results are also read between rounds.
    private static let verdictInterval: Nanoseconds = .milliseconds(500)
    private static let maxEndpoints = 128
    /// The number of consecutive checks that must fail, so that a move or a lost packet is not reported.
    private static let failuresToReport = 3

    private let node: NodeConfiguration
    private let view: SharedClusterStateView
    private let dataPlane: DataPlaneState
    private let workers: WorkerPool
    private let raft: RaftNode<GatewayRaftApplication>
    private let socket: ReleaseNoticeSocket
    private let stopping: WakeEvent
    /// The number of checks since each peer's last UDP probe.
    private let silentChecks = Lock<[NodeID: Int]>([:])
    private let thread = Lock<Posix.Thread?>(nil)

    /// Starts the checks. Returns nil if the provider is `loopback` or `none`.
    init?(
        _ node: NodeConfiguration, _ view: SharedClusterStateView, _ dataPlane: DataPlaneState, _ workers: WorkerPool,
        raft: RaftNode<GatewayRaftApplication>
    ) throws(StartupError) {
        if node.virtualAddress == .loopback || node.virtualAddress == .none { return nil }
        self.node = node
        self.view = view
        self.dataPlane = dataPlane
        self.workers = workers
        self.raft = raft
        do throws(SystemError) {
            socket = try ReleaseNoticeSocket()
            stopping = try WakeEvent()
            let started = try Posix.Thread(name: "network", stackBytes: 512 << 10) { [self] in run() }
            thread.withLock { $0 = started }
        } catch { throw StartupError("\(error); \(error.hint)") }
    }

    private var isRouted: Bool { if case .routed = node.virtualAddress { true } else { false } }

    func stop() {
        stopping.signal()
        thread.withLock { $0.take() }?.join()
    }

    func didReceiveProbe(from peer: NodeID) { silentChecks.withLock { $0[peer] = nil } }

    private func run() {
        var portFailures: [SocketAddress: Int] = [:]
        var routes = RouteReachability()
        var reported: Set<String> = []
        var ports: ClientPortMonitor = ClientPortMonitor(node, dataPlane, workers)
        var routers: RouterMonitor? = RouterMonitor(node, dataPlane.vitals)
        var links: SharedLinkMonitor? = SharedLinkMonitor(node, dataPlane.vitals)
        var sets: NftablesSetProbe = NftablesSetProbe()
        var nextRound: Instant = .now() + Self.firstDelay
        while wait(until: nextRound, updating: &ports) {
            nextRound = .now() + Self.interval
            guard var netlink = try? NetlinkSocket(), let present = try? netlink.addresses()
            else { continue }
            let addresses = dataPlane.configuration?.virtualAddresses ?? []
            let clientNetworks: [ClientNetwork] = ClientNetwork.all(of: addresses, among: present)
            // Probes take a while, so each step gets the latest reports.
            if let view = self.view.current {
                let heldElsewhere: [IPAddress] = view.reachable(at: .now()).flatMap {
                    view.lastReports[$0]?.report.heldAddresses ?? []
                }
                routers?.update(clientNetworks, among: present, view)
                ports.adopt(clientNetworks)
                links?.update(
                    ports.networks, heldElsewhere: heldElsewhere, raftAddresses: raft.peerAddresses.values.map(\.ip))
            }
            if let probes = self.view.current.map({ ports.probes($0, raftAddresses: raft.peerAddresses) }),
                let failures = failures(of: probes.map(\.endpoint))
            {
                ports.record(probes, failures: failures)
                confirmFailures(of: &ports)
            }
            guard let view = view.current else { continue }
            ports.report(view, at: .now())
            if node.virtualAddress.guardTarget == nil { continue }
            let hasLargeSets: Bool = view.fence == .kernel && !addresses.isEmpty && sets.hasLargeSets(at: .now())
            raft.perform { $0.hasLargeNftablesSets = hasLargeSets }
            let networks = dataPlane.configuration?.addressNetworks ?? [:]
            let placement = addresses.compactMap { address in
                VirtualIPPlacementProblem(of: address, in: networks[address], among: present, isRouted: isRouted).map {
                    (address, $0)
                }
            }
            let local = addresses.filter { address in
                ports.networks.contains { $0.addresses.contains(address) } && !placement.contains { $0.0 == address }
            }
            let problems =
                placement.map(describe) + checkNotices(view, isNeeded: !addresses.isEmpty)
                + checkPorts(of: local, view, &portFailures, &routes)
                + checkOwnRoutes(self.view.current ?? view, &routes)
            for problem in problems where !reported.contains(problem.subject) { Log.warning("vip: \(problem.summary)") }
            reported = Set(problems.map(\.subject))
            dataPlane.vitals.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
        }
    }

    /// Returns false if the node stops.
    private func wait(until deadline: Instant, updating ports: inout ClientPortMonitor) -> Bool {
        while Poll.wait(for: stopping.raw, until: min(deadline, .now() + Self.verdictInterval)).isEmpty {
            if Instant.now() >= deadline { return true }
            if let view = view.current { ports.report(view, at: .now()) }
        }
        return false
    }

    private func confirmFailures(of ports: inout ClientPortMonitor) {
        for _ in 1..<Self.failuresToReport where !ports.unconfirmed.isEmpty {
            if let view = view.current { ports.report(view, at: .now()) }
            guard let failures = failures(of: ports.unconfirmed.map(\.endpoint), within: Self.repeatedProbeTimeout)
            else { return }
            ports.recordRepetition(failures: failures)
        }
    }

    private func failures(of endpoints: [SocketAddress], within timeout: Nanoseconds = NetworkMonitor.probeTimeout)
        -> [SocketAddress: Int32]?
    {
        TCPPortProbe.failures(of: endpoints, within: timeout, interruption: stopping.raw)
    }

    private func describe(_ address: IPAddress, _ problem: VirtualIPPlacementProblem) -> ClusterProblem {
        switch problem {
        case .outsideLocalNetworks:
            return warning(
                "\(address)", "\(address) is in none of the networks of \(node.node.name)",
                effect: "clients reach it there only if a router sends it to the interface in the node file",
                command: "ip -brief address")
        case .insideLocalNetwork:
            return warning(
                "\(address)", "\(address) is routed, but lies in a network of \(node.node.name)",
                effect: "machines on that network use no route for it and miss its moves; choose an address outside it",
                command: "ip -brief address")
        case .addedExternally(let index):
            return warning(
                "\(address)", "another program has added the virtual address \(address) on \(node.node.name)",
                effect: "its packets are dropped while another node holds it",
                command:
                    "ip address delete \(address)/\(address.isIPv4 ? 32 : 128) dev \(interfaceName(at: index) ?? "?")")
        }
    }

    /// Sends each peer a datagram by the way that a guard's notice takes, and reports the peers whose own do not arrive.
    private func checkNotices(_ view: ClusterStateView, isNeeded: Bool) -> [ClusterProblem] {
        let probe = VirtualIPReleaseNotice(node: node.node.id, term: .zero, cause: .probe).encoded(key: view.noticeKey)
        for address in raft.peerAddresses.values { socket.send(probe, to: address) }
        let senders = view.reachable(at: .now()).filter { peer in
            guard isNeeded, let last = view.lastReports[peer] else { return false }
            return last.report.guardIdentity != nil
        }
        let counts = silentChecks.withLock { counts in
            counts = Dictionary(senders.map { ($0, counts[$0, default: 0] + 1) }, uniquingKeysWith: max)
            return counts
        }
        let directory = MemberDirectory(of: view, node)
        let silent = senders.filter { counts[$0, default: 0] > Self.failuresToReport }
        if silent.isEmpty { return [] }
        let names = silent.map { directory[$0]?.name ?? "node \($0)" }.joined(separator: ", ")
        return [
            warning(
                "notices", "\(node.node.name) receives no UDP from \(names); allow UDP on its Raft port as well as TCP",
                effect: "after a killed gateway, the failover takes longer and idle connections may be lost",
                command: "nft list ruleset")
        ]
    }

    /// Probes the client ports of the addresses that other nodes hold. A holder cannot do that itself, because its own
    /// packets bypass most of its firewall.
    private func checkPorts(
        of addresses: [IPAddress], _ view: ClusterStateView, _ failureCounts: inout [SocketAddress: Int],
        _ routes: inout RouteReachability
    ) -> [ClusterProblem] {
        var holders: [IPAddress: NodeID] = [:]
        for peer in view.reachable(at: .now()) {
            guard let last = view.lastReports[peer], !last.vitals.impairments.contains(.closedPort) else {
                continue
            }
            for address in last.report.heldAddresses where addresses.contains(address) { holders[address] = peer }
        }
        let listeners = dataPlane.configuration?.listeners ?? []
        let endpoints = addresses.filter { holders[$0] != nil }.flatMap { ip in
            listeners.filter { $0.isServed(on: ip) }.map { SocketAddress(ip: ip, port: $0.port) }
        }
        let failures = failures(of: Array(endpoints.prefix(Self.maxEndpoints))) ?? [:]
        if isRouted {
            let probed = Dictionary(grouping: endpoints.prefix(Self.maxEndpoints), by: \.ip)
            let failing: RouteReachability.Report = routes.record(
                addresses.compactMap { address in
                    guard let holder = holders[address], let ports = probed[address] else { return nil }
                    return (LostRoute(address, holder: holder), ports.contains { failures[$0] == nil })
                }, at: .now())
            dataPlane.vitals.update { $0.failingRoutes = failing }
        }
        failureCounts = Dictionary(uniqueKeysWithValues: failures.keys.map { ($0, failureCounts[$0, default: 0] + 1) })
        let blocked = endpoints.filter { failureCounts[$0, default: 0] >= Self.failuresToReport }
        guard let first = blocked.first, let holder = holders[first.ip], let code = failures[first] else { return [] }
        let name = MemberDirectory(of: view, node)[holder]?.name ?? "node \(holder)"
        let others = blocked.count > 1 ? " (and \(blocked.count - 1) more)" : ""
        return [
            warning(
                "client ports",
                "\(node.node.name) cannot connect to \(first) on \(name)\(others): \(SystemError.message(for: code)); "
                    + "check the firewall of \(name)" + (isRouted ? ", and that the routers accept its route" : ""),
                effect: "if it blocks clients too, they are not served", command: "nft list ruleset")
        ]
    }

    private func checkOwnRoutes(_ view: ClusterStateView, _ routes: inout RouteReachability) -> [ClusterProblem] {
        let reports = view.reachable(at: .now()).compactMap { view.lastReports[$0]?.vitals.failingRoutes }
        let lost = routes.unreachableAddresses(
            of: node.node.id, holding: view.heldAddresses, reports: reports, at: .now())
        dataPlane.vitals.update {
            $0.impairments.set(NodeImpairment(.unreachableRoute, count: lost.count, subject: node.node.name))
        }
        guard let first = lost.map(\.description).min() else { return [] }
        return [
            ClusterProblem(
                Self.subjectPrefix + "routes", .degraded,
                summary:
                    "no other node has reached \(first) on \(node.node.name); check its BGP sessions, the prefix filters and its firewall",
                effect: "clients probably cannot reach it there either, so other nodes are preferred",
                command: "birdc show protocols", since: .now())
        ]
    }

    private func warning(_ subject: String, _ summary: String, effect: String, command: String) -> ClusterProblem {
        ClusterProblem(
            Self.subjectPrefix + subject, .warning, summary: summary, effect: effect, command: command, since: .now())
    }
}
