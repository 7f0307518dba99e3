import Posix
import Raft

/// Injects faults and operator actions.
extension Simulation {
    mutating func injectFault() {
        queue.schedule(.fault, at: time + draw(plan.faultInterval))
        let total = plan.weights.reduce(0) { $0 + $1.weight }
        guard total > 0 else { return }
        var roll = Int(random.next() % UInt64(total))
        for (fault, weight) in plan.weights {
            if roll < weight { return inject(fault) }
            roll -= weight
        }
    }

    private mutating func inject(_ fault: SimulationPlan.Fault) {
        coverage.record(fault)
        let victim = pickVictim()
        switch fault {
        case .crash: crash(victim, drawCrash())
        case .pause: pause(victim)
        case .split:
            let sideMask = random.next()
            partition("split \(sideMask % (1 << nodes.count))") { $0.split { sideMask >> $0 & 1 == 1 } }
        case .isolate: partition("isolate \(nodes[victim].id)") { $0.split { $0 == victim } }
        case .cutOneWay:
            let other = pickNode()
            partition("cut \(nodes[victim].id) → \(nodes[other].id)") { $0.cutOneWay(from: victim, to: other) }
        case .bridge: bridge(over: pickNode())
        case .restartVoter: restartVoter(of: victim)
        case .falseEvidence: refuseConnections(to: victim)
        case .transfer:
            runOperatorAction(on: victim, "transfers leadership") { try? $0.transferLeadership(to: $1, at: $2) }
        case .stepDown: runOperatorAction(on: victim, "steps down") { core, _, now in core.stepDown(at: now) }
        case .resign: runOperatorAction(on: victim, "resigns") { core, _, now in core.resign(at: now) }
        case .makeWay:
            runOperatorAction(on: victim, "makes way") { core, target, now in
                if let target { core.makeWay(for: target, at: now) }
            }
        case .diskStall: nodes[victim].diskFreeAt = max(nodes[victim].diskFreeAt, time + draw(plan.stallDuration))
        case .diskFailure: if nodes[victim].isUp { nodes[victim].disk.failSoon(&random) }
        case .rot: corruptDisk(victim)
        case .changeMembers: changeMembers(at: leaderIndex ?? victim)
        case .replaceProcess: prepareReplacement(of: leaderIndex ?? victim)
        }
    }

    private var leaderIndex: Int? { nodes.firstIndex { $0.isRunning && $0.core.role == .leader } }

    /// Picks the leader about half of the time, because most faults find more bugs there, and otherwise a random node.
    private mutating func pickVictim() -> Int {
        chance(500) ? leaderIndex ?? pickNode() : pickNode()
    }

    private mutating func drawCrash() -> SimulatedDisk.CrashKind { chance(plan.powerLossRate) ? .power : .process }

    mutating func crash(_ nodeIndex: Int, _ crash: SimulatedDisk.CrashKind) {
        guard nodes[nodeIndex].isUp else { return }
        switch crash {
        case .process: coverage[.processCrashes] += 1
        case .power: coverage[.powerLosses] += 1
        }
        nodes[nodeIndex].disk.crash(crash, &random)
        nodes[nodeIndex].isUp = false
        clients.abandonPending(at: nodes[nodeIndex].id)
        invariants.recordCrash(nodeIndex)
        let id = nodes[nodeIndex].id
        trace.line(at: time, "\(id) crashes (\(crash))")
        queue.schedule(
            .restart(id), at: time + draw(1_000_000...(chance(500) || !isInjectingFaults ? 8_000_000 : 300_000_000)))
        for observer in nodes where observer.id != id && chance(500) {
            let notice = Event.detectProcessExit(of: id, by: observer.id, boot: observer.boot)
            queue.schedule(notice, at: time + draw(200_000...5_000_000))
        }
    }

    /// Partitions the leader from all but one voter until the others campaign. That voter then restarts and forgets
    /// what it knew about the leader's lease.
    private mutating func restartVoter(of leader: Int) {
        let voter = pickNode()
        guard voter != leader, nodes[voter].isRunning else { return }
        partition("cut \(nodes[leader].id) off from all but \(nodes[voter].id)") { network in
            network.split { $0 == leader }
            network.restoreLink(leader, voter)
        }
        let crash = Event.crash(nodes[voter].id, boot: nodes[voter].boot, drawCrash())
        queue.schedule(
            crash, at: time + draw(plan.timing.minElectionTimeout.count...2 * plan.timing.maxElectionTimeout.count))
    }

