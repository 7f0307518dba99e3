import Posix
import Raft
import VirtualIP

/// Injects node and network faults.
extension SpreadSimulation {
    mutating func start(_ nodeIndex: Int) {
        nodes[nodeIndex].start(seed: random.next(), loans: snapshotLoans(nodeIndex), at: time)
        trace("node \(nodes[nodeIndex].id) starts")
        turn(nodeIndex)
    }

    mutating func injectFault() {
        schedule(.fault, in: faultInterval)
        let victim = Int(random.next() % UInt64(nodes.count))
        switch random.next() % 11 {
        case 0, 1: crash(victim)
        case 2: stop(victim)
        case 3:
            count("cuts")
            let sideMask = random.next()
            for from in nodes.indices {
                for to in nodes.indices where sideMask >> from & 1 != sideMask >> to & 1 {
                    cutLinks.insert(from * 8 + to)
                }
            }
            trace("network: split \(sideMask % 128)")
            schedule(.heal, in: 5_000_000...400_000_000)
        case 4:
            count("cuts")
            let other = Int(random.next() % UInt64(nodes.count))
            cutLinks.insert(victim * 8 + other)
            trace("network: cut \(victim + 1) → \(other + 1)")
            schedule(.heal, in: 5_000_000...400_000_000)
        case 5: changeMembers(victim)
        case 8:
            count("jams")
            trace("node \(nodes[victim].id) can take no address off")
            nodes[victim].setFailsReleases(true)
            schedule(.allowReleases(victim), in: 5_000_000...100_000_000)
        case 9: disable(victim)
        case 6, 7:
            guard nodes[victim].process == .running else { return }
            trace("node \(nodes[victim].id) prepares to be replaced")
            nodes[victim].isUpgrading = true
            nodes[victim].core.requestLongLease(at: now(victim))
            turn(victim)
            schedule(.replace(victim, boot: nodes[victim].boot), in: 5_000_000...50_000_000)
        default:
            guard nodes[victim].process == .running else { return }
            count("transfers")
            try? nodes[victim].core.transferLeadership(to: nil, at: now(victim))
            turn(victim)
        }
    }

    private mutating func disable(_ nodeIndex: Int) {
        guard nodes[nodeIndex].process == .running, nodes[nodeIndex].unableSince == nil else { return }
        count("disabled nodes")
        trace("node \(nodes[nodeIndex].id) can hold nothing")
        nodes[nodeIndex].unableSince = time
        turn(nodeIndex)
        schedule(.enable(nodeIndex), in: 20_000_000...400_000_000)
    }

    mutating func enable(_ nodeIndex: Int) {
        guard nodes[nodeIndex].unableSince != nil else { return }
        trace("node \(nodes[nodeIndex].id) can hold addresses again")
        nodes[nodeIndex].unableSince = nil
        for other in nodes.indices { nodes[other].unable[nodes[nodeIndex].id] = nil }
        if nodes[nodeIndex].process == .running { turn(nodeIndex) }
    }

    private mutating func stop(_ nodeIndex: Int) {
        guard nodes[nodeIndex].process == .running else { return }
        count("pauses")
        trace("node \(nodes[nodeIndex].id) is stopped")
        nodes[nodeIndex].process = .stopped
        schedule(.resume(nodeIndex), in: 5_000_000...300_000_000)
    }

    mutating func resume(_ nodeIndex: Int) {
        guard nodes[nodeIndex].process == .stopped else { return }
        nodes[nodeIndex].process = .running
        let deferred = nodes[nodeIndex].deferredEvents
        nodes[nodeIndex].deferredEvents = []
        for event in deferred { schedule(event, at: time) }
        wake(nodeIndex, at: time + 2)
    }

    // MARK: Crashes

