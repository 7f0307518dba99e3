import Posix
import Raft
import Simulation

/// Written faults for a long lease that rests on the promise of one follower, the supporter. The third voter, the
/// absentee, is cut off and has promised nothing. Random faults rarely combine like this.
package struct LongLeaseScenario {
    package enum Script: CaseIterable, Sendable {
        case supporterChangesSides, supporterRestarts, connectionsAreRefused, supporterIsReplaced
        case leaderResignsWithHungGuard, leaderIsDeposedWithHungGuard, leaderIsDeposed, leaderCannotReceive
        case noticeFollowsElection, supporterHoldsAlone, linksReturnWhileDisksHang
        case shortLeaseIsDeposedWithHungGuard, stepEnds, stepFollowsFullLength, stepIsHandedOver

        /// Whether the absentee is gone for long enough that the leader asks for the full length.
        fileprivate var hasBareMajority: Bool {
            ![.shortLeaseIsDeposedWithHungGuard, .stepEnds, .stepFollowsFullLength, .stepIsHandedOver].contains(self)
        }
    }

    private static let slowFailover = Nanoseconds.milliseconds(2300)

    private let cluster: SimulatedCluster
    private let leader: SimulatedGateway
    private let (supporter, absentee): (SimulatedMachine, SimulatedMachine)

    private var network: SimulatedNetwork { cluster.network }
    private var address: IPAddress { cluster.addresses[0] }

    package static func run(seed: UInt64) -> ScenarioReport {
        run(Script.allCases[Int(seed) % Script.allCases.count], seed: seed)
    }

    package static func run(_ script: Script, seed: UInt64) -> ScenarioReport {
        let options = SimulatedCluster.Options(spares: 1, holdsWithoutQuorum: script == .supporterHoldsAlone)
        let cluster = SimulatedCluster(options, random: RandomSource(seed: seed))
        cluster.trace("\(script)")
        for machine in cluster.machines { machine.start() }
        cluster.run(for: .milliseconds(300))
        cluster.expect("a node leads") { cluster.leader != nil }
        if let leader = cluster.leader { LongLeaseScenario(cluster, leader).run(script) }
        return cluster.finish()
    }

    private init(_ cluster: SimulatedCluster, _ leader: SimulatedGateway) {
        let followers = cluster.machines.filter { $0 !== leader.machine }
        (self.cluster, self.leader, supporter, absentee) = (cluster, leader, followers[0], followers[1])
    }

    private func run(_ script: Script) {
        network.isolate(absentee)
        cluster.run(for: cluster.draw(script.hasBareMajority ? milliseconds(1200...2200) : milliseconds(100...300)))
        switch script {
        case .supporterChangesSides:
            network.isolate(leader.machine)
            expectSuccessor(within: Self.slowFailover)
        case .supporterRestarts:
            network.isolate(leader.machine)
            restart(supporter)
            expectSuccessor(within: Self.slowFailover)
        case .connectionsAreRefused:
            network.isolate(leader.machine)
            refuseConnectionsToLeader()
            expectSuccessor(within: Self.slowFailover)
        case .supporterIsReplaced: replaceSupporter()
        case .leaderResignsWithHungGuard:
            leader.addressGuard.thread.stall()
            leader.perform { $0.core.stepDown(at: $0.machine.now) }
            letLeaderVoteForAbsentee()
        case .leaderIsDeposedWithHungGuard:
            leader.addressGuard.thread.stall()
            deposeLeader()
            letLeaderVoteForAbsentee()
        case .leaderIsDeposed:
            deposeLeader()
            cluster.run(for: .milliseconds(10))
            cluster.expect("the address is held again", within: .milliseconds(300)) { cluster.areAllAddressesHeld }
        case .leaderCannotReceive:
            network.cuts = Set(network.links(of: leader.machine).incoming)
            expectSuccessor(within: Self.slowFailover)
        case .noticeFollowsElection:
            leader.machine.stall([leader.addressGuard.thread], for: .milliseconds(150))
            leader.machine.kill()
            network.cuts = []
            refuseConnectionsToLeader()
            expectSuccessor(within: .milliseconds(300))
        case .supporterHoldsAlone: letSupporterHoldAlone()
        case .linksReturnWhileDisksHang: cutLinksAndHangDisks()
        case .shortLeaseIsDeposedWithHungGuard: deposeShortLeaseWithHungGuard()
        case .stepEnds:
            beginStep()
            network.isolate(leader.machine)
            expectSuccessor(within: .milliseconds(400))
        case .stepFollowsFullLength:
            leader.perform { $0.core.requestLongLease(at: $0.machine.now) }
            cluster.run(for: .milliseconds(20))
            beginStep()
            deliverLateStep()
            network.isolate(leader.machine)
            expectSuccessor(within: Self.slowFailover)
        case .stepIsHandedOver: upgradeLeaderDuringStep()
        }
    }

    /// The deposed leader can also win the election. It then holds nothing until its guard is replaced.
    private func deposeShortLeaseWithHungGuard() {
        let term = leader.core.term
        absentee.gateway?.receive(newerTerm, from: supporter, sentAt: cluster.now)
        cluster.run(for: .milliseconds(100))
        leader.addressGuard.thread.stall()
        network.isolate(supporter)
        cluster.expect("the absentee holds the address, or has lost the election", within: .milliseconds(300)) {
            absentee.gate.answers(for: address) || leader.core.role == .leader && leader.core.term > term
        }
    }

    private func beginStep() {
        leader.perform { $0.core.recordLapse(at: $0.machine.now) }
        cluster.run(for: cluster.draw(milliseconds(20...200)))
    }

    private func deliverLateStep() {
        let request = LongLeaseRequest(term: leader.core.term, sentAt: leader.machine.now, step: .milliseconds(250))
        supporter.gateway?.receive(.longLeaseRequest(request), from: leader.machine, sentAt: cluster.now)
    }

    /// The upgrade's own request has reached nobody, so the new process must not count on its length.
    private func upgradeLeaderDuringStep() {
        beginStep()
        network.isolate(leader.machine)
        leader.perform { $0.core.requestLongLease(at: $0.machine.now) }
        cluster.run(for: .milliseconds(5))
        guard let state = leader.core.resumeState else { return cluster.fail("the leader cannot be upgraded") }
        leader.stop()
        leader.machine.startGateway(leader.addressGuard, resuming: state)
        expectSuccessor(within: .milliseconds(400))
    }

    private func replaceSupporter() {
        network.cuts = []
        cluster.run(for: .milliseconds(30))
        for change in [MembershipChange.addVoter(cluster.machines[3].id), .remove(supporter.id)] {
            let voters = leader.core.membership.voters
            leader.perform { try? $0.core.changeMembership(change, at: $0.machine.now) }
            cluster.expect("the voters have changed") {
                let committed = leader.core.status.committedMembership
                return committed.voters != voters && !committed.isJoint
            }
        }
        cluster.run(for: .milliseconds(30))
        network.isolate(leader.machine, supporter)
        expectSuccessor(within: Self.slowFailover)
    }

    private func letLeaderVoteForAbsentee() {
        leader.perform { [absentee] in $0.core.setRefusingPeers([absentee.id]) }
        network.isolate(supporter)
        expectSuccessor(within: Self.slowFailover)
    }

    private func letSupporterHoldAlone() {
        absentee.powerOff()
        network.isolate(supporter)
        network.arpCuts = network.cuts
        restart(supporter)
        expectSuccessor(within: .seconds(4))
        let gate: SimulatedGate = leader.machine.gate
        if gate.answers(for: address), !gate.isUnderLocalLease { cluster.fail("a lone holder has broken its promise") }
    }

    private func cutLinksAndHangDisks() {
        let term = leader.core.term
        for machine in cluster.machines { machine.diskFreeAt = cluster.now + .seconds(60) }
        network.isolate(supporter, absentee)
        cluster.run(for: .seconds(5))
        network.isolate(absentee)
        cluster.expect("the leader continues its term", within: .milliseconds(100)) {
            leader.machine.gate.answers(for: address) && leader.core.term == term
        }
    }

    private func restart(_ machine: SimulatedMachine) {
        machine.powerOff()
        machine.start()
    }

    private func refuseConnectionsToLeader() {
        for gateway in cluster.gateways {
            gateway.perform { [leader] in $0.core.handleProcessDeath(leader.machine.id, at: $0.machine.now) }
        }
    }

    private var newerTerm: RaftMessage { .newerTerm(NewerTermNotice(term: leader.core.term.next)) }

    private func deposeLeader() { leader.receive(newerTerm, from: absentee, sentAt: cluster.now) }

    private func expectSuccessor(within limit: Nanoseconds) {
        cluster.expect("another node holds the address", within: limit) {
            cluster.holders(of: address).contains { $0 !== leader.machine }
        }
    }
}
