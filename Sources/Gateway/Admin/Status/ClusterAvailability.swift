import Raft
import State

/// Says which nodes serve clients once all pending removals and demotions are done, and after a further removal or failure.
package struct ClusterAvailability: Sendable {
    let status: StatusDocument
    var members: [StatusDocument.Node]

    package init(_ status: StatusDocument) {
        self.status = status
        members = status.nodes.filter { $0.transition != .leaving }
        for index in members.indices where members[index].transition == .demoting { members[index].member = .learner }
    }

    package func removing(_ id: UInt64) -> ClusterAvailability {
        var after = self
        after.members.removeAll { $0.id == id }
        return after
    }

    package func failing(_ id: UInt64) -> ClusterAvailability { changing { if $0.id == id { $0.alive = false } } }

    /// Drained nodes count as gone, because somebody may switch them off at any moment.
    func switchingOff(_ id: UInt64) -> ClusterAvailability {
        changing { if $0.id == id || $0.drained { $0.alive = false } }
    }

    func changing(_ change: (inout StatusDocument.Node) -> Void) -> ClusterAvailability {
        var after = self
        for index in members.indices { change(&after.members[index]) }
        return after
    }

    package var voters: [StatusDocument.Node] { members.filter { $0.member == .voter } }

    /// The number of voters that can fail before the quorum is lost. It is negative without a quorum.
    package var spareVoters: Int { voters.count(where: \.alive) - (voters.count / 2 + 1) }

    private func spareVoters(of candidate: StatusDocument.Node) -> Int {
        spareVoters - voters.count { $0.alive && !(candidate.isLinked(to: $0) && canVote($0)) }
    }

    /// A leader needs no disk to keep its lease, and its vote is missing anyway once it has failed.
    func canVote(_ node: StatusDocument.Node) -> Bool { node.cannotVote == nil || node.id == status.leader }

    package var hasQuorum: Bool { spareVoters >= 0 }

    /// Whether clients depend on an election, because one node at a time holds each virtual address.
    var needsHolder: Bool {
        status.anycast != true && !status.virtualAddresses.isEmpty
            && status.nodes.contains { $0.canHoldAddresses != false }
    }

    /// The running nodes that serve clients, or can take over the virtual addresses.
    package var servers: [StatusDocument.Node] {
        let gateways = members.filter { $0.alive && !status.isWitness($0) }
        guard needsHolder else { return gateways.filter { $0.cannotServe == nil } }
        let electable = gateways.filter { node in
            node.member == .voter && canVote(node) && (spareVoters(of: node) >= 0 || canHoldAlone(node))
        }
        // A drained node leaves the addresses to any other one, even if that cannot serve.
        let isDrainedPassedOver = electable.contains { !$0.drained && $0.cannotServe != nil }
        return electable.filter { $0.cannotServe == nil && !($0.drained && isDrainedPassedOver) }
    }

    /// Whether clients reach a working gateway at this moment, whatever the state of the backends.
    package var servesClients: Bool {
        let lacksHolder = status.virtualAddresses.contains { address in address.holder == nil }
        if lacksHolder, needsHolder || status.anycast == true { return false }
        return members.contains { node in node.alive && !status.isWitness(node) && node.cannotServe == nil }
    }

    private func canHoldAlone(_ node: StatusDocument.Node) -> Bool {
        status.withoutQuorum != nil && node.cannotHoldAlone == nil || node.holdsAloneSince != nil
    }

    /// The number of machines that can fail, whichever they are, while clients are still served.
    package var toleratedFailures: Int {
        let servers = servers
        // After n failures, a server is elected if n + 1 of them could each spare n voters.
        let untilNoLeader = servers.map(spareVoters(of:)).sorted(by: >).enumerated().count { $0.element >= $0.offset }
        let untilNoHolder = needsHolder ? max(untilNoLeader, servers.count(where: canHoldAlone)) : .max
        return max(min(servers.count, untilNoHolder) - 1, 0)
    }

    /// The nodes whose failure would leave clients without a server.
    package var singlePointsOfFailure: [StatusDocument.Node] {
        members.filter { $0.alive && failing($0.id).servers.isEmpty }
    }

    /// Returns how a removal or demotion would end the quorum or the service, or nil if it would not. No other change of
    /// membership can, because a node gets its vote only while it runs and has caught up.
    package func refusal(of request: MemberChangeCommand.Request) -> MemberChangeRefusal? {
        switch request {
        case .remove(let node): refusal(ofLosing: node, removing(node.number))
        case .demote(let node): refusal(ofLosing: node, changing { if $0.id == node.number { $0.member = .learner } })
        case .add, .promote, .drain, .drainWithoutTimeout, .undrain: nil
        }
    }

    private func refusal(ofLosing node: NodeID, _ after: ClusterAvailability) -> MemberChangeRefusal? {
        // `MemberDirectory` refuses to give up the last voter, even by force.
        guard let member = members.first(where: { $0.id == node.number }), !after.voters.isEmpty else { return nil }
        if member.member == .voter, !after.hasQuorum {
            return .endsQuorum(name: member.name, unreachable: after.voters.filter { !$0.alive }.map(\.name))
        }
        // An impaired node may still serve most clients.
        let endsService =
            servers.isEmpty ? after.repaired.servers.isEmpty && !repaired.servers.isEmpty : after.servers.isEmpty
        return endsService ? .endsService(name: member.name) : nil
    }
}
