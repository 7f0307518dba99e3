import Admin
import Model
import Posix
import Raft
import State
import TLS

/// Logs the changes that take effect on this node, and reports credentials of the admin API that are about to fail.
/// Confined to the control thread.
final class AdminAccessController {
    private static let checkInterval = Nanoseconds.seconds(1)
    private static let certificateSubject = "remoteAdmin certificate"
    private static let tokenSubject = "expiring tokens"
    private static let certificateNotice = Nanoseconds.seconds(14 * 86_400)

    private let context: NodeContext
    private let certificate: ReloadableServerCertificate?
    /// The first event that is not logged yet. Events from before the start of this process are never logged.
    private var nextEvent: UInt64?
    private var nextCheck = Instant.zero
    private var certificateProblem: String?

    init(_ context: NodeContext, certificate: ReloadableServerCertificate?) {
        self.context = context
        self.certificate = certificate
    }

    func update() {
        guard let view = context.view.current, let state = view.served else { return }
        logChanges(in: state.journal)
        let now = Instant.now()
        guard now >= nextCheck else { return }
        nextCheck = now + Self.checkInterval
        checkCertificate()
        // Only the leader reports tokens, so that the status lists them once.
        report(expiring: view.raft.role == .leader ? state.adminTokens.expiringSoon(at: .now()) : [])
    }

    private func logChanges(in journal: ClusterEventJournal) {
        defer { nextEvent = max(nextEvent ?? 0, journal.nextSequence) }
        guard let nextEvent, nextEvent < journal.nextSequence else { return }
        for entry in journal.changesToLog(from: nextEvent) {
            Log.info("change: \(entry.event)", [.event(entry.event.kind)])
        }
    }

    private func checkCertificate() {
        guard let certificate else { return }
        var problem = certificate.reload().map { "cannot load the new certificate of remoteAdmin: \($0)" }
        if problem == nil, certificate.expiry < WallTime.now() + Self.certificateNotice {
            problem = "\(certificate.files.certificate) of remoteAdmin is valid only until \(certificate.expiry.day)"
        }
        guard problem != certificateProblem else { return }
        certificateProblem = problem
        guard let problem else { return context.dataPlane.vitals.resolveProblem(Self.certificateSubject) }
        Log.warning("admin: \(problem)")
        context.dataPlane.vitals.recordProblem(
            Self.certificateSubject, .warning, summary: problem,
            effect: "other machines cannot use this node's admin API once the loaded certificate has expired")
    }

    private func report(expiring tokens: [(name: String, expiry: WallTime)]) {
        let report = context.dataPlane.vitals
        guard let first = tokens.first else { return report.resolveProblem(Self.tokenSubject) }
        let others = tokens.count > 1 ? ", and \(tokens.count - 1) more within a week" : ""
        report.recordProblem(
            Self.tokenSubject, .warning, summary: "the token \(first.name) expires on \(first.expiry.day)\(others)",
            effect: "its clients will get 401; give them a new token and revoke this one", command: "gwnode tokens list"
        )
    }
}
