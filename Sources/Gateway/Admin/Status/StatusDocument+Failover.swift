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
    }
}

extension ClusterAvailability {
    /// What an operator can do with the current members, in the order in which it is suggested.
    private enum Remedy: CaseIterable {
        case start, repair, promote

        func apply(to node: inout StatusDocument.Node) {
            switch self {
            case .start: node.alive = true
            case .repair: (node.cannotServe, node.cannotHoldAlone) = (nil, nil)
            case .promote: node.member = .voter
            }
        }
    }

    /// - Parameter joinsWithTokens: False for a cluster that was set up by hand.
    package func failover(joinsWithTokens: Bool = true) -> StatusDocument.Failover {
        let tolerated = toleratedFailures
        if tolerated > 0 {
            let limit = tolerated > spareVoters ? ", but then refuses changes" : ""
            return .init(
                toleratedFailures: tolerated,
                summary: "the cluster tolerates \(counted(tolerated, "failed machine"))\(limit)")
        }
        let remedies = Remedy.allCases.filter { applying([$0]).members != members }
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

    private func applying(_ remedies: [Remedy]) -> ClusterAvailability {
        changing { node in for remedy in remedies { remedy.apply(to: &node) } }
    }

    /// Three voters are enough for a quorum, and two gateways for a successor.
    private var missingMachines: Int {
        let neededVoters = needsHolder && status.withoutQuorum == nil ? 3 : 2
        return max(neededVoters - voters.count, 2 - servers.count, 1)
    }

    private func advice(_ remedy: Remedy) -> (summary: String, command: String) {
        let nodes = zip(members, applying([remedy]).members).filter { $0 != $1 }.map(\.0)
        let (first, names) = (nodes[0], nodes.map(\.name).joined(separator: ", "))
        switch remedy {
        case .start: return ("it needs \(names)", first.startCommand)
        case .promote:
            return ("\(names) \(nodes.count == 1 ? "does" : "do") not vote", "gwnode members promote \(first.name)")
        case .repair:
            let reason =
                first.cannotServe ?? first.cannotHoldAlone.map { "cannot hold addresses without a quorum: \($0)" }
            return ("\(first.name) \(reason ?? "")", first.remoteCommand("journalctl -u gwnode -p warning -n 20"))
        }
    }
}

extension StatusDocument.Node {
    /// Returns the shell command that runs `command` on this node's machine.
    func remoteCommand(_ command: String) -> String {
        (ClusterProblemEvaluator.host(of: raft).map { "ssh \($0) " } ?? "") + command
    }

    /// Nodes on loopback addresses share a machine, so they are not its service.
    var startCommand: String {
        ClusterProblemEvaluator.host(of: raft) == nil
            ? "gwnode run --config NODEFILE" : remoteCommand("systemctl start gwnode")
    }
}

extension NodeReportExtension {
    /// The prefix of the subjects of the problems that affect a node only while there is no quorum.
    package static let loneHolderSubjectPrefix = "without a quorum "

    var reasonNotToServe: String? {
        if closedPorts > 0 { return "cannot listen on \(counted(Int(closedPorts), "port"))" }
        if refusedAddresses > 0 { return "could not take the virtual addresses" }
        if lacksBGPConnection { return "has no BGP session" }
        return unreadableSecrets > 0 ? "lacks the encryption key" : nil
    }

    var reasonNotToHoldAlone: String? {
        problems.all.first {
            $0.subject == RollbackAdvice.subject
                || $0.subject.hasPrefix(Self.loneHolderSubjectPrefix) && $0.severity > .warning
        }?.summary
    }
}
