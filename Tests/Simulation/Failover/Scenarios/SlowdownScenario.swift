import Posix
import Raft
import Simulation
import VirtualIP

/// A cluster with the default timing becomes slow, and its holder may die meanwhile. This checks availability: the
/// addresses stay held and in place, and failovers are quick again afterwards.
package final class SlowdownScenario {
    private enum Trouble {
        case delay(roundTrip: Nanoseconds)
        case loss(thousandths: Int)
        case pauses
        /// Stalls of one node at a time, as virtual machines have them.
        case briefStalls
        case followerPausesWithNodeDown
    }

    private static let troubles: [Trouble] =
        [25, 31, 50, 200].map { .delay(roundTrip: .milliseconds($0)) } + [50, 100, 200].map { .loss(thousandths: $0) }
        + [.pauses, .followerPausesWithNodeDown, .briefStalls]

    private let cluster: SimulatedCluster
    private let trouble: Trouble
    private var isTroubled = true
    private var lastHolders: [IPAddress: NodeID] = [:]
    private var moves: [IPAddress: Int] = [:]

    package static func run(seed: UInt64) -> ScenarioReport { SlowdownScenario(seed: seed).run() }

    private init(seed: UInt64) {
        var random = RandomSource(seed: seed)
        trouble = Self.troubles[Int(seed) % Self.troubles.count]
        let isSpread = random.choose([false, false, true])
        let options = SimulatedCluster.Options(
            voters: random.choose([3, 3, 5]), addresses: isSpread ? 3 : 1, isSpread: isSpread,
            releasedNodes: random.choose([[], [], [], [NodeID(2)]]))
        cluster = SimulatedCluster(options, random: random)
    }

    private var roundTrip: Nanoseconds { if case .delay(let roundTrip) = trouble { roundTrip } else { .zero } }

    /// The length of the lease in the trouble, or nil if chance decides it.
    private var expectedLease: Nanoseconds? {
        let isFull = cluster.options.isSpread || !cluster.options.releasedNodes.isEmpty
        switch trouble {
        case .delay, .briefStalls:
            return isFull ? .milliseconds(2050) : .milliseconds(roundTrip > .milliseconds(50) ? 1000 : 250)
        case .loss, .pauses, .followerPausesWithNodeDown: return nil
        }
    }

    private func run() -> ScenarioReport {
        cluster.observers.didClaim = countMoves
        for machine in cluster.machines { machine.start() }
        cluster.run(for: .seconds(1))
        if !cluster.isLeaseShort { cluster.fail("a steady cluster has a long lease") }
        checkServiceInTrouble()
        if case .delay = trouble { checkReturnOfLoan() }
        // A leader that check-quorum has deposed at the onset adds its own silence, which counts for one quiet time.
        if roundTrip >= .milliseconds(50) { cluster.run(for: .seconds(12)) }
        if let expectedLease { checkFailover(within: expectedLease + .milliseconds(150) + roundTrip * 5) }
        endTrouble()
        waitForShortLease()
        for _ in 0..<2 {
            cluster.run(for: .seconds(1))
            checkFailover(within: .milliseconds(200))
        }
        return cluster.finish()
    }

    /// Each step takes 16 s, so a check after every event would take most of the run.
    private func waitForShortLease() {
        for _ in 0..<120 {
            let hasLongLoans = cluster.leader?.state.loans.all.values.contains(where: \.allowsLongGrants)
            if cluster.isLeaseShort, hasLongLoans == false { return }
            cluster.run(for: .seconds(1))
        }
        cluster.fail("the lease stays long")
    }

    private func checkServiceInTrouble() {
        startTrouble()
        moves = [:]
        // A mild trouble may take long to affect the cluster, and may still cause its one gap then.
        guard cluster.run(for: .seconds(10), until: { !cluster.isLeaseShort || !cluster.areAllAddressesHeld }) else {
            return cluster.count("troubles without effect")
        }
        cluster.run(for: .seconds(3))
        var lastServed = cluster.now
        cluster.run(for: .seconds(5)) {
            // A spread address that returns to its node has no holder while its loan passes through the log.
            let isMoving = cluster.options.isSpread && cluster.now - lastServed < .seconds(2)
            if cluster.areAllAddressesHeld {
                lastServed = cluster.now
            } else if !isMoving {
                cluster.fail("an address has no holder")
            }
            return false
        }
        let mostMoves = moves.values.max() ?? 0
        cluster.count("troubles with \(mostMoves) moves")
        // A borrower and then its leader can pause before either has shown that it is alive. The loan follows later.
        let limit = if case .pauses = trouble, cluster.options.isSpread { 3 } else { 2 }
        if mostMoves > limit { cluster.fail("an address has changed nodes \(mostMoves) times") }
    }

    private func checkReturnOfLoan() {
        guard let leader = cluster.leader?.machine,
            let address = cluster.addresses.first(where: { !leader.gate.answers(for: $0) }),
            let borrower = cluster.holders(of: address).first
        else { return }
        borrower.isStale = true
        cluster.expect("a returned address is held again", within: roundTrip * 2 + .milliseconds(50)) {
            leader.gate.answers(for: address)
        }
        cluster.run(for: .seconds(1))
        borrower.isStale = false
    }

    private func checkFailover(within limit: Nanoseconds) {
        guard let holder = cluster.leader?.machine else { return cluster.fail("nobody leads") }
        let held = cluster.addresses.filter(holder.gate.answers)
        holder.powerOff()
        cluster.expect("a dead holder is replaced", within: limit) {
            held.allSatisfy { !cluster.holders(of: $0).isEmpty }
        }
        holder.start()
    }

    private func countMoves(to machine: SimulatedMachine) {
        for address in cluster.addresses where machine.gate.answers(for: address) {
            if lastHolders.updateValue(machine.id, forKey: address) != machine.id { moves[address, default: 0] += 1 }
        }
    }

    // MARK: Troubles

    private func startTrouble() {
        cluster.trace("\(trouble) begins")
        switch trouble {
        case .delay: cluster.network.delay = (roundTrip / 2)...(roundTrip / 2 + .microseconds(200))
        case .loss(let thousandths): cluster.network.retransmissionRate = thousandths
        case .pauses: for machine in cluster.machines { pauseRepeatedly(machine, for: milliseconds(1...200)) }
        case .briefStalls: for machine in cluster.machines { pauseRepeatedly(machine, for: milliseconds(40...40)) }
        case .followerPausesWithNodeDown:
            let followers = cluster.machines.filter { $0 !== cluster.leader?.machine }
            for machine in followers.suffix(cluster.machines.count / 2) { machine.kill() }
            cluster.run(for: .seconds(2))
            pauseRepeatedly(followers[0], for: milliseconds(1000...1000))
        }
    }

    private func pauseRepeatedly(_ machine: SimulatedMachine, for duration: ClosedRange<Nanoseconds>) {
        cluster.schedule(in: milliseconds(500...1500)) { [self] in
            guard isTroubled, let gateway = machine.gateway else { return }
            let pause = cluster.draw(duration)
            machine.stall(gateway.threads + [gateway.addressGuard.thread], for: pause)
            cluster.schedule(after: pause) { [self] in pauseRepeatedly(machine, for: duration) }
        }
    }

    private func endTrouble() {
        cluster.trace("the trouble ends")
        isTroubled = false
        (cluster.network.delay, cluster.network.retransmissionRate) = (SimulatedNetwork.quietDelay, 0)
        for machine in cluster.machines { machine.start() }
    }
}
