import Posix
import Raft
import Simulation

/// A borrower with the slowest clock allowed is cut off from a leader with the fastest. Its address must not be held
/// elsewhere until its grant has ended on its own clock. Random faults rarely show this, because the drift during a
/// short lease is less than the time that a takeover needs.
package enum ClockDriftScenario {
    package static func run(seed: UInt64) -> ScenarioReport {
        var options = SimulatedCluster.Options(addresses: 3, isSpread: true, timing: .wan)
        // The fixed margin would hide a missing allowance for the drift.
        options.timing.leaseMargin = .milliseconds(1)
        options.clockRates = [1_010_000, 990_000, 990_000]
        let cluster = SimulatedCluster(options, random: RandomSource(seed: seed))
        let (fast, slow) = (cluster.machines[0], cluster.machines[1])

        for machine in cluster.machines { machine.start() }
        cluster.expect("a node leads") { cluster.leader != nil }
        if cluster.leader?.machine !== fast { cluster.leader?.propose(.transferLeadership(to: fast.id)) }
        cluster.expect("the fast node leads") { cluster.leader?.machine === fast }
        // A new leader first waits out the grants of its predecessor.
        cluster.run(for: options.timing.leaseDuration * 4)
        cluster.expect("the slow node borrows an address") { cluster.addresses.contains(where: slow.gate.answers) }

        // The borrower must still get the last grant, or it would stop a heartbeat earlier than the leader assumes.
        cluster.network.cuts = Set(cluster.network.links(of: slow).outgoing)
        slow.trace("can no longer send")
        cluster.expect("the other nodes hold all addresses") {
            cluster.addresses.allSatisfy { address in cluster.holders(of: address).contains { $0 !== slow } }
        }
        return cluster.finish()
    }
}
