import Posix
import Raft
import Simulation
import VirtualIP

/// Random faults in a cluster that spreads its addresses. Nodes crash, stall, are partitioned, upgraded, added and
/// removed, and take snapshots. In the end, all addresses must be held and balanced, or be where their `needs` and
/// `prefer` want them.
package final class SpreadScenario {
    private static let faultDuration = Nanoseconds.milliseconds(1500)
    private static let recoveryDuration = Nanoseconds.seconds(5)

    private let cluster: SimulatedCluster
    private let faultInterval: ClosedRange<Nanoseconds>
    private var isInjectingFaults = true
    /// The time since which each stale node has been unable to hold addresses.
    private var unableSince: [NodeID: Instant] = [:]
    /// The terms in which each leader has heard that from a node that is still unable.
    private var reportedInabilities: [NodeID: [UInt64: Term]] = [:]
    /// The true state of the addresses' needs. Nil if no address has any.
    private var placements: [IPAddress: AddressPlacement]?

    package static func runWithNeeds(seed: UInt64) -> ScenarioReport {
        let scenario = SpreadScenario(seed: seed, isSpread: seed.isMultiple(of: 3))
        scenario.addNeeds()
        return scenario.run(recovers: true)
    }

    /// If `recovers` is false, the run checks only safety, in a quarter of the time.
    package static func run(seed: UInt64, recovers: Bool = true) -> ScenarioReport {
        SpreadScenario(seed: seed).run(recovers: recovers)
    }

    private init(seed: UInt64, isSpread: Bool = true) {
        var random = RandomSource(seed: seed)
        var options = SimulatedCluster.Options(
            voters: random.choose([3, 3, 5]), spares: 2, addresses: random.choose([2, 3, 4, 5]), isSpread: isSpread)
        options.fence = random.choose([.kernel, .kernel, .guard])
        options.timing.longLeaseDuration = .milliseconds(160)
        options.fixedLeaseNodes = Set((0..<random.choose([0, 0, 1, 2, 7]) as Range<UInt64>).map { NodeID($0 + 1) })
        cluster = SimulatedCluster(options, random: random)
        cluster.network.lossRate = cluster.choose([0, 0, 10, 100])
        cluster.network.duplicationRate = 20
        cluster.network.retransmitsAfterCuts = cluster.chance(500)
        cluster.network.delay = microseconds(50...cluster.choose([200, 1000, 4000]))
        faultInterval = milliseconds(1...cluster.choose([40, 150, 400]))
    }

    private func run(recovers: Bool) -> ScenarioReport {
        cluster.observers.didReceive = recordInability
        cluster.observers.willPropose = checkAbility
        for machine in cluster.machines { machine.start() }
        cluster.schedule(in: faultInterval, injectFault)
        if cluster.chance(500) { connectClient() }
        cluster.run(for: Self.faultDuration)
        if recovers {
            heal()
            cluster.run(for: Self.recoveryDuration)
            if cluster.leader?.core.status.promisedUntil != nil { cluster.run(for: Self.recoveryDuration * 2) }
            if let placements { check(placements) } else { checkBalance() }
        }
        return cluster.finish()
    }

    private func connectClient() {
        guard isInjectingFaults else { return }
        SimulatedClient(
            cluster.choose([.plain, .tls]), to: cluster.choose(cluster.addresses), in: cluster,
            thinkTime: milliseconds(1...100))
        cluster.schedule(in: milliseconds(10...150), connectClient)
    }

    // MARK: Needs

    private func addNeeds() {
        let nodes = cluster.machines.map(\.id)
        placements = [:]
        for address in cluster.addresses where placements?.isEmpty == true || cluster.chance(700) {
            placements?[address] = AddressPlacement(
                ready: Set(nodes), preferred: cluster.chance(500) ? cluster.choose(nodes) : nil)
            placements?[address]?.hasListeners = true
        }
        for machine in cluster.machines { machine.placements = placements }
        cluster.schedule(in: faultInterval, toggleNeed)
    }

    private func toggleNeed() {
        guard isInjectingFaults else { return }
        cluster.schedule(in: faultInterval, toggleNeed)
        let (address, node) = (cluster.choose(cluster.addresses), cluster.choose(cluster.machines).id)
        guard var placement = placements?[address] else { return }
        placement.ready.formSymmetricDifference([node])
        placement.failing.formSymmetricDifference([node])
        placements?[address] = placement
        cluster.count("changes of needs")
        cluster.trace("the needs of \(address) fail on \(placement.failing.sorted())")
        for machine in cluster.machines {
            cluster.schedule(in: milliseconds(1...50)) { [self] in
                machine.placements = placements
                machine.gateway?.wake()
            }
        }
    }

    private func check(_ placements: [IPAddress: AddressPlacement]) {
        guard let leader = cluster.leader else { return cluster.fail("nobody leads in the end") }
        let voters = leader.core.status.committedMembership.voters
        for address in cluster.addresses {
            guard let holder = voters.first(where: { cluster.machine($0).gate.answers(for: address) }) else {
                return cluster.fail("nobody holds \(address)")
            }
            let ready = voters.filter { placements[address]?.ready.contains($0) == true }
            let wanted =
                ready.contains { $0 == placements[address]?.preferred }
                ? ready.filter { $0 == placements[address]?.preferred } : ready
            if !wanted.isEmpty, !wanted.contains(holder) {
                cluster.fail("\(address) is on \(holder), not on one of \(wanted)")
            }
        }
        let changes = cluster.report.counts["changes of loans", default: 0]
        cluster.run(for: .seconds(1))
        if cluster.report.counts["changes of loans", default: 0] > changes { cluster.fail("addresses keep moving") }
    }

    // MARK: Invariants

    private func recordInability(
        _ message: RaftMessage, from sender: SimulatedMachine, by leader: SimulatedGateway, sentAt: Instant
    ) {
        guard case .heartbeatReply(let reply) = message, reply.term == leader.core.term,
            let since = unableSince[sender.id], sentAt >= since
        else { return }
        reportedInabilities[sender.id, default: [:]][leader.boot] = reply.term
    }

    private func checkAbility(_ change: VirtualIPLoanChange, by leader: SimulatedGateway) {
        guard case .lent(let node) = change.to, reportedInabilities[node]?[leader.boot] == change.term
        else { return }
        cluster.fail("\(change.address) is lent to node \(node), which said that it can hold nothing")
    }

    private func checkBalance() {
        guard let leader = cluster.leader else { return cluster.fail("nobody leads in the end") }
        let shares = leader.core.status.committedMembership.voters.map { voter in
            cluster.addresses.count(where: cluster.machine(voter).gate.answers)
        }
        if shares.reduce(0, +) != cluster.addresses.count {
            cluster.fail("\(cluster.addresses.count) addresses are held as \(shares)")
        }
        if shares.max()! - shares.min()! > 1 { cluster.fail("not balanced: \(shares)") }
        if leader.state.loans.all.values.contains(where: \.allowsLongGrants) {
            cluster.fail("a loan stays long: \(leader.state.loans.all)")
        }
    }

    // MARK: Faults

    private func injectFault() {
        guard isInjectingFaults else { return }
        cluster.schedule(in: faultInterval, injectFault)
        let victim = cluster.choose(cluster.machines)
        switch cluster.draw() % 11 {
        case 0, 1: crash(victim)
        case 2:
            cluster.count("pauses")
            guard let gateway = victim.gateway else { return }
            let threads = gateway.threads + (cluster.chance(500) ? [gateway.addressGuard.thread] : [])
            victim.stall(threads, for: cluster.draw(milliseconds(5...300)))
        case 3:
            let sides = cluster.draw()
            cut(
                cluster.machines.flatMap { cluster.network.links(of: $0).outgoing }.filter {
                    sides >> $0.from & 1 != sides >> $0.to & 1
                })
        case 4: cut([cluster.choose(cluster.network.links(of: victim).outgoing)])
        case 5: changeMembers(victim)
        case 6, 7: if let gateway = victim.gateway { upgrade(gateway) }
        case 8:
            cluster.count("jams")
            victim.trace("can remove no address")
            victim.gate.failsReleases = true
            cluster.schedule(in: milliseconds(5...100)) { victim.gate.failsReleases = false }
        case 9: disable(victim)
        default:
            cluster.count("transfers")
            victim.gateway?.propose(.transferLeadership(to: nil))
        }
    }

    private func cut(_ links: [SimulatedNetwork.Link]) {
        cluster.count("cuts")
        cluster.trace("network: cut \(links.map { "\($0.from + 1)→\($0.to + 1)" })")
        cluster.network.cuts.formUnion(links)
        cluster.schedule(in: milliseconds(5...400)) { [cluster] in cluster.network.cuts = [] }
    }

    private func crash(_ machine: SimulatedMachine) {
        guard machine.gateway != nil else { return }
        cluster.count("crashes")
        if cluster.chance(300) { machine.killWithGuard() } else { machine.kill() }
        cluster.schedule(in: milliseconds(1...(cluster.chance(500) ? 8 : 300)), machine.start)
    }

    private func disable(_ machine: SimulatedMachine) {
        guard let gateway = machine.gateway, !gateway.consensus.isStalled, !machine.isStale else { return }
        cluster.count("disabled nodes")
        machine.trace("can hold nothing")
        (machine.isStale, unableSince[machine.id]) = (true, cluster.now)
        gateway.turn()
        cluster.schedule(in: milliseconds(20...400)) { [self] in
            (machine.isStale, unableSince[machine.id], reportedInabilities[machine.id]) = (false, nil, nil)
            machine.gateway?.wake()
        }
    }

    /// Adds a node that has never been a member, or removes one permanently. At least three voters remain.
    private func changeMembers(_ machine: SimulatedMachine) {
        cluster.gateways.first { $0.core.role == .leader }?.perform { [cluster] leader in
            let membership = leader.core.status.membership
            let isMember = membership.contains(machine.id)
            let isNew =
                machine.durable.entries.isEmpty && machine.durable.snapshot == nil
                && machine.index >= cluster.options.voters
            guard isMember ? membership.voters.count > 3 : isNew else { return }
            let change: MembershipChange = isMember ? .remove(machine.id) : .addVoter(machine.id)
            guard (try? leader.core.changeMembership(change, at: leader.machine.now)) != nil else { return }
            cluster.count(isMember ? "removals" : "additions")
            machine.trace(isMember ? "is removed" : "is added")
        }
    }

    private func upgrade(_ gateway: SimulatedGateway) {
        guard gateway.request({ $0.reserve() }) else { return }
        gateway.machine.trace("prepares for an upgrade")
        gateway.request { $0.isUpgrading = true }
        gateway.perform { $0.core.requestLongLease(at: $0.machine.now) }
        gateway.consensus.run(after: cluster.draw(milliseconds(5...50))) { [self] in replace(gateway) }
    }

    /// Like a real upgrade, this is cancelled unless the node's leases and grants outlast the pause.
    private func replace(_ gateway: SimulatedGateway) {
        let (machine, longLease) = (gateway.machine, cluster.options.timing.longLeaseDuration)
        guard gateway.core.status.hasLeases(beyond: machine.now + longLease / 2) else {
            return gateway.request { $0.endReservation() }
        }
        guard let resumeState = gateway.core.resumeState else {
            return gateway.consensus.run(after: cluster.draw(microseconds(200...1000))) { [self] in replace(gateway) }
        }
        let borrows = resumeState.borrowed?.resources.isEmpty == false
        cluster.count(
            resumeState.leaderState != nil ? "replaced leaders" : borrows ? "replaced borrowers" : "replaced others")
        machine.trace("makes room for another process")
        gateway.stop()
        let resumes = cluster.chance(850)
        cluster.schedule(in: .milliseconds(1)...(cluster.chance(800) ? .milliseconds(40) : longLease * 2)) {
            guard machine.gateway === gateway else { return }
            machine.trace(resumes ? "resumes in another process" : "restarts in another process")
            machine.startGateway(gateway.addressGuard, resuming: resumes ? resumeState : nil)
        }
    }

    private func heal() {
        isInjectingFaults = false
        cluster.network.cuts = []
        (cluster.network.lossRate, cluster.network.duplicationRate) = (0, 0)
        cluster.network.delay = SimulatedNetwork.quietDelay
        for client in cluster.clients { client.thinkTime = nil }
    }
}
