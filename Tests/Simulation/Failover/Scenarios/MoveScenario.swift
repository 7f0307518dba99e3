import Posix
import Raft
import Simulation
import VirtualIP

/// One planned move under load, with one fault in a chosen phase. Afterwards the holder's machine dies, which shows
/// whether the move has left the records of the connections intact.
package final class MoveScenario {
    private let plan: MovePlan
    private let fault: (kind: MovePlan.Fault, phase: MovePhase)?
    private let cluster: SimulatedCluster
    /// The machines that the addresses leave and go to.
    private var (source, recipient): (SimulatedMachine?, SimulatedMachine?)
    private var phases: [MovePhase] = []
    private var hasMoveEnded = false
    private var hasInjectedFault = false
    private var faultEndsAt = Instant.zero
    /// If this is set, a lost lease cuts all links for this long.
    private var outage: Nanoseconds?
    /// The plain connections that send nothing until the end, and so must outlive whatever allows that.
    private var idleClients: [SimulatedClient] = []
    private var mayEndIdleClients: Bool

    /// Runs a random plan without a fault, and then again with a fault in one of the phases that it went through.
    package static func run(seed: UInt64) -> ScenarioReport { run(seed: seed, among: MovePlan.all) }

    package static func runWithForwarding(seed: UInt64) -> ScenarioReport {
        run(seed: seed, among: MovePlan.forwarding)
    }

    /// Stalls or isolates a node in the brief phases in which all packets are blocked.
    package static func runWithInterruptedExport(seed: UInt64) -> ScenarioReport {
        var random = RandomSource(seed: seed)
        let plan = random.choose(MovePlan.all.filter { $0.obstacle == .none && $0.layout != .anycast })
        let (report, phases) = run(plan, seed: seed)
        let phase: MovePhase = random.choose([.blockingAllPackets, .exporting, .offering])
        guard report.violation == nil, phases.contains(phase) else { return report }
        return run(plan, random.choose([.stall, .stall, .lostLease]), in: phase, seed: seed)
    }

    /// Cuts all links during an export, until the nodes' records of the connections have expired.
    package static func runWithLongOutage(seed: UInt64) -> ScenarioReport {
        let plan = MovePlan(layout: .oneHolder, trigger: .transfer, obstacle: .none)
        let scenario = MoveScenario(plan, (.lostLease, .exporting), seed: seed)
        scenario.outage = ConnectionRebuildRecordTable.lifetime + .seconds(1)
        return scenario.run()
    }

    private static func run(seed: UInt64, among plans: [MovePlan]) -> ScenarioReport {
        var random = RandomSource(seed: seed)
        let plan = random.choose(plans)
        let (report, phases) = run(plan, seed: seed)
        guard report.violation == nil else { return report }
        return run(plan, random.choose(MovePlan.Fault.allCases), in: random.choose(phases), seed: seed)
    }

    /// Also returns the phases that the move went through.
    package static func run(_ plan: MovePlan, seed: UInt64) -> (ScenarioReport, [MovePhase]) {
        let scenario = MoveScenario(plan, nil, seed: seed)
        return (scenario.run(), scenario.phases)
    }

    package static func run(_ plan: MovePlan, _ fault: MovePlan.Fault, in phase: MovePhase, seed: UInt64)
        -> ScenarioReport
    {
        MoveScenario(plan, (fault, phase), seed: seed).run()
    }

    private init(_ plan: MovePlan, _ fault: (MovePlan.Fault, MovePhase)?, seed: UInt64) {
        self.plan = plan
        self.fault = fault
        cluster = SimulatedCluster(plan.options, random: RandomSource(seed: mix(seed)))
        cluster.network.retransmitsAfterCuts = cluster.chance(500)
        cluster.network.dropsForwardedFrames = plan.obstacle == .blockedPath
        mayEndIdleClients = !plan.keepsIdleConnections
    }

    private func run() -> ScenarioReport {
        cluster.trace("\(plan), \(fault.map { "\($0.kind) in \($0.phase)" } ?? "no fault")")
        prepare()
        cluster.observers.didEnterPhase = didEnter
        trigger()
        if !cluster.run(for: .seconds(8), until: { fault == nil ? hasMoveEnded : hasInjectedFault }) {
            cluster.fail(hasMoveEnded ? "the move did not reach the phase of the fault" : "the move does not end")
        }
        awaitRecovery()
        if fault == nil {
            checkUndisturbedMove()
        } else {
            loseHolder()
        }
        if plan.resetsLostClients || fault == nil && plan.failsNoClient { checkClients() }
        return cluster.finish()
    }

    // MARK: The move

    private func prepare() {
        for machine in cluster.machines { machine.start() }
        // A stale node borrows nothing, which postpones the loan until the clients are there.
        cluster.run(for: .seconds(1)) { cluster.leader != nil }
        if plan.trigger == .lend {
            for machine in cluster.machines where machine !== cluster.leader?.machine { machine.isStale = true }
        }
        cluster.run(for: .milliseconds(plan.layout == .spread ? 250 : 200))
        guard let leader = cluster.leader?.machine else { return cluster.fail("nobody leads after the start") }
        let follower = cluster.choose(cluster.machines.filter { $0 !== leader })
        (source, recipient) = plan.trigger.isFromLeader ? (leader, follower) : (follower, leader)
        for address in cluster.addresses {
            for kind in SimulatedClient.Kind.allCases where kind != .unmovable || cluster.chance(300) {
                SimulatedClient(kind, to: address, in: cluster, thinkTime: milliseconds(1...60))
            }
            idleClients.append(SimulatedClient(.plain, to: address, in: cluster, thinkTime: nil))
        }
        cluster.run(for: cluster.draw(milliseconds(250...350)))
    }

    private func trigger() {
        guard let source, let recipient, let gateway = source.gateway else { return }
        switch plan.obstacle {
        case .none, .noMigration, .noGate, .blockedPath: break
        case .slowRequests:
            for address in cluster.addresses {
                let client = SimulatedClient(
                    cluster.choose([.plain, .tls]), to: address, in: cluster, thinkTime: microseconds(1...10))
                client.serviceTime = milliseconds(100...1500)
            }
            cluster.run(for: .milliseconds(1))
        case .lostOffer: cluster.network.moveCuts = [.init(from: source.index, to: recipient.index)]
        case .lostAcknowledgement:
            cluster.network.moveCuts = [.init(from: recipient.index, to: source.index)]
        case .refusedTransfer, .lostWithdrawal: gateway.mover.refusesNextTransfer = true
        case .abortedTransfer:
            recipient.diskFreeAt = cluster.now + .milliseconds(500)
        case .deadBorrower: cluster.schedule(after: cluster.options.stablePeriod - .milliseconds(20), recipient.kill)
        }
        switch plan.trigger {
        case .transfer: gateway.propose(.transferLeadership(to: recipient.id))
        case .stopLeader, .stopFollower: gateway.stopGracefully()
        case .lend:
            recipient.isStale = false
            recipient.gateway?.wake()
        case .drainBorrower: gateway.propose(.drain(source.id))
        case .withdraw: gateway.request { $0.startWithdrawal() }
        }
    }

    private func didEnter(_ move: Departure, on gateway: SimulatedGateway) {
        guard gateway.machine === source else { return }
        let phase = MovePhase(move)
        checkBlockTime(in: phase, gateway)
        guard !hasMoveEnded else { return }
        guard phase != .ended else { return hasMoveEnded = true }
        if plan.obstacle == .lostWithdrawal, phase == .handingOver, let source, let recipient {
            cluster.network.moveCuts.insert(.init(from: source.index, to: recipient.index))
        }
        let isNew = !phases.contains(phase)
        if isNew { phases.append(phase) }
        // A client arrives in every phase, and two others send a request and a FIN at the last moment.
        if let address = cluster.addresses.first(where: move.addresses.contains), isNew {
            SimulatedClient(.plain, to: address, in: cluster, thinkTime: milliseconds(0...20))
        }
        if phase == .blockingAllPackets {
            let idle = gateway.machine.sockets.filter { $0.state == .released }.map(\.client).filter {
                $0.thinkTime != nil && $0.state == .idle
            }
            idle.last?.sendRequest()
            idle.first?.close()
        }
        guard let fault, isNew, phase == fault.phase else { return }
        cluster.schedule(after: cluster.chance(500) ? .zero : cluster.draw(microseconds(0...150))) { [self] in
            inject(fault.kind)
        }
    }

    // MARK: Faults

    private func inject(_ fault: MovePlan.Fault) {
        guard let source, let recipient else { return }
        hasInjectedFault = true
        cluster.count("\(plan.layout), \(self.fault!.phase), \(fault)")
        let victim = cluster.chance(600) ? source : cluster.chance(700) ? recipient : cluster.choose(cluster.machines)
        let duration = outage ?? cluster.draw(milliseconds(20...cluster.choose([100, 700])))
        faultEndsAt = cluster.now + duration
        switch fault {
        case .crash:
            // A borrower's death is no reason for the leader to end its connections, but the simulated guard hands
            // over none that a killed borrower has received.
            let hasNothing = [.starting, .awaitingRequests, .blockingNewConnections].contains(self.fault!.phase)
            let isKilled = cluster.chance(500)
            if !(plan.trigger == .lend && victim === recipient && (hasNothing || !isKilled)) {
                mayEndIdleClients = true
            }
            if isKilled { victim.kill() } else { victim.powerOff() }
            faultEndsAt = faultEndsAt + .milliseconds(400)
        case .stall:
            mayEndIdleClients = true
            guard let gateway = victim.gateway else { return }
            let process = gateway.threads
            let machine = process + [gateway.addressGuard.thread]
            victim.stall(cluster.choose([process, machine, machine, [cluster.choose(machine)]]), for: duration)
        case .lostLease:
            mayEndIdleClients = true
            let isolated = cluster.chance(700) ? source : cluster.leader?.machine ?? victim
            let (outgoing, incoming) = cluster.network.links(of: isolated)
            isolated.trace("is isolated for \(duration + .milliseconds(40))")
            cluster.network.cuts = Set(outgoing + incoming)
            if outage != nil {
                cluster.network.cuts = Set(cluster.machines.flatMap { cluster.network.links(of: $0).outgoing })
            }
            cluster.schedule(after: duration + .milliseconds(40)) { [cluster] in cluster.network.cuts = [] }
        case .secondRequest: sendSecondRequest(to: cluster.chance(750) ? source : victim, lasting: duration)
        }
    }

    private func sendSecondRequest(to machine: SimulatedMachine, lasting duration: Nanoseconds) {
        guard let gateway = machine.gateway else { return }
        let other = cluster.choose(cluster.machines.filter { $0 !== machine })
        let request = cluster.draw() % 6
        machine.trace("gets request \(request), with node \(other.id)")
        // A transfer to a node that is stopping or dead drains the connections.
        if plan.obstacle == .deadBorrower || cluster.gateways.contains(where: \.isStopping) { mayEndIdleClients = true }
        switch request {
        case 0, 1: cluster.leader?.propose(.transferLeadership(to: other.id))
        case 2: gateway.request { $0.startTransfer(to: other.id) }
        case 3: gateway.propose(.drain(machine.id))
        case 4:
            mayEndIdleClients = true
            if !gateway.isStopping { gateway.stopGracefully() }
        default:
            guard gateway.request({ $0.reserve() }) else { return }
            gateway.consensus.run(after: duration) { gateway.request { $0.endReservation() } }
        }
    }

    private func awaitRecovery() {
        cluster.run(for: faultEndsAt - cluster.now)
        awaitEndOfMoves()
        cluster.network.moveCuts = []
        for client in cluster.clients { client.serviceTime = microseconds(100...3000) }
        for machine in cluster.machines { machine.start() }
        cluster.run(for: .milliseconds(400))
        awaitEndOfMoves()
        // A former holder learns of the next one only from the records of its connections.
        for address in cluster.addresses { SimulatedClient(.tls, to: address, in: cluster, thinkTime: nil) }
        // The connections of the last move must have been shared before the next fault.
        cluster.run(for: .milliseconds(250))
    }

    private func loseHolder() {
        guard plan.layout != .anycast, let holder = cluster.holders(of: cluster.addresses.last!).first else { return }
        let records = idleClients.filter { $0.isOpen && holder.socket(of: $0)?.state == .served }
        idleClients = mayEndIdleClients ? records : idleClients
        mayEndIdleClients = !plan.keepsIdleConnections
        holder.powerOff()
        cluster.run(for: .milliseconds(plan.layout == .hold ? 1500 : 400))
    }

    // MARK: Invariants

    /// Every move must end, with all addresses held and nothing blocked.
    private func awaitEndOfMoves() {
        let isSettled = cluster.run(for: .seconds(12)) {
            cluster.gateways.allSatisfy { gateway in
                gateway.mover.move == nil && !gateway.isStopping && gateway.ownership.withState { $0.move == nil }
                    && gateway.addressGuard.ingressBlock == .nothing
                    && (gateway.mover.expectedTransfer != gateway.core.term || gateway.core.role != .leader)
            }
                && (cluster.gateways.count < cluster.machines.count
                    || cluster.addresses.allSatisfy { !cluster.holders(of: $0).isEmpty })
        }
        if isSettled { return }
        let isIgnored = cluster.gateways.contains {
            $0.mover.expectedTransfer == $0.core.term && $0.core.role == .leader
        }
        cluster.fail(
            isIgnored ? "the leader ignores a request for a transfer" : "the cluster does not settle after the move")
    }

    /// A drain starts with a long wait, which must not keep new clients waiting.
    private func checkBlockTime(in phase: MovePhase, _ gateway: SimulatedGateway) {
        if fault == nil, phase == .awaitingRequests, gateway.addressGuard.ingressBlock != .nothing {
            cluster.fail("new clients are blocked while the move waits for requests")
        }
    }

    private func checkUndisturbedMove() {
        let harmed = cluster.clients.filter { $0.state == .reset }.map(\.number)
        if plan.failsNoClient, !harmed.isEmpty { cluster.fail("the move reset the clients \(harmed)") }
        if plan.failsNoClient,
            let client = cluster.clients.first(where: { $0.hasRetransmittedSYN || $0.state == .connecting })
        {
            cluster.fail("the move lost the SYN of client \(client.number)")
        }
        if plan.failsNoClient, let count = cluster.report.counts["counted as lost"] {
            cluster.fail("\(count) connections are counted as lost, but no client has lost anything")
        }
    }

    /// Each client sends one more request, and must get a response or a reset.
    private func checkClients() {
        // A later move must not add clients that never stop.
        hasMoveEnded = true
        for client in cluster.clients {
            client.thinkTime = nil
            client.sendRequest()
        }
        cluster.run(for: SimulatedImporter.keepaliveTimeout + .seconds(2)) { !cluster.hasPendingClients }
        cluster.checkNoClientHangs()
        if !mayEndIdleClients, let client = idleClients.first(where: { !$0.isOpen }) {
            cluster.fail("the idle client \(client.number) was \(client.state)")
        }
    }
}