    /// Crashes a node and flips one bit on its disk, unless losing that node could cost the cluster its majority.
    private mutating func corruptDisk(_ nodeIndex: Int) {
        let members = nodes[nodeIndex].core.membership
        let quorumSurvives = members.hasMajority { $0.nodeIndex != nodeIndex && !nodes[$0.nodeIndex].disk.isCorrupted }
        // The membership must also be stable on disk, because a restarted node may fall back to a change that its
        // in-memory log no longer holds.
        let isMembershipStable =
            !members.isJoint
            && nodes.allSatisfy { node in
                node.core.membership == members
                    && node.disk.possibleMemberships.allSatisfy { $0 ?? node.initialMembership == members }
            }
        guard quorumSurvives, isMembershipStable, members.joining.isEmpty else { return }
        crash(nodeIndex, drawCrash())
        nodes[nodeIndex].disk.flipRandomBit(&random)
        coverage[.flippedBits] += 1
        trace.line(at: time, "\(nodes[nodeIndex].id): a bit of its disk is flipped")
    }

    private mutating func pause(_ nodeIndex: Int) {
        guard nodes[nodeIndex].isRunning else { return }
        nodes[nodeIndex].isPaused = true
        trace.line(at: time, "\(nodes[nodeIndex].id) is stopped")
        queue.schedule(.resume(nodes[nodeIndex].id), at: time + draw(5_000_000...300_000_000))
    }

    mutating func resume(_ nodeIndex: Int) {
        guard nodes[nodeIndex].isUp, nodes[nodeIndex].isPaused else { return }
        nodes[nodeIndex].isPaused = false
        trace.line(at: time, "\(nodes[nodeIndex].id) goes on")
        let deferred = nodes[nodeIndex].deferredEvents
        nodes[nodeIndex].deferredEvents = []
        // The real driver drains its sockets and queues before it ticks the core, so deferred events come first.
        for event in deferred { queue.schedule(event, at: time) }
        scheduleWake(nodeIndex, at: time + 1)
    }

    /// Makes the other nodes conclude that the victim's process has exited, as a firewall does that rejects connections
    /// instead of dropping them.
    private mutating func refuseConnections(to victim: Int) {
        if chance(500) { partition("refuse \(nodes[victim].id)") { $0.split { $0 == victim } } }
        for observer in nodes.indices where observer != victim && chance(700) {
            detectProcessExit(of: nodes[victim].id, at: observer, boot: nodes[observer].boot)
        }
    }

    private mutating func partition(_ description: String, _ change: (inout SimulatedNetwork) -> Void) {
        trace.line(at: time, "network: \(description)")
        if chance(500) { network.heal() }
        change(&network)
        queue.schedule(.heal, at: time + draw(5_000_000...400_000_000))
    }

    /// Splits the cluster into two halves that only the `middle` node can both reach (openraft#2080).
    private mutating func bridge(over middle: Int) {
        let count = nodes.count
        partition("bridge over \(nodes[middle].id)") { network in
            for first in 0..<count where first != middle {
                for second in 0..<count where second != middle && (first < middle) != (second < middle) {
                    network.cutOneWay(from: first, to: second)
                }
            }
        }
    }

    private mutating func runOperatorAction(
        on nodeIndex: Int, _ description: String, _ action: (inout Raft, NodeID?, Instant) -> Void
    ) {
        guard nodes[nodeIndex].isRunning else { return }
        trace.line(at: time, "\(nodes[nodeIndex].id) \(description)")
        let target: NodeID? = chance(500) ? nil : nodes[pickNode()].id
        action(&nodes[nodeIndex].core, target, now(nodeIndex))
        turn(nodeIndex)
    }

    private mutating func changeMembers(at nodeIndex: Int) {
        // A corrupted disk may be lost permanently, so a membership change could remove the last majority.
        guard nodes[nodeIndex].isRunning, !nodes.contains(where: \.disk.isCorrupted) else { return }
        let membership = nodes[nodeIndex].core.membership
        let node = nodes[pickNode()].id
        let change: MembershipChange
        if membership.learners.contains(node) {
            change = chance(700) ? .promote(node) : .remove(node)
        } else if membership.contains(node) {
            change = .remove(node)
        } else {
            change = chance(500) ? .addLearner(node) : .addVoter(node)
        }
        guard (try? nodes[nodeIndex].core.changeMembership(change, at: now(nodeIndex))) != nil else { return }
        coverage[.membershipChanges] += 1
        trace.line(at: time, "\(nodes[nodeIndex].id) begins \(change)")
        turn(nodeIndex)
    }

    /// Ends the fault phase: heals the network, restarts crashed nodes and resumes paused ones.
    mutating func endFaults() {
        isInjectingFaults = false
        trace.line(at: time, "faults end")
        network.heal()
        invariants.commitAtHeal = invariants.committed.count
        for nodeIndex in nodes.indices {
            if !nodes[nodeIndex].isUp && !nodes[nodeIndex].isLost { start(nodeIndex) }
            resume(nodeIndex)
        }
        // Restart one node after the clients have gone quiet. It must learn the commit index even without new requests.
        let quietStart =
            plan.faultDuration.count + plan.recoveryDuration.count - plan.quietDuration
            + SimulationPlan.recoveryOperationInterval.upperBound
        let last = nodes[pickNode()]
        queue.schedule(.crash(last.id, boot: last.boot, drawCrash()), at: quietStart)
    }
}
