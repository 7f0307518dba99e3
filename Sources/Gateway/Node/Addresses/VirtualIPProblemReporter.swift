import Admin
import Model
import Posix
import Synchronization
import VirtualIP

/// Publishes this node's problems with virtual addresses, both for `gwnode status` and so that the cluster can move the
/// addresses to a node that is able to hold them.
final class VirtualIPProblemReporter: Sendable {
    private static let subjectPrefix = "virtual address "
    private static let pastClaimSubject: String = "failed claim"

    private let node: String
    private let vitals: LocalNodeVitals
    /// The virtual addresses that this node failed to claim on its last attempt. Their number is reported to the peers,
    /// because another node may be able to hold them.
    private let refused = Lock<Set<IPAddress>>([])

    /// The addresses that cannot be released, which count as refused only while that lasts.
    private let stuck = Lock<Set<IPAddress>>([])

    init(node: String, _ vitals: LocalNodeVitals) {
        self.node = node
        self.vitals = vitals
    }

    /// Replaces the virtual address problems shown in the cluster status with the complete current list. May be called
    /// from any thread.
    func report(_ addressProblems: [VirtualIPProblem]) {
        let lasting = addressProblems.filter { !$0.isLackOfCarrier }.refused
        let unreleased: Set<IPAddress> = Set(addressProblems.filter { $0.kind == .notReleased }.map(\.address))
        // A command that had failed altogether works again, so its failed claims say nothing any more.
        let recovered: Set<IPAddress> = stuck.withLock { exchange(&$0, with: unreleased) }.subtracting(unreleased)
        refused.withLock { $0 = $0.subtracting(recovered).union(lasting) }
        var problems = addressProblems.map(describe)
        if vitals.current.anycastStanding ?? .withdrawn != .withdrawn {
            for index in problems.indices {
                problems[index].severity = .degraded
                problems[index].effect = "the routers send its clients to the other nodes"
            }
        }
        vitals.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
        publish()
    }

    func reportResetFilter(failure: SystemError?) {
        let subject = "reset filter"
        guard let failure else { return vitals.resolveProblem(subject) }
        let summary = "cannot restore its filter for TCP resets: \(failure)"
        Log.error("vip: this node \(summary)")
        vitals.recordProblem(
            subject, .degraded, summary: summary,
            effect: "if \(node) takes over from a failed node, open connections are reset instead of restored",
            command: "nft list ruleset")
    }

    func reportForwardingRules(failure: SystemError?) {
        let subject = "forwarding rules"
        guard let failure else { return vitals.resolveProblem(subject) }
        vitals.recordProblem(
            subject, .warning, summary: "cannot restore its forwarding rules: \(failure)",
            effect: "a move to or from \(node) ends the connections that cannot migrate", command: "nft list ruleset")
    }

    /// Forgets earlier failures to claim virtual addresses that this node now holds or that are no longer configured.
    /// A failure for lack of an interface need not be remembered either, because that is measured.
    func update(held: [IPAddress], configured: [IPAddress], withoutInterface: Set<IPAddress>) {
        refused.withLock { refused in
            refused = refused.subtracting(withoutInterface).filter { configured.contains($0) && !held.contains($0) }
        }
        publish()
    }

    private func publish() {
        let addresses = refused.withLock { $0 }.union(stuck.withLock { $0 }).sorted { $0.description < $1.description }
        let impairment: NodeImpairment = NodeImpairment(
            .failedClaim, count: addresses.count, addresses: addresses, command: "gwnode leader transfer --to \(node)")
        vitals.update { $0.impairments.set(impairment) }
        let isExplained: Bool = vitals.current.problems.all.contains {
            $0.subject.hasPrefix(Self.subjectPrefix)
        }
        guard let first = addresses.first, !isExplained else {
            return vitals.resolveProblem(Self.pastClaimSubject)
        }
        vitals.recordProblem(
            Self.pastClaimSubject, .warning, summary: "\(node) could not take \(first) when it last tried",
            effect: "it does not count as a standby until it has held the address", command: impairment.command)
    }

    private func describe(_ problem: VirtualIPProblem) -> ClusterProblem {
        let address = problem.address
        return switch problem.kind {
        case .refused:
            ClusterProblem(
                "\(Self.subjectPrefix)\(address)", .outage,
                summary: "\(node) cannot hold \(address): \(problem.detail)",
                effect: "clients of \(address) get no response", command: "ip address", since: .now())
        case .removedExternally:
            ClusterProblem(
                "\(Self.subjectPrefix)\(address)", .outage, summary: "\(node) lost \(address): \(problem.detail)",
                effect: "clients of \(address) get no response until it returns", command: "ip address", since: .now())
        case .notReleased:
            ClusterProblem(
                "\(Self.subjectPrefix)\(address)", .degraded,
                summary: "\(node) cannot release \(address): \(problem.detail)",
                effect: "\(node) cannot take this address over until its release command succeeds",
                command: "journalctl -u gwnode", since: .now())
        case .unfenced:
            ClusterProblem(
                "\(Self.subjectPrefix)fence", .degraded, summary: "cannot restore its kernel fence: \(problem.detail)",
                effect:
                    "if \(node) hangs, it may keep a virtual address for too long, and its connections end in a move",
                command: "nft list ruleset", since: .now())
        case .heldElsewhere:
            ClusterProblem(
                "\(Self.subjectPrefix)\(address)", .outage,
                summary: "another machine, \(problem.detail), also answers for \(address)",
                effect: "some clients reach that machine instead of \(node)", command: "ip neighbour", since: .now())
        }
    }
}
