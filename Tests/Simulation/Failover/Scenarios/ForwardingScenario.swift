import Posix
import Raft
import Simulation
import VirtualIP

/// Random events, one after another, while clients with quick and slow requests stay connected.
package final class ForwardingScenario {
    private enum Severity: CaseIterable {
        /// Only planned moves, which no client may notice.
        case moves
        /// Also pauses, one at a time, which end no connection with TLS.
        case pauses
        /// Faults of any kind and length, which may overlap.
        case faults
    }

    /// An isolated node has lost even a long grant after this time.
    private static let grantsEnd = SimulatedForwarder.pauseTolerance / 2 + .milliseconds(240)

    private let severity: Severity
    /// Whether reports and their replies take longer than a short grant lasts.
    private let isSlow: Bool
    private let layout: MovePlan.Layout
    private let cluster: SimulatedCluster
    private var batchFaultDuration: Nanoseconds?

    package static func run(seed: UInt64) -> ScenarioReport {
        let scenario = ForwardingScenario(seed: seed)
        return scenario.run(scenario.causeRandomEvents)
    }

    package static func runWithSilentOwners(seed: UInt64) -> ScenarioReport {
        let scenario = ForwardingScenario(seed: seed, severity: .faults)
        return scenario.run { scenario.transferPastSilentOwner(for: .seconds(1)) }
    }

    private init(seed: UInt64, severity fixed: Severity? = nil) {
        var random = RandomSource(seed: seed)
        severity = fixed ?? random.choose(Severity.allCases + [.faults])
        layout = random.choose([.oneHolder, .oneHolder, .spread, .hold])
        isSlow = severity == .moves && seed % 3 == 0
        let plan = MovePlan(layout: layout, trigger: .transfer, obstacle: .none, forwards: true)
        cluster = SimulatedCluster(plan.options, random: RandomSource(seed: mix(seed)))
        cluster.network.retransmitsAfterCuts = severity != .faults || cluster.chance(500)
    }

    private func run(_ causeEvents: () -> Void) -> ScenarioReport {
        cluster.trace("\(layout), \(severity)")
        cluster.observers.didOfferBatch = didOfferBatch
        for machine in cluster.machines { machine.start() }
        awaitQuiet()
        for _ in 0..<4 {
            for gateway in cluster.gateways where isSlow { gateway.forwarder?.messageDelay = .milliseconds(100) }
            addClients()
            cluster.run(for: cluster.draw(milliseconds(250...350)))
            causeEvents()
            awaitQuiet()
        }
        checkClients()
        return cluster.finish()
    }

    private func addClients() {
        for address in cluster.addresses {
            for kind in SimulatedClient.Kind.allCases where cluster.chance(600) {
                let isIdle = cluster.chance(300)
                let client = SimulatedClient(
                    kind, to: address, in: cluster, thinkTime: isIdle ? nil : milliseconds(1...200))
                if cluster.chance(500) { client.serviceTime = milliseconds(100...4000) }
            }
        }
    }

    /// Waits until every node runs and every address has a holder, and then for every timeout of the holders.
    private func awaitQuiet() {
        let isQuiet = cluster.run(for: .seconds(15)) { [cluster] in
            cluster.gateways.count == cluster.machines.count && cluster.leader != nil && cluster.network.cuts.isEmpty
                && cluster.gateways.allSatisfy { $0.mover.move == nil }
                && cluster.addresses.allSatisfy { cluster.holders(of: $0).count == 1 }
        }
        if !isQuiet { cluster.fail("the cluster does not settle") }
        cluster.run(for: .milliseconds(severity == .moves ? 400 : 1500))
    }

    // MARK: Events

    private func causeRandomEvents() {
        switch severity {
        case .moves: transfer()
        case .pauses: pauseOrTransfer()
        case .faults: for _ in 0...cluster.draw() % 3 { injectFault() }
        }
    }

    private func transfer() {
        for _ in 0...cluster.draw() % 3 {
            guard let leader = cluster.leader else { return }
            transfer(to: cluster.choose(cluster.machines.filter { $0 !== leader.machine }))
            cluster.run(for: cluster.draw(microseconds(0...cluster.choose([2000, 200_000]))))
        }
    }

    private func transfer(to target: SimulatedMachine) {
        cluster.leader?.propose(.transferLeadership(to: target.id))
        cluster.count("transfers")
        cluster.run(for: .seconds(1)) { [cluster] in cluster.leader?.machine === target }
    }

    private func pauseOrTransfer() {
        let duration = cluster.draw(milliseconds(50...700))
        switch cluster.draw() % 4 {
        case 0: return transfer()
        case 1: pauseDuringBatch(for: duration)
        default: pause(for: duration)
        }
        cluster.run(for: duration)
    }

    /// A slow request ends long after the move, and the pause begins while its connection migrates.
    private func pauseDuringBatch(for duration: Nanoseconds) {
        guard let leader = cluster.leader?.machine else { return }
        transfer(to: cluster.choose(cluster.machines.filter { $0 !== leader }))
        cluster.run(for: .milliseconds(400))
        var isOffered = false
        cluster.observers.didOfferBatch = { _, _ in isOffered = true }
        cluster.run(for: .seconds(4)) { isOffered }
        cluster.observers.didOfferBatch = didOfferBatch
        cluster.run(for: cluster.draw(microseconds(0...600)))
        if isOffered { cluster.count("pauses during batches") }
        pause(for: duration)
    }

    private func pause(for duration: Nanoseconds) {
        let victim = cluster.choose(cluster.machines)
        let others = cluster.machines.filter { $0 !== victim }
        switch cluster.draw() % 4 {
        case 0: disconnect(cluster.machines, for: duration, stalls: false)
        case 1: disconnect(others, for: duration, stalls: true)
        default:
            disconnect([cluster.chance(600) ? cluster.leader?.machine ?? victim : victim], for: duration, stalls: true)
        }
        cluster.count("pauses")
    }

    private func disconnect(_ machines: [SimulatedMachine], for duration: Nanoseconds, stalls: Bool) {
        for machine in machines {
            machine.trace("is disconnected for \(duration)")
            isolate(machine, for: duration)
            machine.hasUplink = false
            cluster.schedule(after: duration) { machine.hasUplink = true }
            guard stalls, let gateway = machine.gateway else { continue }
            machine.stall(gateway.threads + [gateway.addressGuard.thread], for: duration)
        }
    }

    private func isolate(_ machine: SimulatedMachine, for duration: Nanoseconds) {
        let (outgoing, incoming) = cluster.network.links(of: machine)
        let links = Set(outgoing + incoming).subtracting(cluster.network.cuts)
        cluster.network.cuts.formUnion(links)
        if !machine.hasUplink || layout == .hold { cluster.network.arpCuts.formUnion(links) }
        cluster.schedule(after: duration) { [cluster] in
            cluster.network.cuts.subtract(links)
            cluster.network.arpCuts.subtract(links)
        }
    }

    private func injectFault() {
        let owners = cluster.gateways.filter { $0.forwarder?.forwarding.status.ownedConnections != 0 }.map(\.machine)
        let victim = cluster.choose(
            owners + [cluster.leader?.machine].compactMap(\.self) + [cluster.choose(cluster.machines)])
        let duration = cluster.draw(milliseconds(20...cluster.choose([300, 1000, 3000])))
        switch cluster.draw() % 9 {
        case 0: transfer()
        case 8: transferPastSilentOwner(for: duration)
        case 1:
            batchFaultDuration = duration
            transfer()
            batchFaultDuration = nil
        case 2, 3: pause(for: duration)
        default: strike(victim, for: duration)
        }
        cluster.run(for: cluster.draw(milliseconds(0...cluster.choose([100, 1200]))))
    }

    /// The address visits both other nodes. The second misses the owner's list, or the first gives the owner up just before.
    private func transferPastSilentOwner(for duration: Nanoseconds) {
        guard let owner = cluster.leader?.machine, cluster.machines.count > 2 else { return transfer() }
        let others = cluster.machines.filter { $0 !== owner }
        let isGivenUp = cluster.chance(500)
        if !isGivenUp { cutMoveMessages(from: owner, to: others[1], for: duration) }
        transfer(to: others[0])
        cluster.run(for: cluster.draw(microseconds(0...2000)))
        if isGivenUp {
            cutMoveMessages(from: owner, to: others[0], for: duration + SimulatedForwarder.pauseTolerance)
            cluster.run(for: cluster.draw(milliseconds(930...1030)))
        }
        transfer(to: others[1])
    }

    private func strike(_ victim: SimulatedMachine, for duration: Nanoseconds) {
        guard let gateway = victim.gateway else { return }
        switch cluster.draw() % 6 {
        case 0, 1:
            if cluster.chance(500) { victim.kill() } else { victim.powerOff() }
            cluster.schedule(after: duration + .milliseconds(400)) { [self] in
                restart(victim, by: cluster.now + .seconds(5))
            }
        case 2: victim.stall([cluster.choose(gateway.threads)], for: duration)
        case 3: cutMoveMessages(from: victim, to: cluster.choose(cluster.machines), for: duration)
        default:
            victim.trace("is isolated for \(duration)")
            let isAlone = cluster.network.cuts.isEmpty
            isolate(victim, for: duration)
            if isAlone, duration > Self.grantsEnd {
                cluster.schedule(after: Self.grantsEnd) { [self] in checkStopped(victim) }
            }
        }
    }

    /// A machine that returns before another has taken over knows nothing of its former clients.
    private func restart(_ machine: SimulatedMachine, by deadline: Instant) {
        if cluster.now >= deadline || cluster.addresses.allSatisfy({ !cluster.holders(of: $0).isEmpty }) {
            return machine.start()
        }
        cluster.schedule(after: .milliseconds(100)) { [self] in restart(machine, by: deadline) }
    }

    private func cutMoveMessages(
        from sender: SimulatedMachine, to receiver: SimulatedMachine, for duration: Nanoseconds
    ) {
        let link = SimulatedNetwork.Link(from: sender.index, to: receiver.index)
        cluster.network.moveCuts.insert(link)
        cluster.schedule(after: duration) { [cluster] in cluster.network.moveCuts.remove(link) }
    }

    /// A frozen connection gets a request, and a fault may strike while its batch is on its way.
    private func didOfferBatch(_ owner: SimulatedMachine, _ holder: SimulatedMachine) {
        owner.sockets.first { $0.state == .frozen && $0.client.thinkTime != nil }?.client.sendRequest()
        guard let duration = batchFaultDuration.take() else { return }
        cluster.schedule(in: microseconds(0...600)) { [self] in
            if cluster.chance(500) { return strike(cluster.choose([owner, holder]), for: duration) }
            cutMoveMessages(from: owner, to: holder, for: duration)
            if cluster.chance(500) { cutMoveMessages(from: holder, to: owner, for: duration) }
        }
    }

    // MARK: Invariants

    private func checkStopped(_ machine: SimulatedMachine) {
        cluster.count("isolated nodes")
        guard cluster.addresses.contains(where: { machine.forwardingTable.isGranted($0, at: machine.now) }) else {
            return
        }
        cluster.fail("node \(machine.id) serves although it is cut off from the cluster")
    }

    /// Each client sends one more request, and must get a response or a reset. Then nothing is left to forward.
    private func checkClients() {
        let mustSurvive = cluster.clients.filter {
            severity == .moves
                || severity == .pauses && ($0.kind == .tls || $0.kind == .unmovable && !$0.hasMissedIdleClose)
        }
        for client in cluster.clients {
            (client.thinkTime, client.serviceTime) = (nil, microseconds(100...3000))
            client.sendRequest()
        }
        func owner() -> SimulatedGateway? {
            cluster.gateways.first { $0.forwarder?.forwarding.status.ownedConnections != 0 }
        }
        cluster.run(for: .seconds(20)) { !cluster.hasPendingClients && owner() == nil }
        cluster.checkNoClientHangs()
        if let owner = owner() { cluster.fail("node \(owner.machine.id) still has connections without their address") }
        if let client = mustSurvive.first(where: { $0.state == .reset || !$0.isOpen && $0.kind != .unmovable }) {
            cluster.fail("client \(client.number) (\(client.kind)) was \(client.state)")
        }
        if severity == .moves, !isSlow,
            let client = cluster.clients.first(where: { $0.hasRetransmitted || $0.hasRetransmittedSYN })
        {
            cluster.fail("a move made client \(client.number) retransmit")
        }
    }
}
