import Posix
import Raft
import Simulation

/// Disks turn slow or fail, and the leader may have a reason of its own to leave. It must leave if that helps and an
/// election can be stored. Otherwise it must keep its term, and with it the only lease that needs no disk.
package final class StepDownScenario {
    private enum Disk: CaseIterable {
        case quick, busy, slow, tooSlow, frozen, failed

        var works: Bool { self == .quick || self == .busy || self == .slow }

        var delay: ClosedRange<Nanoseconds>? {
            switch self {
            case .quick, .failed: nil
            case .busy: milliseconds(50...70)
            case .slow: milliseconds(600...700)
            case .tooSlow: milliseconds(2500...3000)
            case .frozen: milliseconds(100_000...100_000)
            }
        }
    }

    private enum Trouble: CaseIterable {
        case onlyDisks, cannotServe, servesWorse
    }

    private let cluster: SimulatedCluster
    private let leader: SimulatedGateway
    private let trouble: Trouble
    /// The disks of the leader, and of its two followers.
    private let (own, first, second): (Disk, Disk, Disk)

    package static func run(seed: UInt64) -> ScenarioReport {
        let cluster = SimulatedCluster(SimulatedCluster.Options(), random: RandomSource(seed: seed))
        for machine in cluster.machines { machine.start() }
        cluster.run(for: .milliseconds(300))
        cluster.expect("a node leads") { cluster.leader != nil }
        if let leader = cluster.leader { StepDownScenario(cluster, leader).run() }
        return cluster.finish()
    }

    private init(_ cluster: SimulatedCluster, _ leader: SimulatedGateway) {
        (self.cluster, self.leader) = (cluster, leader)
        trouble = cluster.choose(Trouble.allCases)
        own = cluster.choose(Disk.allCases)
        // Disks on shared storage behave alike.
        first = cluster.chance(300) ? own : cluster.choose(Disk.allCases)
        second = cluster.chance(500) ? first : cluster.choose(Disk.allCases)
    }

    private var followers: [SimulatedMachine] { cluster.machines.filter { $0 !== leader.machine } }

    /// Nil if either outcome is right.
    private var mustLeave: Bool? {
        guard [own, first, second].count(where: \.works) >= 2 else { return false }
        if trouble == .cannotServe || trouble == .servesWorse && first.works { return true }
        guard first.works, second.works else { return false }
        switch own {
        case .quick, .busy: return false
        case .slow: return first != .slow && second != .slow
        case .tooSlow: return first != .slow && second != .slow ? true : nil
        case .frozen, .failed: return true
        }
    }

    private func run() {
        cluster.trace("\(trouble) with the disks \(own), \(first) and \(second)")
        let term = leader.core.term
        for (machine, disk) in zip([leader.machine] + followers, [own, first, second]) {
            machine.diskDelay = disk.delay
            if disk == .failed { machine.gateway?.perform { $0.core.handleStorageFailure() } }
        }
        repeatTrouble(in: term)
        let hasLeft = cluster.run(for: .seconds(15)) { leader.core.term != term || leader.core.role != .leader }
        cluster.count(hasLeft ? "leaders that left" : "leaders that stayed")
        if let mustLeave, hasLeft != mustLeave { cluster.fail("the leader has \(hasLeft ? "left" : "stayed")") }
        cluster.expect("the address has a holder", within: .seconds(10)) {
            cluster.areAllAddressesHeld && cluster.leader.map { $0.core.term > term } == hasLeft
        }
    }

    /// Each round also writes a change, without which nobody would notice a slow disk.
    private func repeatTrouble(in term: Term) {
        guard leader.core.term == term else { return }
        leader.propose(.drain(NodeID(9)))
        leader.perform { [trouble, better = followers[0].id] in
            switch trouble {
            case .onlyDisks: break
            case .cannotServe: $0.core.resign(at: $0.machine.now)
            case .servesWorse: $0.core.makeWay(for: better, at: $0.machine.now)
            }
        }
        cluster.schedule(in: milliseconds(2500...3500)) { [self] in repeatTrouble(in: term) }
    }
}
