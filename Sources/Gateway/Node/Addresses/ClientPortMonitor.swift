import Admin
import Glibc
import Model
import Posix
import Proxy
import Raft
import VirtualIP

/// Probes the client ports on the other nodes' own addresses, and reports those of this node that their probes show to be
/// blocked. A node cannot probe itself, because its own packets bypass most of its firewall. Confined to the network thread.
struct ClientPortMonitor {
    struct Probe {
        fileprivate let node: NodeID
        fileprivate let target: ClientPortProbes.Target
        let endpoint: SocketAddress

        fileprivate func produced(_ result: ClientPortProbes.Result) -> Bool {
            result.node == node && result.service == target.service
        }

        fileprivate func hasPassed(_ failures: [SocketAddress: Int32]) -> Bool {
            failures[endpoint].map { $0 == ECONNREFUSED && !target.isListening } ?? true
        }
    }

    private static let subject: String = "blocked ports"
    /// The time for which a client's new connection outweighs the probes.
    private static let clientEvidenceLifetime: Nanoseconds = .seconds(30)

    private let node: NodeConfiguration
    private let dataPlane: DataPlaneState
    private let workers: WorkerPool
    /// The networks to which this node is connected.
    private(set) var networks: [ClientNetwork] = []
    private var own: ClientPortProbes = ClientPortProbes()
    /// The probes that have just begun to time out, and are to be repeated at once.
    private(set) var unconfirmed: [Probe] = []
    private var blocked: [SocketAddress] = []
    private var recentlyOpen: RecentlyOpenPorts = RecentlyOpenPorts()
    private var clientEvidenceEnd: Instant = .zero

    init(_ node: NodeConfiguration, _ dataPlane: DataPlaneState, _ workers: WorkerPool) {
        (self.node, self.dataPlane, self.workers) = (node, dataPlane, workers)
        own.rounds = 0
        dataPlane.vitals.update { $0.portProbes.rounds = 0 }
    }

    /// A node takes no part in a network from which it is cut off, because its failed probes would blame the others.
    mutating func adopt(_ networks: [ClientNetwork]) {
        let impairments: NodeImpairments = dataPlane.vitals.current.impairments
        let cutOff: [NodeImpairment] = [NodeCondition.noCarrier, .unusableInterface, .unreachableRouter].compactMap {
            impairments[$0]
        }
        // On a link, the Raft address may be on another interface than the clients.
        let needsOwnAddress: Bool = if case .netlink = node.virtualAddress { true } else { false }
        self.networks = networks.filter { network in
            (network.own != nil || !needsOwnAddress) && !cutOff.contains { $0.affects(network.addresses[0]) }
        }
        own.targets = Array(self.networks.flatMap(targets).prefix(ClientPortProbes.maxTargets))
        own.coversAllListeners = own.targets.count == networks.flatMap(targets).count
    }

    func probes(_ view: ClusterStateView, raftAddresses: [NodeID: SocketAddress]) -> [Probe] {
        let all: [Probe] = view.reachableReports(at: .now()).sorted { $0.key < $1.key }.flatMap { peer, report in
            report.portProbes.targets.compactMap { target -> Probe? in
                guard let ip = target.ownAddress ?? raftAddresses[peer]?.ip, !ip.isLoopback,
                    ip.isIPv4 == target.service.ip.isIPv4, own.targets.contains(where: { $0.service == target.service })
                else { return nil }
                return Probe(node: peer, target: target, endpoint: SocketAddress(ip: ip, port: target.service.port))
            }
        }
        return Array(all.prefix(ClientPortProbes.maxResults))
    }

    mutating func record(_ probes: [Probe], failures: [SocketAddress: Int32]) {
        let previous: [ClientPortProbes.Result] = own.results
        own.rounds = min(own.rounds + 1, ClientPortProbes.startupRounds)
        own.results = probes.map { probe in
            let before: ProbeStreak? = previous.first(where: probe.produced)?.streak
            return .init(
                node: probe.node, service: probe.target.service,
                streak: ProbeStreak(hasPassed: probe.hasPassed(failures), after: before))
        }
        findUnconfirmed(among: probes, failures)
    }

