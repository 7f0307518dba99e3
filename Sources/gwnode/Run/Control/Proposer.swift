import Gateway
import Posix
import Raft
import Synchronization

/// Submits the node's automatic proposals to Raft. No operator waits for their result, so a command that exceeds a
/// limit of the log is reported as a problem in the status.
final class Proposer: Sendable {
    private static let subject = "change beyond a limit"
    /// How long a rejected command is reported as a problem. A command that is still needed is proposed again within
    /// this time, which renews the problem.
    private static let problemLifetime = Nanoseconds.seconds(60)

    private let raft: RaftNode<ClusterHost>
    private let supplement: LocalReportExtension
    private let problemExpiry = Mutex<Instant?>(nil)

    init(_ raft: RaftNode<ClusterHost>, _ supplement: LocalReportExtension) {
        self.raft = raft
        self.supplement = supplement
    }

    @Sendable func propose(_ command: ClusterCommand, timeout: Nanoseconds, done: @escaping @Sendable () -> Void) {
        raft.propose(command.encoded(), timeout: timeout) { [self] result in
            if case .failure(.beyondLimit(let fault)) = result { report(fault, in: command) }
            done()
        }
    }

    /// Clears the reported problem once it has expired. Call periodically.
    func update() {
        problemExpiry.withLock { expiry in
            guard let end = expiry, end <= .now() else { return }
            expiry = nil
            supplement.settle(Self.subject)
        }
    }

    private func report(_ fault: BinaryDecodingError, in command: ClusterCommand) {
        let what = "the cluster cannot store \(command.subject): \(fault.problem)"
        problemExpiry.withLock { expiry in
            if expiry == nil { Log.error("raft: \(what)") }
            expiry = .now() + Self.problemLifetime
            supplement.note(Self.subject, .degraded, what: what, effect: "the nodes continue without this change")
        }
    }
}

extension ClusterCommand {
    fileprivate var subject: String {
        switch self {
        case .applyConfiguration: "the gateway file"
        case .reportHealth, .forgetReports: "the results of health checks"
        case .changeNames: "the addresses of DNS names"
        case .changeCertificates: "a response of the ACME server"
        case .changeIssuerKeys: "the keys of a token issuer"
        case .decideScaling, .acknowledgeScaling: "a scaling decision"
        case .setBackendMode, .leaderElected, .virtualAddressesMoved, .describeMember, .changeMember, .forgetMembers,
            .moveLeadership, .register, .deregister, .expireRegistrations, .rotateTicketKeys, .keepStickySecret,
            .changeLoan, .changeConsumer, .purgeCache, .raiseLevel:
            "a change"
        }
    }
}
