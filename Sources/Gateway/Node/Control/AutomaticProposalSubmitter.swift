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
    private let view: SharedClusterStateView
    private let vitals: LocalNodeVitals
    private let problemExpiry = Lock<Instant?>(nil)

    init(
        _ raft: RaftNode<GatewayRaftApplication>, _ view: SharedClusterStateView,
        _ vitals: LocalNodeVitals
    ) {
        self.raft = raft
        self.view = view
        self.vitals = vitals
    }

    @Sendable func propose(_ command: ClusterStateCommand, timeout: Nanoseconds, done: @escaping @Sendable () -> Void) {
        submit(command, timeout: timeout) { _ in done() }
    }

    /// Passes nil to `done` if the command is not known to be committed.
    fileprivate func submit(
        _ command: ClusterStateCommand, timeout: Nanoseconds, done: @escaping @Sendable (StateCommandOutcome?) -> Void
    ) {
        // Its proposer repeats a command that has to wait for the level.
        guard command.canBeStored(at: view.current?.state.level ?? .released) else { return done(nil) }
        raft.propose(command.encoded(), timeout: timeout) { [self] result in
            if case .failure(.beyondLimit(let error)) = result { report(error, in: command) }
            done(try? result.get())
        }
    }

    /// Removes the problem about an oversized Raft command from the cluster status once it has expired. Call
    /// periodically.
    func update() {
        problemExpiry.withLock { expiry in
            guard let end = expiry, end <= .now() else { return }
            expiry = nil
            vitals.resolveProblem(Self.subject)
        }
    }

    private func report(_ error: BinaryDecodingError, in command: ClusterStateCommand) {
        let what = "the cluster cannot store \(command.subject): \(error.problem)"
        problemExpiry.withLock { expiry in
            if expiry == nil { Log.error("raft: \(what)") }
            expiry = .now() + Self.problemLifetime
            vitals.recordProblem(
                Self.subject, .degraded, summary: what, effect: "the nodes continue without this change")
        }
    }
}

/// Remembers for which keys a proposal is in flight, so that each has at most one. The control thread proposes, and
/// the thread that completes a proposal removes its key.
final class InFlightProposals<Key: Hashable & Sendable>: Sendable {
    private let submitter: AutomaticProposalSubmitter
    private let state = Lock<(keys: Set<Key>, backoff: ProposalBackoff<Key>)>(([], ProposalBackoff()))

    init(_ submitter: AutomaticProposalSubmitter) { self.submitter = submitter }

    func mustWait(for key: Key) -> Bool {
        state.withLock { state in state.keys.contains(key) || state.backoff.isDelaying(key, at: .now()) }
    }

    func propose(_ command: ClusterStateCommand, for key: Key) {
        state.withLock { state in _ = state.keys.insert(key) }
        submitter.submit(command, timeout: AutomaticProposalSubmitter.timeout) { [self] outcome in
            let beginsBackoff: Bool = state.withLock { state in
                state.keys.remove(key)
                return outcome.map { outcome in state.backoff.record(outcome, for: key, at: .now()) } ?? false
            }
            guard beginsBackoff else { return }
            let reason: String = if case .refused(let refusal) = outcome { "\(refusal)" } else { "it has no effect" }
            Log.warning("raft: backing off from proposing \(command.subject) (\(key)): \(reason)")
        }
    }
}

extension ClusterStateCommand {
    fileprivate func canBeStored(at level: FeatureLevel) -> Bool {
        if case .raiseLevel = self { true } else { requiredLevel <= level }
    }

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