    /// Records the outcome of repeating the `unconfirmed` probes.
    mutating func recordRepetition(failures: [SocketAddress: Int32]) {
        for probe in unconfirmed {
            guard let index = own.results.firstIndex(where: probe.produced) else { continue }
            own.results[index].streak = ProbeStreak(
                hasPassed: probe.hasPassed(failures), after: own.results[index].streak)
        }
        findUnconfirmed(among: unconfirmed, failures)
    }

    /// Refusals wait for the next round, because a node that stops or starts refuses for a moment.
    private mutating func findUnconfirmed(among probes: [Probe], _ failures: [SocketAddress: Int32]) {
        unconfirmed = probes.filter { probe in
            failures[probe.endpoint] == ETIMEDOUT
                && own.results.first(where: probe.produced)?.streak.failsSteadily == false
        }
    }

    mutating func report(_ view: ClusterStateView, at now: Instant) {
        let peers: [ClientPortProbes] = view.reachableReports(at: now).values.map(\.portProbes)
        let results: [ClientPortProbes.Result] =
            own.results + recentlyOpen.update(with: own.results, at: now) + peers.flatMap(\.results)
        let services: [SocketAddress] = own.targets.map(\.service)
        let suspected: [SocketAddress] = services.filter {
            blocked.contains($0) || results.isReachedOnlyElsewhere($0, than: node.node.id)
        }
        .flatMap { service in
            addresses(of: service).filter(view.heldAddresses.contains).map {
                SocketAddress(ip: $0, port: service.port)
            }
        }
        // A holder that clients reach although probes do not is only overloaded, or admits nobody else.
        if !workers.watchArrivals(at: suspected).isEmpty { clientEvidenceEnd = now + Self.clientEvidenceLifetime }
        let hasClients: Bool = now < clientEvidenceEnd
        // A prober that restarts has no results for a while, which does not mean that a port has opened.
        let awaitsProbers: Bool = peers.allSatisfy(\.targets.isEmpty) || peers.contains(where: \.isStarting)
        blocked = services.filter { [blocked] service in
            switch results.verdict(on: service, of: node.node.id) {
            case .open: false
            case .blocked: !hasClients
            case .unknown: awaitsProbers && blocked.contains(service) && !hasClients
            }
        }
        let affected: Set<IPAddress> = Set(blocked.flatMap { addresses(of: $0) })
        dataPlane.vitals.update { $0.portProbes = own }
        dataPlane.vitals.record(
            .blockedPort, count: blocked.count, addresses: networks.flatMap(\.addresses).filter(affected.contains),
            problems: blocked.isEmpty ? [] : [problem(blocked)], replacing: Self.subject)
    }

    private func targets(in network: ClientNetwork) -> [ClientPortProbes.Target] {
        let hasClosedPorts: Bool = dataPlane.vitals.current.impairments.contains(.closedPort)
        return (dataPlane.configuration?.listeners ?? []).compactMap { listener in
            guard let address = network.addresses.first(where: listener.isServed) else { return nil }
            let isListening: Bool =
                node.listen[listener.name].map { $0.port == listener.port && $0.ip == network.own?.address }
                ?? listener.addresses.isEmpty
            return .init(
                service: SocketAddress(ip: address, port: listener.port), ownAddress: network.own?.address,
                isListening: isListening && !hasClosedPorts)
        }
    }

    private func addresses(of service: SocketAddress) -> [IPAddress] {
        let listener: Listener? = dataPlane.configuration?.listeners.first {
            $0.port == service.port && $0.isServed(on: service.ip)
        }
        let network: ClientNetwork? = networks.first { $0.addresses.contains(service.ip) }
        return (network?.addresses ?? []).filter { listener?.isServed(on: $0) == true }
    }

    private func problem(_ blocked: [SocketAddress]) -> ClusterProblem {
        let ports: String = Set(blocked.map(\.port)).sorted().map { "\($0)" }.joined(separator: ", ")
        let place: String =
            own.targets.first { $0.service == blocked[0] }?.ownAddress.map { "\($0)" } ?? "its own address"
        return ClusterProblem(
            Self.subject, .degraded,
            summary: "probes cannot connect to port \(ports) of \(place), but can on another node",
            effect:
                "clients probably cannot connect to this node either; open the port in its firewall, for the other nodes too",
            command: "nft list ruleset", since: .now())
    }
}
