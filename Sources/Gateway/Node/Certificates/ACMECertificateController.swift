import Admin
import Control
import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// Drives the `ACMEManager`: passes the cluster's state to it, and performs its proposals and tasks. Confined to the
/// control thread.
final class ACMECertificateController {
    private static let proposalTimeout = Nanoseconds.seconds(2)

    private let view: SharedClusterStateView
    private let vitals: LocalNodeVitals
    private let keys: EncryptionKeyController
    private let propose: AutomaticProposal
    private let tasks: ACMETaskRunner
    private var manager = ACMEManager(readExternalKey: ACMEExternalAccountKey.read)
    private var configuration: GatewayConfiguration?
    private var hasNames = false

    init(
        view: SharedClusterStateView, vitals: LocalNodeVitals, keys: EncryptionKeyController,
        tasks: ACMETaskRunner,
        propose: @escaping AutomaticProposal
    ) {
        self.view = view
        self.vitals = vitals
        self.keys = keys
        self.tasks = tasks
        self.propose = propose
    }

    /// - Parameter configuration: The served configuration, with the values of its secrets.
    func adopt(_ configuration: GatewayConfiguration) {
        // Comparing many routes is slow, so it is done only if names depend on them.
        let usesRoutes = configuration.listeners.contains { $0.tls?.acme?.names.isEmpty == true }
        let isSame =
            self.configuration?.listeners == configuration.listeners
            && (!usesRoutes || self.configuration?.routesByFile == configuration.routesByFile)
        self.configuration = configuration
        if isSame { return }
        let names = configuration.wantedNames()
        hasNames = !names.isEmpty
        manager.configure(names, challenges: configuration.supportedChallenges)
    }

    /// Call after every event and periodically.
    func update() {
        guard let view = view.current, configuration != nil else { return }
        keys.isNeededForACME = hasNames
        // Work on certificates only as a leader whose own election entry is applied, because all entries of earlier
        // leaders are then applied too.
        let isLeading = view.raft.role == .leader && view.raft.hasQuorum && view.state.leader?.term == view.raft.term
        let key = isLeading ? keys.acmeKey : nil
        let inputs = ACMEInputs(
            view.state, term: view.raft.term,
            challengeMarks: view.state.certificates.challenges.isEmpty ? [:] : challengeMarks(view),
            now: .now(), wallTime: .now())
        for (id, outcome) in tasks.takeOutcomes() { manager.complete(id, with: outcome) }
        manager.update(inputs, key: key).forEach(perform)
        let problems = key == nil ? [] : manager.problems(inputs)
        vitals.update { $0.problems.replace(ACMEManager.problemPrefix, with: problems) }
    }

    private func challengeMarks(_ view: ClusterStateView) -> [NodeID: UInt64?] {
        var marks: [NodeID: UInt64?] = [view.raft.id: vitals.current.acmeChallengeMark]
        for node in view.connected + view.raft.membership.voters where node != view.raft.id {
            let report = view.connected.contains(node) ? view.lastReports[node] : nil
            marks.updateValue(report?.vitals.acmeChallengeMark, forKey: node)
        }
        return marks
    }

    private func perform(_ effect: ACMEEffect) {
        switch effect {
        case .perform(let task, let id): tasks.start(task, id: id)
        case .propose(let change): propose(.changeCertificates(change), Self.proposalTimeout) {}
        case .ordered(let name):
            Log.info("acme: ordered a certificate for \(name)", [.event("certificate-ordered"), .name(name)])
        case .issued(let name):
            Log.info("acme: got a certificate for \(name)", [.event("certificate-issued"), .name(name)])
        case .failed(let name, let failure):
            Log.error(
                "acme: no certificate for \(name): \(failure) (\(failure.hint))",
                [.event("certificate-failed"), .name(name), .reason("\(failure)")])
        case .warning(let text): Log.warning("acme: \(text)")
        }
    }
}
