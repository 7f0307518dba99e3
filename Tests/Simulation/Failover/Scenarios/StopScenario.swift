import Posix
import Raft
import Simulation
import VirtualIP

/// Nodes stop under load: alone, during a lapse or an election, together, or one after another.
package final class StopScenario {
    package enum Script: CaseIterable, Sendable {
        case alone
        /// The leader stops while all links fail for a little longer than its lease.
        case lapse
        /// The leader and another of five voters stop at almost the same time.
        case together
        /// The leader of five voters changes while it or another node stops.
        case transfer
        /// The first offer of connections is lost, and a request outlasts the wait.
        case lostOffer
        /// Each node restarts in turn, after a pause that would suffice if no stop had to wait for requests.
        case rolling
    }

    /// Requests of this length finish within every wait of a stop.
    private static let requestTimes = milliseconds(1...300)

    private let script: Script
    private let cluster: SimulatedCluster
    /// How long the stopping node has waited for requests in all, and since when it does so now.
    private var requestWait: (total: Nanoseconds, since: Instant?) = (.zero, nil)
    /// For each borrower that awaits its requests, the leader to which it means to offer the connections.
    private var awaitedLeaders: [NodeID: NodeID] = [:]
    private var latestLeader: (node: NodeID, since: Instant)?
    private var hasHandedOver = false
    /// The nodes that held no address when they decided to leave. They can still win an election that is under way.
    private var leftEmpty: Set<NodeID> = []
    /// Whether another node was elected during the lapse.
    private var isFailover = false

    package static func run(seed: UInt64) -> ScenarioReport {
        run(Script.allCases[Int(seed % UInt64(Script.allCases.count))], seed: seed)
    }

    package static func run(_ script: Script, seed: UInt64) -> ScenarioReport { StopScenario(script, seed: seed).run() }

    private init(_ script: Script, seed: UInt64) {
        var random = RandomSource(seed: mix(seed))
        let isSpread = script != .lostOffer && script != .lapse && random.choose([false, true])
        let voters = script == .together || script == .transfer ? 5 : 3
        self.script = script
        cluster = SimulatedCluster(
            SimulatedCluster.Options(
                voters: voters, addresses: isSpread ? voters : 1, isSpread: isSpread,
                forwardsConnections: script != .lostOffer && random.choose([true, true, false])), random: random)
        cluster.network.retransmitsAfterCuts = true
    }

    private func run() -> ScenarioReport {
        cluster.trace("\(script), \(cluster.options)")
        cluster.count("\(script)")
        for machine in cluster.machines { machine.start() }
        cluster.expect("the start") { cluster.leader != nil && cluster.areAllAddressesHeld }
        cluster.run(for: .milliseconds(cluster.options.isSpread ? 900 : 200))
        addClients()
        cluster.run(for: cluster.draw(milliseconds(250...350)))
        (cluster.observers.willPerform, cluster.observers.willShutDown) = (willPerform, willShutDown)
        cluster.observers.didClaim = didClaim
        cluster.observers.didEnterPhase = { [self] move, gateway in
            if case .stop = move.goal, move.hasEnded, gateway.held.isEmpty { leftEmpty.insert(gateway.machine.id) }
        }
        if let leader = cluster.leader { causeStops(leader) } else { cluster.fail("nobody leads after the start") }
        cluster.expect("the end of all stops", within: .seconds(12)) { !cluster.gateways.contains(where: \.isStopping) }
        // A handover to the node that has left times out after a second, and its rollback takes another 0.2 s.
        cluster.expect("a holder for every address", within: .milliseconds(1500)) { cluster.areAllAddressesHeld }
        checkClients()
        return cluster.finish()
    }

    private func addClients() {
        for address in cluster.addresses {
            SimulatedClient(.tls, to: address, in: cluster, thinkTime: nil)
            for kind in SimulatedClient.Kind.allCases where cluster.chance(800) {
                SimulatedClient(kind, to: address, in: cluster, thinkTime: milliseconds(1...100)).serviceTime =
                    Self.requestTimes
            }
        }
    }

    // MARK: Scripts

    private func causeStops(_ leader: SimulatedGateway) {
        let followers = cluster.gateways.filter { $0 !== leader }
        let follower = cluster.choose(followers)
        switch script {
        case .alone: cluster.choose([leader, follower]).stopGracefully()
        case .lapse:
            cluster.network.cuts = Set(cluster.machines.flatMap { cluster.network.links(of: $0).outgoing })
            cluster.schedule(in: milliseconds(38...55)) { [cluster] in cluster.network.cuts = [] }
            cluster.run(for: cluster.draw(milliseconds(0...25)))
            leader.stopGracefully()
        case .together:
            let isLeaderFirst = cluster.chance(500)
            (isLeaderFirst ? leader : follower).stopGracefully()
            waitBriefly()
            (isLeaderFirst ? follower : leader).stopGracefully()
        case .transfer:
            leader.propose(.transferLeadership(to: follower.machine.id))
            waitBriefly()
            cluster.choose([leader, follower, cluster.choose(followers)]).stopGracefully()
        case .lostOffer:
            let client = SimulatedClient(.tls, to: cluster.addresses[0], in: cluster, thinkTime: microseconds(1...10))
            client.serviceTime = milliseconds(5000...5000)
            cluster.run(for: .milliseconds(1))
            cluster.network.moveCuts = Set(cluster.network.links(of: leader.machine).outgoing)
            leader.stopGracefully()
        case .rolling: restartInTurn()
        }
    }

    /// Peers report whole seconds, so the pause has a second to spare.
    private func restartInTurn() {
        let downtime = cluster.draw(milliseconds(100...1500))
        let pause = downtime + .milliseconds(1500)
        cluster.observers.didHandleEvent = { [cluster] in
            if cluster.gateways.count < 2 { cluster.fail("two of three voters are down") }
        }
        let first = cluster.choose(cluster.machines)
        for machine in [first, cluster.choose(cluster.machines.filter { $0 !== first })] {
            machine.gateway?.ownRequestsEndAt =
                cluster.now + cluster.choose([.zero, cluster.draw(milliseconds(0...4000))])
            machine.gateway?.stopGracefully()
            restart(machine, after: downtime)
            cluster.run(for: pause)
        }
        cluster.expect("all restarts") { cluster.gateways.count { !$0.isStopping } == cluster.machines.count }
    }

    private func restart(_ machine: SimulatedMachine, after downtime: Nanoseconds) {
        guard machine.gateway != nil else { return cluster.schedule(after: downtime, machine.start) }
        cluster.schedule(after: .milliseconds(10)) { [self] in restart(machine, after: downtime) }
    }

    private func waitBriefly() {
        cluster.run(for: cluster.draw(microseconds(0...cluster.choose([3000, 20_000, 300_000]))))
    }

    // MARK: Invariants

    private func willPerform(_ action: PlannedMove.Action, on gateway: SimulatedGateway) {
        let node = gateway.machine.id
        switch action {
        case .announce(let recipient):
            awaitedLeaders[node] = recipient == gateway.core.status.leader ? recipient : nil
            requestWait.since = requestWait.since ?? cluster.now
            if cluster.options.forwardsConnections, script == .alone || script == .lapse && !isFailover {
                cluster.fail("node \(node) falls back although its connections could stay")
            }
        case .transferLeadership: hasHandedOver = true
        case .releaseConnections:
            if let awaited = awaitedLeaders[node], let (leader, since) = latestLeader, leader != awaited,
                cluster.now - since > .milliseconds(20)
            {
                cluster.fail("node \(node) prepares an offer for a former leader")
            }
        case .blockIngress(.newConnections, _) where script == .lostOffer:
            if let since = requestWait.since.take() { requestWait.total = requestWait.total + (cluster.now - since) }
            // The node's clock may be slow.
            if requestWait.total > gateway.mover.settings.drainTimeout + .milliseconds(20) {
                cluster.fail("node \(node) waits for requests a second time")
            }
        case .reportWaitForVoter: cluster.count("waits for a voter")
        case .exported(.withdrawOffer): cluster.network.moveCuts = []
        default: break
        }
    }

    private func didClaim(_ machine: SimulatedMachine) {
        guard let gateway = machine.gateway, gateway.core.role == .leader else { return }
        if latestLeader?.node != machine.id { latestLeader = (machine.id, cluster.now) }
        if script == .lapse, !hasHandedOver, !gateway.isStopping { isFailover = true }
    }

    private func willShutDown(_ gateway: SimulatedGateway) {
        cluster.count("stops")
        if !gateway.held.isEmpty, !leftEmpty.contains(gateway.machine.id) {
            cluster.fail("node \(gateway.machine.id) exits while it holds an address")
        }
    }

    /// Whether the client's connection must outlive all stops. If a stop overlaps with another move, a reset is right.
    private func mustSurvive(_ client: SimulatedClient) -> Bool {
        guard client.kind != .unmovable, client.serviceTime.upperBound <= Self.requestTimes.upperBound else {
            return false
        }
        return switch script {
        case .alone, .lostOffer, .rolling: true
        case .lapse: !isFailover || client.kind == .tls && cluster.options.forwardsConnections
        case .together, .transfer: false
        }
    }

    private func checkClients() {
        for client in cluster.clients {
            client.thinkTime = nil
            client.sendRequest()
        }
        cluster.run(for: .seconds(6)) { !cluster.hasPendingClients }
        cluster.checkNoClientHangs()
        if script == .lapse, !isFailover { cluster.count("stops that outlast a lapse") }
        if let client = cluster.clients.first(where: { mustSurvive($0) && !$0.isOpen }) {
            cluster.fail("client \(client.number) (\(client.kind)) was \(client.state)")
        }
    }
}
