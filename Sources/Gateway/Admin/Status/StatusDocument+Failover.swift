import Model
import Posix
import State

extension StatusDocument {
    /// Whether clients would still be served after a failure now.
    package struct Failover: Codable, Equatable, Sendable {
        /// The number of machines that can fail, whichever they are.
        package var toleratedFailures: Int
        /// Says what the cluster tolerates or, if it tolerates no failure, what it lacks.
        package var summary: String
        /// A shell command that helps. Absent if failover works.
        package var command: String?
        /// About how long it would now take until another node claims the addresses of a dead machine. Absent if none
        /// would, or if no address depends on one machine.
        package var takeoverMilliseconds: UInt64?
    }
}

extension ClusterAvailability {
    /// What an operator can do with the current members, in the order in which it is suggested.
    private enum Remedy: CaseIterable {
        case start, connect, repair, promote

        func apply(to node: inout StatusDocument.Node) {
            switch self {
            case .start: node.alive = true
            case .connect: node.cannotReach = nil
            case .repair: (node.cannotServe, node.cannotVote, node.cannotHoldAlone) = (nil, nil, nil)
            case .promote: node.member = .voter
            }
        }
    }

    /// - Parameter joinsWithTokens: False for a cluster that was set up by hand.
    package func failover(joinsWithTokens: Bool = true) -> StatusDocument.Failover {
        let scarcest = scarcestNeeds
        let tolerated = min(toleratedFailures, scarcest?.standbys ?? .max)
        if toleratedFailures > 0, tolerated == 0, let address = scarcest?.address {
            return .init(
                toleratedFailures: 0, summary: "it needs another node that meets the needs of \(address.address)",
                command: "gwnode backend list")
        }
        if tolerated > 0 {
            let limit = tolerated > spareVoters ? ", but then refuses changes" : ""
            return .init(
                toleratedFailures: tolerated,
                summary: "the cluster tolerates \(counted(tolerated, "failed machine"))\(limit)")
        }
        let remedies = Remedy.allCases.filter { !nodes(needing: $0).isEmpty }
        guard applying(remedies).toleratedFailures > 0, let first = remedies.first else {
            return .init(
                toleratedFailures: 0,
                summary: "it needs \(counted(applying(remedies).missingMachines, "more machine"))",
                command: joinsWithTokens ? "gwnode join-tokens create" : "gwnode help members add")
        }
        let necessary = remedies.first { remedy in applying(remedies.filter { $0 != remedy }).toleratedFailures == 0 }
        let (summary, command) = advice(necessary ?? first)
        return .init(toleratedFailures: 0, summary: summary, command: command)
    }

    /// The address whose needs the fewest able nodes meet. An exclusive one gains another only when its service fails over.
    private var scarcestNeeds: (address: StatusDocument.VirtualAddress, standbys: Int)? {
        let able: [UInt64] = members.filter { $0.alive && $0.cannotServe == nil }.map(\.id)
        return status.virtualAddresses.compactMap {
            address -> (address: StatusDocument.VirtualAddress, standbys: Int)? in
            guard address.exclusive != true, let ready = address.readyNodes else { return nil }
            return (address, max(ready.count(where: able.contains) - 1, 0))
        }.min { $0.standbys < $1.standbys }
    }

    /// The cluster as it would be if no node had a condition.
    package var repaired: ClusterAvailability { applying([.repair]) }

    private func applying(_ remedies: [Remedy]) -> ClusterAvailability {
        changing { node in for remedy in remedies { remedy.apply(to: &node) } }
    }

    /// Three voters are enough for a quorum, and two gateways for a successor.
    private var missingMachines: Int {
        let neededVoters = needsHolder && status.withoutQuorum == nil ? 3 : 2
        return max(neededVoters - voters.count, 2 - servers.count, 1)
    }

    private func nodes(needing remedy: Remedy) -> [StatusDocument.Node] {
        members.filter { node in
            switch remedy {
            case .start: !node.alive
            case .connect: members.contains { $0.alive && node.alive && !node.isLinked(to: $0) }
            case .repair:
                node.cannotServe != nil && !status.isWitness(node) || !canVote(node) || node.cannotHoldAlone != nil
            case .promote: node.member != .voter
            }
        }
    }

    private func advice(_ remedy: Remedy) -> (summary: String, command: String?) {
        let nodes = nodes(needing: remedy)
        let (first, names) = (nodes[0], nodes.map(\.name).joined(separator: ", "))
        switch remedy {
        case .start:
            if first.startCommand == nil { return ("it needs \(names), which the demo restarts in a few seconds", nil) }
            let helpsToRemove = hasQuorum && nodes.reduce(self) { $0.removing($1.id) }.toleratedFailures > 0
            let alternative = helpsToRemove ? ", or `gwnode members remove \(first.name)`" : ""
            return ("it needs \(names)\(alternative)", first.startCommand)
        case .connect:
            return ("\(names) cannot reach each other", first.remoteCommand(StatusDocument.Node.firewallCommand))
        case .promote:
            return ("\(names) \(nodes.count == 1 ? "does" : "do") not vote", "gwnode members promote \(first.name)")
        case .repair:
            let reason =
                first.cannotServe ?? first.cannotVote
                ?? first.cannotHoldAlone.map { "cannot hold addresses without a quorum: \($0)" }
            return ("\(first.name) \(reason ?? "")", first.command(forCondition: reason))
        }
    }
}

extension StatusDocument.Node {
    static let logCommand = "journalctl -u gwnode -p warning -n 20"
    static let firewallCommand = "nft list ruleset"

    /// A node that has just started is still in the lists of others, so a link is broken only if both ends have one.
    func isLinked(to peer: Self) -> Bool {
        guard let cannotReach, let others = peer.cannotReach else { return true }
        return !cannotReach.contains(peer.id) && !others.contains(id)
    }

    /// Returns the shell command that runs `command` on this node's machine.
    func remoteCommand(_ command: String) -> String {
        (ClusterProblemEvaluator.host(of: raft).map { "ssh \($0) " } ?? "") + command
    }

    /// Nodes on loopback addresses share a machine, so they are not its service.
    private var isService: Bool { ClusterProblemEvaluator.host(of: raft) != nil }

    var startCommand: String? {
        if restartsByItself == true { return remedy }
        return remedy ?? (isService ? remoteCommand("systemctl start gwnode") : commandWithNodeFile("run"))
    }

    func commandWithNodeFile(_ name: String) -> String {
        guard let path = isService ? "/etc/gwnode/node.json5" : nodeFile else { return "gwnode help \(name)" }
        return remoteCommand("gwnode \(name) --config \(shellQuoted(path))")
    }
}

extension NodeVitals {
    /// The prefix of the subjects of the problems that affect a node only while there is no quorum.
    package static let loneHolderSubjectPrefix = "without a quorum "

    var reasonNotToHoldAlone: String? {
        problems.all.first {
            $0.subject == RollbackAdvice.subject
                || $0.subject.hasPrefix(Self.loneHolderSubjectPrefix) && $0.severity > .warning
        }?.summary
    }
}