    private mutating func crash(_ nodeIndex: Int) {
        guard nodes[nodeIndex].process != .none else { return }
        count("crashes")
        trace("node \(nodes[nodeIndex].id) crashes")
        let node = nodes[nodeIndex]
        nodes[nodeIndex].crash()
        if chance(300) {
            nodes[nodeIndex].orphan()
        } else {
            schedule(
                .released(
                    nodeIndex, seed: node.seed, node.lastLease, isBorrowed: node.lastShare.tenure == .borrowed),
                in: 200_000...3_000_000)
        }
        let maxDowntime: UInt64 = chance(500) ? 8_000_000 : 300_000_000
        schedule(.start(nodeIndex), in: 1_000_000...maxDowntime)
    }

    /// The guard of a crashed process removes all addresses and notifies the other nodes.
    mutating func release(_ nodeIndex: Int, _ seed: UInt64, _ lease: LeaderLease?, _ isBorrowed: Bool) {
        guard nodes[nodeIndex].releaseAll(of: seed), let lease else { return }
        for other in nodes.indices where other != nodeIndex && chance(800) {
            schedule(
                .notice(to: other, about: nodeIndex, isBorrowed ? .borrower(boot: seed) : .leader(lease.term)),
                in: 50_000...60_000_000)
        }
    }

    // MARK: Process replacement

    /// Starts to replace the node's process. Like a real upgrade, it is abandoned if the node's leases and grants would
    /// not outlast the pause.
    mutating func replace(_ nodeIndex: Int) {
        let node = nodes[nodeIndex]
        guard node.outlastsPause(at: time) else {
            nodes[nodeIndex].isUpgrading = false
            return turn(nodeIndex)
        }
        guard let resumeState = node.core.resumeState else {
            return schedule(.replace(nodeIndex, boot: node.boot), in: 200_000...1_000_000)
        }
        let borrows = resumeState.borrowed?.resources.isEmpty == false
        count(resumeState.leaderState != nil ? "replaced leaders" : borrows ? "replaced borrowers" : "replaced others")
        trace("node \(node.id) makes room for another process")
        nodes[nodeIndex].suspend()
        let resumes = chance(850)
        let gap = draw(1_000_000...(chance(800) ? 40_000_000 : 2 * Self.timing.longLeaseDuration.count))
        schedule(
            .startSuccessor(nodeIndex, boot: nodes[nodeIndex].boot, resumes ? resumeState : nil), at: time + gap)
    }

    mutating func startSuccessor(_ nodeIndex: Int, _ boot: Int, _ resumeState: RaftResumeState?) {
        guard nodes[nodeIndex].boot == boot, nodes[nodeIndex].process == .beingReplaced else { return }
        nodes[nodeIndex].startSuccessor(
            seed: random.next(), loans: snapshotLoans(nodeIndex), resuming: resumeState, at: time)
        trace("node \(nodes[nodeIndex].id) \(resumeState == nil ? "starts anew" : "goes on") in another process")
        turn(nodeIndex)
    }

    // MARK: Membership

    /// Adds a node that has never been a member, or removes one permanently. At least three voters remain.
    private mutating func changeMembers(_ victim: Int) {
        guard let leader = nodes.firstIndex(where: { $0.process == .running && $0.core.role == .leader }) else {
            return
        }
        let status = nodes[leader].core.status
        let id = nodes[victim].id
        let isMember = status.membership.contains(id)
        let isNew =
            nodes[victim].durable.entries.isEmpty && nodes[victim].durable.snapshot == nil
            && victim >= initialMemberCount
        guard isMember ? status.membership.voters.count > 3 : isNew else { return }
        do throws(MembershipChangeError) {
            try nodes[leader].core.changeMembership(isMember ? .remove(id) : .addVoter(id), at: now(leader))
            count(isMember ? "removals" : "additions")
            trace("node \(id) is \(isMember ? "removed" : "added")")
        } catch { return }
        turn(leader)
    }

    mutating func heal() {
        isInjectingFaults = false
        time = Self.faultDuration
        cutLinks = []
        for nodeIndex in nodes.indices {
            nodes[nodeIndex].setFailsReleases(false)
            enable(nodeIndex)
            if nodes[nodeIndex].process == .none { start(nodeIndex) }
            resume(nodeIndex)
        }
    }
}
