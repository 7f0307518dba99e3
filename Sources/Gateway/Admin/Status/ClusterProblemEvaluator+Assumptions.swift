import Model
import Posix

/// The rules for what nodes assume of each other, and for what would only show at the next failure.
extension ClusterProblemEvaluator {
    /// Several voters suggest a failover. A node that is down or impaired has its own problem.
    @Sendable static func missingFailover(_ status: StatusDocument) -> [Finding] {
        let availability = ClusterAvailability(status)
        let voters = availability.voters
        guard status.quorum, voters.count >= 2, availability.needsHolder,
            status.nodes.allSatisfy({ $0.alive && $0.transition == nil })
        else { return [] }
        if voters.count == 2, status.withoutQuorum == nil {
            let spare = voters.first(where: status.isWitness) ?? voters.first { $0.id != status.leader } ?? voters[0]
            return [
                Finding(
                    subject: "failover", severity: .warning, summary: "two voters have a quorum only while both run",
                    effect:
                        "if either stops, clients get no response; add a third machine, set withoutQuorum: \"hold\" in "
                        + "the gateway file, or let only one vote",
                    command: status.nodes.count == 2 ? "gwnode members demote \(spare.name)" : status.failover?.command)
            ]
        }
        let gateways = voters.filter { !status.isWitness($0) }
        guard gateways.count == 1 else { return [] }
        return [
            Finding(
                subject: "failover", severity: .warning,
                summary: "\(gateways[0].name) is the only voter that is no witness",
                effect: "if it stops, clients get no response", command: status.failover?.command)
        ]
    }

    @Sendable static func brokenLinks(_ status: StatusDocument) -> [Finding] {
        let alive = status.nodes.filter(\.alive)
        return alive.flatMap { node in
            alive.filter { node.id < $0.id && !node.isLinked(to: $0) }.map { peer in
                Finding(
                    subject: "link from \(node.name) to \(peer.name)", severity: .degraded,
                    summary: "\(node.name) and \(peer.name) cannot reach each other",
                    effect: "neither can vote for the other; check the firewalls and routes between \(node.raft) and "
                        + peer.raft, command: node.remoteCommand(StatusDocument.Node.firewallCommand))
            }
        }
    }

    @Sendable static func mixedTiming(_ status: StatusDocument) -> [Finding] {
        let known = status.nodes.filter { $0.timing != nil }
        guard known.contains(where: { $0.timing != known[0].timing }) else { return [] }
        let list = known.map { "\($0.name) has \($0.timing ?? "")" }.joined(separator: ", ")
        return [
            Finding(
                subject: "timing", severity: .warning, summary: "the nodes differ in their timing: \(list)",
                effect:
                    "a failover takes as long as with the slowest, and a stall can cause one as soon as with the fastest; "
                    + "set the same timing in all node files, and reload each node", command: "systemctl reload gwnode")
        ]
    }

    /// The clock that most nodes agree with counts as right, and the responding node's if there is none. Two nodes
    /// cannot tell.
    @Sendable static func wrongClocks(_ status: StatusDocument) -> [Finding] {
        let nodes = status.nodes.filter { $0.alive && ($0.timing != nil || $0.clockOffsetSeconds != nil) }
        let offsets = nodes.map { $0.clockOffsetSeconds ?? 0 }
        func agreeing(with offset: Int) -> Int {
            offsets.count { abs($0 - offset) < NodeVitals.minClockOffsetSeconds }
        }
        let reference = offsets.first { agreeing(with: $0) > agreeing(with: 0) } ?? 0
        return zip(nodes, offsets.map { $0 - reference }).compactMap { node, offset in
            guard abs(offset) >= NodeVitals.minClockOffsetSeconds else { return nil }
            let distance = roughly(seconds: abs(offset))
            if nodes.count == 2 {
                return Finding(
                    subject: "clock of \(node.name)", severity: .warning,
                    summary: "the clocks of \(nodes[0].name) and \(nodes[1].name) differ by \(distance)",
                    effect: "the node with the wrong one misjudges when tokens and certificates expire",
                    command: "timedatectl; \(node.remoteCommand("timedatectl"))")
            }
            return Finding(
                subject: "clock of \(node.name)",
                severity: .warning,
                summary:
                    "the clock of \(node.name) is \(distance) \(offset > 0 ? "ahead of" : "behind") the cluster's",
                effect: offset > 0
                    ? "it refuses tokens and certificates before they expire"
                    : "it accepts tokens and certificates after they have expired",
                command: node.remoteCommand("timedatectl"))
        }
    }

    private static func roughly(seconds: Int) -> String {
        let (length, unit) =
            [(86_400, "day"), (3600, "hour"), (60, "minute")].first { seconds >= $0.0 * 2 } ?? (1, "second")
        return counted((seconds + length / 2) / length, unit)
    }
}
