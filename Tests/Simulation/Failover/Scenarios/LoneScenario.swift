import Posix
import Raft
import Simulation
import VirtualIP

/// Random faults against the rules for holding an address without a quorum, with separate networks for Raft and ARP.
package final class LoneScenario {
    private typealias Link = SimulatedNetwork.Link

    private static let faultCount = 5

    private let cluster: SimulatedCluster
    private var stalled: [SimulatedThread] = []
    private var lastFault = Instant.zero
    /// The machine that must answer for the address at all times, if any.
    private var requiredHolder: SimulatedMachine?
    /// The time since which each machine has answered for the address without a break.
    private var answersSince: [Instant?]
    private var overlaps: [Link: Instant] = [:]
    private var lastAnswered = Instant.zero
    /// A node that has lost its uplink keeps probing, and so delays the others, until its router has timed out.
    private var routerTimesOutAt = Instant.zero
    private var promisesEnd = Instant.zero
    /// The last time at which the address did not have exactly one holder.
    private var lastUnsettled = Instant.zero

    private var address: IPAddress { cluster.addresses[0] }
    private var network: SimulatedNetwork { cluster.network }

    package static func run(seed: UInt64) -> ScenarioReport {
        let scenario = LoneScenario(seed: seed)
        return scenario.run(scenario.causeRandomFaults)
    }

    package static func runWithUnpluggedStandby(seed: UInt64) -> ScenarioReport {
        let scenario = LoneScenario(seed: seed)
        return scenario.run(scenario.unplugStandby)
    }

    private init(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let options = SimulatedCluster.Options(
            voters: random.choose([2, 2, 3, 3, 5]), holdsWithoutQuorum: seed % 5 != 0, clockDrift: 0,
            diskDelay: microseconds(10...100), detectsCuts: true)
        cluster = SimulatedCluster(options, random: random)
        answersSince = Array(repeating: nil, count: options.voters)
    }

    private func run(_ causeFaults: () -> Void) -> ScenarioReport {
        cluster.observers.didHandleEvent = checkInvariants
        cluster.observers.didClaim = checkClaim
        cluster.observers.willSend = checkMessage
        for machine in cluster.machines { machine.start() }
        tick()
        cluster.run(for: .milliseconds(500))
        causeFaults()
        return cluster.finish()
    }

    private func causeRandomFaults() {
        if cluster.options.holdsWithoutQuorum, cluster.machines.count == 2 { loseAndRegainStandby() }
        isolateHolderAndReconnect()
        for _ in 0..<Self.faultCount {
            if cluster.chance(333) { repair() }
            for _ in 0...cluster.draw() % UInt64(cluster.machines.count) { injectFault() }
            runAfterFault(for: .milliseconds(cluster.choose([30, 300, 3000, 3000])))
        }
    }

    /// Lets the invariants be checked while all processes are stalled.
    private func tick() { cluster.schedule(after: .milliseconds(20), tick) }

    private func runAfterFault(for duration: Nanoseconds) {
        lastFault = cluster.now
        cluster.run(for: duration)
    }

    // MARK: Faults

    /// The holder of two machines must serve without a break while the other dies and returns.
    private func loseAndRegainStandby() {
        guard let holder = cluster.holders(of: address).first else {
            return cluster.fail("nobody holds the address after the start")
        }
        requiredHolder = holder
        let standby = cluster.machines[1 - holder.index]
        standby.powerOff()
        cluster.run(for: .seconds(1))
        standby.start()
        cluster.run(for: .milliseconds(300))
        requiredHolder = nil
    }

    /// The standby's probes are lost with its link. Raft returns later than ARP, because TCP backs off.
    private func unplugStandby() {
        guard let standby = cluster.machines.first(where: { !$0.gate.answers(for: address) }) else { return }
        cluster.observers.didClaim = { [cluster] machine in
            if machine === standby, machine.gate.isUnderLocalLease { cluster.fail("the standby took the address") }
        }
        network.isolate(standby)
        (network.arpCuts, standby.hasUplink) = (network.cuts, false)
        runAfterFault(for: cluster.draw(milliseconds(600...2400)))
        (network.arpCuts, standby.hasUplink) = ([], true)
        runAfterFault(for: .seconds(1))
    }

    /// Lets both sides of a partition hold the address, and then repairs ARP, Raft or both.
    private func isolateHolderAndReconnect() {
        guard let holder = cluster.holders(of: address).first else { return }
        let (outgoing, incoming) = network.links(of: holder)
        network.cuts = Set(outgoing + incoming)
        network.arpCuts = network.cuts
        holder.trace("is isolated")
        runAfterFault(for: cluster.draw(milliseconds(1200...1500)))
        let repaired = cluster.draw() % 3
        if repaired != 0 { network.arpCuts = [] }
        if repaired != 1 { network.cuts = [] }
        cluster.trace("network: repair \(repaired)")
        runAfterFault(for: .seconds(2))
    }

    /// Injects a fault, half of the time at a holder.
    private func injectFault() {
        let anyMachine = cluster.choose(cluster.machines)
        let machine = cluster.chance(500) ? cluster.holders(of: address).first ?? anyMachine : anyMachine
        let (outgoing, incoming) = network.links(of: machine)
        let fault = cluster.draw() % 9
        machine.trace("gets fault \(fault)")
        switch fault {
        case 0: machine.powerOff()
        case 1: machine.kill()
        case 2:
            let threads = machine.gateway.map { $0.threads + [$0.addressGuard.thread] } ?? []
            for thread in threads { thread.stall() }
            stalled += threads
        case 3: network.cuts.formUnion(cluster.chance(500) ? outgoing : incoming)
        case 4: network.cuts.formUnion(outgoing + incoming)
        case 5:
            network.cuts.formUnion(outgoing + incoming)
            network.arpCuts.formUnion(outgoing + incoming)
        case 6: (machine.hasUplink, routerTimesOutAt) = (false, cluster.now + LoneHolderTiming.routerTimeout)
        case 7: network.arpCuts = []
        default: network.cuts = []
        }
    }

    private func repair() {
        cluster.trace("everything is repaired")
        (network.cuts, network.arpCuts) = ([], [])
        for thread in stalled { thread.resume() }
        stalled = []
        for machine in cluster.machines {
            // The router has given up on an unreachable neighbour, and resolves the address again.
            if !machine.hasUplink { network.routerTargets = [:] }
            machine.hasUplink = true
            machine.start()
        }
    }

    // MARK: Invariants

    private func holdsAlone(_ machine: SimulatedMachine) -> Bool {
        machine.gate.isUnderLocalLease && machine.gate.answers(for: address)
    }

    private func checkInvariants() {
        let (now, holders) = (cluster.now, cluster.holders(of: address))
        for machine in cluster.machines {
            answersSince[machine.index] = holders.contains { $0 === machine } ? answersSince[machine.index] ?? now : nil
            if holdsAlone(machine), let gateway = machine.gateway, now - gateway.routerAnsweredAt > .milliseconds(2500)
            {
                cluster.fail("node \(machine.id) holds alone without its router")
            }
        }
        if let requiredHolder, answersSince[requiredHolder.index] == nil { cluster.fail("the holder did not continue") }
        guard cluster.options.holdsWithoutQuorum else { return }
        checkOverlaps(holders)
        checkService(holders)
    }

    private func checkOverlaps(_ holders: [SimulatedMachine]) {
        var current: [Link: Instant] = [:]
        for first in holders where holders.count > 1 {
            for second in network.neighbours(of: first) where answersSince[second.index] != nil {
                let link = Link(from: first.index, to: second.index)
                if overlaps[link] == nil { cluster.count("overlaps") }
                let since = overlaps[link] ?? cluster.now
                current[link] = since
                if cluster.now - since > .seconds(1) { cluster.fail("two holders have heard each other for a second") }
            }
        }
        overlaps = current
    }

    private func checkService(_ holders: [SimulatedMachine]) {
        let now = cluster.now
        if holders.count != 1 { lastUnsettled = now }
        if !holders.isEmpty { lastAnswered = now }
        // A hung holder cannot announce itself, although a long lease keeps its gate open.
        if let holder = holders.first, holder.hasUplink, holder.gateway?.consensus.isStalled == false,
            let target = network.routerTargets[address],
            target != holder.index, now - max(lastUnsettled, lastFault) > .milliseconds(1050)
        {
            cluster.fail("the router points at node \(target + 1), but node \(holder.id) holds the address")
        }
        // Nobody may take the address while a long lease can be valid.
        for gateway in cluster.gateways where holders.isEmpty {
            promisesEnd = max(promisesEnd, gateway.core.status.promisedUntil.map(gateway.machine.trueTime) ?? .zero)
        }
        guard now - max(lastAnswered, lastFault, routerTimesOutAt, promisesEnd) > .seconds(2) else { return }
        let running = cluster.gateways.filter { !$0.consensus.isStalled }
        if running.contains(where: \.machine.hasUplink) {
            cluster.fail("nobody has held the address for 2 s")
        }
    }

    /// A node must find a holder that answered throughout its probes, unless a notice has replaced those.
    private func checkClaim(by machine: SimulatedMachine) {
        guard holdsAlone(machine), let gateway = machine.gateway else { return }
        cluster.count("lone claims")
        if !cluster.options.holdsWithoutQuorum { cluster.fail("node \(machine.id) holds alone with the default") }
        guard cluster.now - gateway.lastNoticeAt > .seconds(1), cluster.now - lastFault > .seconds(1) else { return }
        for other in network.neighbours(of: machine) where other.gate.answers(for: address) {
            guard let since = answersSince[other.index], cluster.now - since > .milliseconds(600) else { continue }
            cluster.fail("node \(machine.id) took the address from node \(other.id)")
        }
    }

    private func checkMessage(_ message: RaftMessage, from gateway: SimulatedGateway) {
        guard holdsAlone(gateway.machine) else { return }
        if case .voteReply(let reply) = message, reply.granted { cluster.fail("a lone holder voted for another node") }
        if case .heartbeatReply = message { cluster.fail("a lone holder extended another node's lease") }
    }
}
