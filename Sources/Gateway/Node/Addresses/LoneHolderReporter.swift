import Admin
import Model
import Posix
import VirtualIP

/// Tells the operator, in the log and the status, that this node holds addresses without a quorum or why it cannot.
struct LoneHolderReporter {
    private static let subjectPrefix = NodeVitals.loneHolderSubjectPrefix
    private static let effect = "it holds no virtual address while there is no quorum"

    private let vitals: LocalNodeVitals
    private var status = LoneHolder.Status()
    private var providerProblem: String?

    init(_ vitals: LocalNodeVitals) { self.vitals = vitals }

    mutating func update(
        _ status: LoneHolder.Status, providerProblem: String?, path: (IPAddress) -> NeighbourWatcher.Path?
    ) {
        guard status != self.status || providerProblem != self.providerProblem else { return }
        if status.held != self.status.held { reportHeld(status.held) }
        (self.status, self.providerProblem) = (status, providerProblem)
        var problems = status.obstacles.map { Self.problem($0.value, of: $0.key, on: path($0.key)) }
        if let problem = status.refusal.flatMap(Self.problem) { problems.append(problem) }
        if let providerProblem {
            problems.append(Self.problem("provider", .degraded, providerProblem, effect: Self.effect))
        }
        let known = vitals.current.problems.all.map(\.summary)
        for problem in problems where !known.contains(problem.summary) { Log.warning("vip: \(problem.summary)") }
        vitals.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
    }

    private func reportHeld(_ held: [IPAddress]) {
        vitals.update { $0.holdsAloneSince = held.isEmpty ? nil : $0.holdsAloneSince ?? .now() }
        guard !held.isEmpty else {
            return Log.info("vip: this node no longer holds addresses without a quorum", [.event("lone-hold-ended")])
        }
        let list = held.map(\.description).joined(separator: ", ")
        Log.warning("vip: holding \(list) without a quorum", [.event("lone-hold-begun")])
    }

    private static func problem(
        _ obstacle: LoneHolder.Obstacle, of address: IPAddress, on path: NeighbourWatcher.Path?
    ) -> ClusterProblem {
        let interface = path?.interface ?? "its interface"
        switch obstacle {
        case .noRouter:
            let routers = (path?.routers ?? []).map(\.description).joined(separator: ", ")
            let summary =
                routers.isEmpty
                ? "\(interface) has no default gateway; name a router in virtualAddress.probe in the node file"
                : "no router on \(interface) answers (\(routers))"
            return problem(
                "router of \(interface)", .degraded, summary,
                effect: "it holds no virtual address on \(interface) while there is no quorum", command: "ip route")
        case .heldElsewhere(let mac):
            let other = VirtualIPProblem.heldElsewhere(address, by: mac).detail
            return problem(
                "holder of \(address)", .warning, "another machine, \(other), answers for \(address)",
                effect: "it leaves the address to that machine; if that is no node, look for proxy ARP",
                command: "ip neighbour")
        }
    }

    private static func problem(_ refusal: LoneHolder.Refusal) -> ClusterProblem? {
        switch refusal {
        case .notEnabled, .notVoter, .cannotHold, .rolledBack: nil
        case .released:
            problem(
                "order", .warning, "an operator has released the virtual addresses here", effect: effect,
                command: "gwnode address hold")
        case .outdatedState:
            problem(
                "state", .degraded, "it has not heard a leader for 10 minutes, so its configuration may be outdated",
                effect: "it takes the virtual addresses only if you tell it to", command: "gwnode address hold")
        }
    }

    private static func problem(
        _ subject: String, _ severity: ClusterProblem.Severity, _ summary: String, effect: String,
        command: String? = nil
    ) -> ClusterProblem {
        ClusterProblem(
            subjectPrefix + subject, severity, summary: summary, effect: effect, command: command, since: .now())
    }
}
