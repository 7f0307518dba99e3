import Admin
import Model
import Posix
import Raft
import State
import Synchronization

/// Proposes a command with a timeout, and calls the closure when that has succeeded or failed.
package typealias AutomaticProposal = (ClusterStateCommand, Nanoseconds, @escaping @Sendable () -> Void) -> Void

/// Submits the node's automatic proposals to Raft. No operator waits for their result, so a command that exceeds a
/// limit of the log is reported as a problem in the status.
final class AutomaticProposalSubmitter: Sendable {
    static let timeout = Nanoseconds.seconds(2)
    private static let subject = "change beyond a limit"
    /// How long the cluster status shows that a Raft command was rejected for exceeding a limit. A command that is
    /// still needed is proposed again within this time, which renews the problem.
    private static let problemLifetime = Nanoseconds.seconds(60)

    private let raft: RaftNode<GatewayRaftApplication>
    private let reportExtension: LocalNodeReportExtension
    private let problemExpiry = Lock<Instant?>(nil)

    init(_ raft: RaftNode<GatewayRaftApplication>, _ reportExtension: LocalNodeReportExtension) {
        self.raft = raft
        self.reportExtension = reportExtension
    }

    @Sendable func propose(_ command: ClusterStateCommand, timeout: Nanoseconds, done: @escaping @Sendable () -> Void) {
        raft.propose(command.encoded(), timeout: timeout) { [self] result in
            if case .failure(.beyondLimit(let error)) = result { report(error, in: command) }
            done()
        }
    }

    /// Removes the problem about an oversized Raft command from the cluster status once it has expired. Call
    /// periodically.
    func update() {
        problemExpiry.withLock { expiry in
            guard let end = expiry, end <= .now() else { return }
            expiry = nil
            reportExtension.resolveProblem(Self.subject)
        }
    }

    private func report(_ error: BinaryDecodingError, in command: ClusterStateCommand) {
        let what = "the cluster cannot store \(command.subject): \(error.problem)"
        problemExpiry.withLock { expiry in
            if expiry == nil { Log.error("raft: \(what)") }
            expiry = .now() + Self.problemLifetime
            reportExtension.recordProblem(
                Self.subject, .degraded, summary: what, effect: "the nodes continue without this change")
        }
    }
}

/// Remembers for which keys a proposal is in flight, so that each has at most one. The control thread proposes, and
/// the thread that completes a proposal removes its key.
final class InFlightProposals<Key: Hashable & Sendable>: Sendable {
    private let submitter: AutomaticProposalSubmitter
    private let keys = Lock<Set<Key>>([])

    init(_ submitter: AutomaticProposalSubmitter) { self.submitter = submitter }

    func contains(_ key: Key) -> Bool { keys.withLock { $0.contains(key) } }

    func propose(_ command: ClusterStateCommand, for key: Key) {
        keys.withLock { _ = $0.insert(key) }
        submitter.propose(command, timeout: AutomaticProposalSubmitter.timeout) { [self] in
            keys.withLock { _ = $0.remove(key) }
        }
    }
}

extension ClusterStateCommand {
    fileprivate var subject: String {
        switch self {
        case .applyConfiguration, .applyFiles: "the gateway file"
        case .changeAdminToken: "a token"
        case .selectBackend: "the selection of a backend"
        case .reportHealth, .removeHealthReports: "the results of health checks"
        case .changeResolvedBackends: "the addresses of DNS names"
        case .changeKubernetesEndpoints: "the endpoints of Kubernetes Services"
        case .changeSecrets: "the sealed values"
        case .changeCertificates: "a response of the ACME server"
        case .changeIssuerKeys: "the keys of a token issuer"
        case .updateProblems: "the history of problems"
        case .changeTrust: "the nodes' certificates"
        case .decideScaling, .acknowledgeScaling: "a scaling decision"
        case .setBackendMode, .leaderElected, .virtualAddressesMoved, .describeMember, .changeMember, .cleanUpMembers,
            .transferLeadership, .register, .deregister, .expireRegistrations, .rotateTicketKeys, .setStickySecret,
            .changeLoan, .changeConsumer, .signOut, .importConsumers, .purgeCache, .raiseLevel, .recordCrash,
            .conditional:
            "a change"
        }
    }
}
